"""Writes the report of an import: the answer first, and then the rest by what has to be done. Pure."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from kvnode.data.text.plural import counted

WIDTH: Final = 100
_TEMPLATE: Final = re.compile(r"the template does more than compare and calculate, with (.+?): '.*")
_GENERAL: Final = (
    "Dashboards are not taken: the page shows the devices by room. History is not taken either.",
    "After the trial, the helpers in helpers.yaml no longer follow their originals in Home Assistant.",
    "The first report of a sensor can trigger its rules, as after a restart of Home Assistant. A first 'off' does not.",
    "A rule goes on with its next step when a device fails to obey, and the failure is in kv errors.",
)


@dataclass(slots=True)
class Outcome:
    """The titles of the automations, by what has become of them."""

    now: list[str] = field(default_factory=list)
    with_home_assistant: list[str] = field(default_factory=list)
    need_something: list[str] = field(default_factory=list)
    left_out: list[str] = field(default_factory=list)

    def counts(self) -> dict[str, int]:
        """Return the four numbers by name."""
        return {name: len(getattr(self, name)) for name in self.__slots__}

    def __str__(self) -> str:
        now, kept, needy, left = self.counts().values()
        return (
            f"Of {counted(now + kept + needy + left, 'automation')}, {counted(now, 'works', 'work')} now, "
            f"{counted(kept, 'works', 'work')} while Home Assistant runs, {counted(needy, 'needs', 'need')} something, "
            f"and {counted(left, 'is', 'are')} left out."
        )


def report_text(
    outcome: Outcome,
    counts: Mapping[str, int],
    to_do: Sequence[str],
    left: Sequence[tuple[str, str]],
    differences: Sequence[tuple[str, str]],
    staying: Sequence[tuple[str, str]] = (),
) -> str:
    """Lay out the report. `left` and `differences` have a subject and a reason each. A task may have several lines."""
    imported = ", ".join(f"{what} ({count})" for what, count in counts.items() if count) or "nothing"
    parts = {
        "To do": [line for number, task in enumerate(to_do, 1) for line in _task(number, task)],
        "Work now": _listed(outcome.now, "  "),
        "Work while Home Assistant runs": _listed(outcome.with_home_assistant, "  "),
        "Stay in Home Assistant, where the rules use them": _grouped(staying),
        "Left out: keep these in Home Assistant, or write them again by hand": _grouped(left),
        "Imported with a difference": [*(line for text in _GENERAL for line in _wrapped(text)), *_grouped(differences)],
    }
    blocks = [[str(outcome), *_wrapped(f"Imported: {imported}.", "", "  ")]]
    blocks += [[title, *lines] for title, lines in parts.items() if lines]
    return "\n\n".join(map("\n".join, blocks)) + "\n"


def _wrapped(text: str, first: str = "  ", rest: str = "    ") -> list[str]:
    return textwrap.wrap(
        text, WIDTH, initial_indent=first, subsequent_indent=rest, break_long_words=False, break_on_hyphens=False
    )


def _task(number: int, task: str) -> list[str]:
    """Lay out a task. Its indented lines are meant to be copied, and stay whole."""
    indent = " " * 5
    first, *rest = task.splitlines()
    lines = _wrapped(first, f"  {number}. ", indent)
    for line in rest:
        lines += [indent + line] if line.startswith(" ") else _wrapped(line, indent, indent)
    return lines


def _listed(titles: Iterable[str], indent: str) -> list[str]:
    """Fill lines with titles. Only one that is longer than a line is split."""
    lines: list[str] = []
    for title in dict.fromkeys(" ".join(title.split()) for title in titles):
        if lines and len(f"{lines[-1]}; {title}") <= WIDTH:
            lines[-1] += f"; {title}"
        else:
            lines += _wrapped(title, indent, indent)
    return lines


def _grouped(reasons: Iterable[tuple[str, str]]) -> list[str]:
    """Give each reason once, the most common first, with its subjects below it."""
    groups: dict[str, list[str]] = {}
    for subject, reason in reasons:
        reason = " ".join(reason.split())
        if template := _TEMPLATE.fullmatch(reason):
            reason = "a template does more than compare and calculate"
            subject = f"{subject} ({template[1]})"
        groups.setdefault(reason, []).append(subject)
    lines = []
    for reason, subjects in sorted(groups.items(), key=lambda group: -len(group[1])):
        lines += [*_wrapped(f"{reason}:", "  ", "  "), *_listed(subjects, "      ")]
    return lines
