"""A bouncing contact wears out no relay, and delays nothing else. Pure; it shares no code with nodes or agents."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from .change_laws import inputs_of, sole_rules
from .conditions import Condition
from .journal import Journal
from .laws import POLL_S, REACTION_S, ROUNDING_S

MOST_PER_S: Final = 4
JITTER_S: Final = 0.1
"""Commands may reach their device this much closer together than they were sent."""
PROMPT_S: Final = 1.0
"""The time from a change that a device has reported to the write that it causes, at a latency of up to 10 ms."""


def followers_command_slowly(journal: Journal) -> Iterator[str]:
    """A rule that merely follows its inputs changes its output at most four times a second."""
    for rule in _followers(journal):
        times = [write.time for write in journal.channels[rule.output].writes]
        for first, fifth in zip(times, times[MOST_PER_S:], strict=False):
            if fifth - first < 1 - JITTER_S and _is_undisturbed(journal, rule, first, fifth):
                yield f"{rule.output} got 5 of its {len(times)} commands within {fifth - first:.2f} s at {first:.1f} s"


def followers_end_with_newest(journal: Journal) -> Iterator[str]:
    """Once the inputs of such a rule stand still, its output gets the newest value, and keeps it."""
    for rule in _followers(journal):
        output = journal.channels[rule.output]
        inputs = inputs_of(journal, rule)
        for is_true, value in ((True, rule.value), (False, rule.otherwise)):
            for span in rule.spans(inputs, is_true=is_true):
                due = span.begin + REACTION_S
                end = min(span.end - ROUNDING_S, journal.end, due + REACTION_S)
                if span.begin < journal.rules_began_at or end <= due:
                    continue
                if _is_undisturbed(journal, rule, span.begin, end) and set(output.between(due, end)) != {value}:
                    yield f"{output.path} had not settled on {value} at {due:.1f} s"


def nothing_waits_behind_chatter(journal: Journal) -> Iterator[str]:
    """In a healthy house, a rule without ``else`` acts within a second of a report, whatever other inputs do."""
    for rule in sole_rules(journal):
        if rule.otherwise is not None or len(rule.terms) > 1:
            continue
        output = journal.channels[rule.output]
        inputs = inputs_of(journal, rule)
        is_polled = journal.kinds.get(inputs[rule.terms[0].path].device) == "modbus"
        for span in rule.spans(inputs):
            due = span.begin + PROMPT_S + (POLL_S if is_polled else 0)
            if span.begin < journal.rules_began_at or due > journal.end or (is_polled and span.end < due):
                continue
            if _is_undisturbed(journal, rule, span.begin, due) and rule.value not in output.between(span.begin, due):
                writes = [write.time for write in output.writes if write.time > due and write.value == rule.value]
                delay = f"after {writes[0] - span.begin:.1f} s" if writes else "never"
                yield f"{output.path} was due to become {rule.value} at {span.begin:.1f} s, and did so {delay}"


LAWS: Final = (followers_command_slowly, followers_end_with_newest, nothing_waits_behind_chatter)


def _followers(journal: Journal) -> list[Condition]:
    return [rule for rule in sole_rules(journal) if rule.otherwise is not None]


def _is_undisturbed(journal: Journal, rule: Condition, begin: float, end: float) -> bool:
    """Return True if no fault and no person has had a say over a rule's output between two times, or just before."""
    begin -= REACTION_S
    if journal.troubles(begin, end):
        return False
    for command in journal.commands:
        if command.path == rule.output and begin <= command.time + command.seconds and command.time <= end:
            return False
    return not any(move.cause == "hand" and begin <= move.time <= end for move in journal.channels[rule.output].moves)
