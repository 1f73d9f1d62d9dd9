"""The persistent state of a rule: its entry ``@.rules.NAME.RULE``. Pure.

The entry has everything that the rule needs to continue after a restart, including timers, and a trace of its last
runs. Each field of :class:`State` says how it is stored, which deadlines it has, and how it merges.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from enum import StrEnum
from functools import cached_property, lru_cache
from typing import Any, Final, NamedTuple, Self

from kvagents.rules.model.facts import Fact
from kvagents.rules.model.fingerprint import Fingerprint
from kvagents.rules.model.footprint import Setting
from kvagents.rules.model.stored import (
    FLAG,
    LIST,
    MAP,
    TIME,
    VALUES,
    Correction,
    Form,
    Merge,
    as_time,
    by_path,
    declarations,
    stored,
)
from kvagents.rules.parsing.rule import Rule, Step
from kvnode.core.path import Path, PathError

STATES: Final = Path(("@", "rules"))
MAX_RUNS: Final = 10
MAX_FORMER_AUTHORS: Final = 20
SUSPENSION: Final = timedelta(minutes=10)
"""How long a rule is suspended after a loop."""
CONDITION: Final = "while"
STEP: Final = "step"
"""In maps by condition, the keys of a rule's own condition and of a step's ``until``. An edge has its own key."""
_WANT_FLAGS: Final = {
    "held": "is_waiting",
    "wish": "is_wish",
    "hold": "is_hold",
    "scheduled": "is_scheduled",
    "restored": "is_restored",
    "done": "is_done",
    "withheld": "is_withheld",
}
_WANT_TIMES: Final = ("postponed", "replaced")


@lru_cache(maxsize=4096)
def state_of(rule: Path) -> Path:
    """Return the path of a rule's persistent state."""
    return STATES / rule[2:]


@dataclass(frozen=True, slots=True)
class Want:
    """The value that a rule last wanted for a path. `held` is true while it waits for its turn."""

    value: Any
    time: datetime
    is_waiting: bool = False
    is_wish: bool = False
    after: tuple[str, ...] | None = None
    """The choices that were known when the wish was first written. It never names a later one."""
    is_hold: bool = False
    """True for the value of an active safety rule."""
    is_scheduled: bool = False
    """True for a value of ``at`` or of a week."""
    is_restored: bool = False
    """True for the value that ``restore`` gives back."""
    is_done: bool = False
    """True once the device's agent has carried out the command. This is noted only where it matters."""
    is_withheld: bool = False
    """True for a door's value that was not sent, because its turn came too late."""
    postponed: datetime | None = None
    """The time until which ``hands`` keeps it from the device."""
    replaced: datetime | None = None
    """When a newer value of another rule took its place, although this rule stayed active."""

    def entry(self) -> dict[str, Any]:
        """Return the form that is stored in the tree."""
        entry = {"value": self.value, "time": self.time}
        for key, name in _WANT_FLAGS.items():
            if getattr(self, name):
                entry[key] = True
        for key in _WANT_TIMES:
            if (time := getattr(self, key)) is not None:
                entry[key] = time
        if self.after is not None:
            entry["after"] = list(self.after)
        return entry

    @classmethod
    def from_entry(cls, entry: Any) -> Self:
        """Read what :meth:`entry` wrote."""
        fields: dict[str, Any] = {name: bool(entry.get(key)) for key, name in _WANT_FLAGS.items()}
        fields |= {key: as_time(entry[key]) for key in _WANT_TIMES if key in entry}
        if "after" in entry:
            fields["after"] = tuple(map(str, entry["after"]))
        return cls(entry["value"], as_time(entry["time"]), **fields)

    def corrected(self, rule: Rule, correction: Correction) -> Self:
        """Return it with its times corrected."""
        postponed = self.postponed and correction.deadline(self.postponed, rule.hands_s)
        replaced = self.replaced and correction.past(self.replaced)
        return replace(self, time=correction.past(self.time), postponed=postponed, replaced=replaced)


class Stage(StrEnum):
    """The progress of a debt."""

    OPEN = "open"
    """It waits for another attempt."""
    HELD = "held"
    """It waits for a rule of a higher rank, or for ``hands``."""
    SENT = "sent"
    SETTLED = "settled"
    """It has been confirmed or replaced."""
    GIVEN_UP = "given up"


@dataclass(frozen=True, slots=True)
class Debt:
    """A value that was `due` at a time, and may be sent for `late_s` seconds from `since`; see ``debts``."""

    value: Any
    due: datetime
    since: datetime
    late_s: float
    stage: Stage
    sent_at: datetime | None = None
    why: str = ""
    """The reason why it has not reached its device."""

    @property
    def until(self) -> datetime:
        """The time at which it is given up."""
        return self.since + timedelta(seconds=self.late_s)

    @property
    def is_pending(self) -> bool:
        """True while it may still reach its device."""
        return self.stage not in (Stage.SETTLED, Stage.GIVEN_UP)

    def entry(self) -> dict[str, Any]:
        """Return the form that is stored in the tree."""
        entry = {"value": self.value, "due": self.due, "stage": str(self.stage)}
        if self.stage is Stage.SETTLED:
            return entry
        optional = {"sent": self.sent_at, "why": self.why}
        return entry | {"since": self.since, "late": self.late_s} | {key: v for key, v in optional.items() if v}

    @classmethod
    def from_entry(cls, entry: Any) -> Self:
        """Read what :meth:`entry` wrote."""
        due = as_time(entry["due"])
        return cls(
            value=entry["value"],
            due=due,
            since=as_time(entry.get("since", due)),
            late_s=float(entry.get("late", 0)),
            stage=Stage(entry["stage"]),
            sent_at=as_time(entry["sent"]) if "sent" in entry else None,
            why=str(entry.get("why", "")),
        )

    def corrected(self, correction: Correction) -> Self:
        """Return it with its times corrected."""
        sent_at = self.sent_at and correction.past(self.sent_at)
        return replace(self, due=correction.past(self.due), since=correction.past(self.since), sent_at=sent_at)


@dataclass(frozen=True, slots=True)
class PendingSteps:
    """The steps that a run has yet to take: the delay before each, and when the first is due."""

    did: str
    waits: tuple[float, ...]
    due: datetime
    given: Mapping[str, Any] = field(default_factory=dict)
    numbers: tuple[int, ...] = ()
    """The positions of the steps, if the rule has branches. Otherwise they are its last ones."""

    def entry(self) -> dict[str, Any]:
        """Return the form that is stored in the tree."""
        numbers = {"numbers": list(self.numbers)} if self.numbers else {}
        return {"did": self.did, "waits": list(self.waits), "due": self.due, "given": dict(self.given), **numbers}

    @classmethod
    def from_entry(cls, entry: Any) -> Self:
        """Read what :meth:`entry` wrote."""
        numbers = tuple(map(int, entry.get("numbers", ())))
        return cls(str(entry["did"]), tuple(entry["waits"]), as_time(entry["due"]), dict(entry["given"]), numbers)

    def remaining(self, rule: Rule) -> Sequence[Step]:
        """Return these steps of a rule, or none if their delays have been edited."""
        steps = rule.do if self.did == "do" else rule.otherwise
        if bool(self.numbers) != bool(rule.branches):
            return ()
        rest = self.by_position(steps)
        return rest if tuple(step.wait_s for step in rest) == self.waits else ()

    def by_position(self, steps: Sequence[Step]) -> Sequence[Step]:
        """Return those of a sequence that are at the positions of these steps."""
        return tuple(step for step in steps if step.number in self.numbers) or steps[-len(self.waits) :]

    @property
    def end(self) -> datetime:
        """The latest time at which the last step is due."""
        return self.due + timedelta(seconds=sum(self.waits[1:]))


@dataclass
class TracedRun:
    """One run in the trace: its cause, inputs and actions. `did` is ``do``, ``else`` or ``skipped``."""

    time: datetime
    did: str
    why: str
    inputs: dict[str, dict[str, Any]] = field(default_factory=dict)
    wrote: dict[Path, Any] = field(default_factory=dict)
    sent: dict[Path, Any] = field(default_factory=dict)
    chose: list[str] = field(default_factory=list)
    """The case that it took at each branch."""
    held: dict[Path, str] = field(default_factory=dict)
    """Those of the values in `wrote` that had to wait, each with the rule that held it back."""

    def value(self) -> dict[str, Any]:
        """Return the form that is stored in the tree."""
        wrote = {str(path): value for path, value in self.wrote.items()}
        sent = {str(path): value for path, value in self.sent.items()}
        held = {str(path): name for path, name in self.held.items()}
        optional = {"wrote": wrote, "sent": sent, "chose": list(self.chose), "held": held}
        more = {key: value for key, value in optional.items() if value}
        return {"time": self.time, "did": self.did, "why": self.why, "inputs": self.inputs, **more}

    @cached_property
    def final_value(self) -> dict[str, Any]:
        """The :meth:`value` of a run that a newer one has followed, and that therefore no longer changes."""
        return self.value()

    @classmethod
    def from_value(cls, value: Any) -> Self:
        """Read what :meth:`value` wrote."""
        wrote, sent, held = (_paths(value.get(key)) for key in ("wrote", "sent", "held"))
        chose = list(value.get("chose", ()))
        return cls(value["time"], str(value["did"]), str(value["why"]), dict(value["inputs"]), wrote, sent, chose, held)


def input_of(what: object, fact: Fact) -> dict[str, Any]:
    """Describe an input for the trace."""
    fields = {"of": str(what), "value": fact.value, "time": fact.time, "author": fact.author, "trouble": fact.problem}
    return {key: value for key, value in fields.items() if value not in (None, "") or key == "value"}


def answer_input(action: str, by: str, via: str, time: datetime) -> dict[str, Any]:
    """Describe a person's answer for the trace."""
    return {"of": via, "value": action, "time": time, "author": by, "is_answer": True}


class Heard(NamedTuple):
    """A value that has triggered a rule, and when it did."""

    value: Any
    time: datetime


def _start_of_delay(time: datetime, rule: Rule, correction: Correction) -> datetime:
    return correction.deadline(time, 0)


def _end_of_suspension(time: datetime, rule: Rule, correction: Correction) -> datetime:
    return correction.deadline(time, SUSPENSION.total_seconds())


def _next_step(steps: PendingSteps, rule: Rule, correction: Correction) -> PendingSteps:
    return replace(steps, due=correction.deadline(steps.due, steps.waits[0])) if steps.waits else steps


def _next_repetition(steps: PendingSteps, rule: Rule, correction: Correction) -> PendingSteps:
    return replace(steps, due=correction.deadline(steps.due, rule.repeat_s))


def _times_of_wants(wants: Mapping[Path, Want], rule: Rule, correction: Correction) -> dict[Path, Want]:
    return {path: want.corrected(rule, correction) for path, want in wants.items()}


def _times_of_debts(debts: Mapping[Path, Debt], rule: Rule, correction: Correction) -> dict[Path, Debt]:
    return {path: debt.corrected(correction) for path, debt in debts.items()}


def _times_of_settings(settings: Mapping[Path, Setting], rule: Rule, correction: Correction) -> dict[Path, Setting]:
    return {path: setting.corrected(correction) for path, setting in settings.items()}


def _ends_of_for(marks: Mapping[str, Any], rule: Rule, correction: Correction) -> dict[str, Any]:
    corrected = dict(marks)
    for edge in rule.edges:
        if isinstance(marks.get(edge.key), datetime):
            corrected[edge.key] = correction.deadline(marks[edge.key], edge.for_s)
    return corrected


def _past_times(times: Mapping[str, datetime], rule: Rule, correction: Correction) -> dict[str, datetime]:
    return {key: correction.past(time) for key, time in times.items()}


def _saved_runs(runs: list[TracedRun]) -> list[dict[str, Any]]:
    return [runs[0].value(), *(run.final_value for run in runs[1:])]


_RUNS: Final = Form(_saved_runs, lambda entries: [TracedRun.from_value(run) for run in entries][:MAX_RUNS])
_STEPS: Final = Form(PendingSteps.entry, PendingSteps.from_entry)
_WANTS: Final = by_path(Form(Want.entry, Want.from_entry))
_DEBTS: Final = by_path(Form(Debt.entry, Debt.from_entry))
_SETTINGS: Final = by_path(Form(Setting.entry, Setting.from_entry))
_FINGERPRINT: Final = Form(Fingerprint._asdict, Fingerprint.from_entry)
_TEXT: Final = Form(str, str)
_HEARD: Final = by_path(Form(Heard._asdict, lambda entry: Heard(entry["value"], as_time(entry["time"]))))
_TIMES: Final = Form(dict, lambda entries: {str(key): as_time(time) for key, time in entries.items()})
_SECONDS: Final = Form(dict, lambda entries: {str(key): float(seconds) for key, seconds in entries.items()})
_PATHS: Final = Form(lambda paths: sorted(map(str, paths)), lambda texts: set(map(Path.parse, texts)))


@dataclass(slots=True)
class State:
    """The content of a rule's state entry. A field without `times` has none, or only times of day."""

    active: bool = field(default=False, metadata=stored("active", FLAG, None, Merge.OWN))
    since: datetime | None = field(default=None, metadata=stored("since", TIME, None, Merge.OWN))
    """When `active` last changed."""
    delay_began_at: datetime | None = field(
        default=None, metadata=stored("waits", TIME, _start_of_delay, Merge.EARLIER_DELAY)
    )
    """When the condition began to differ from `active`. ``for`` and ``linger`` count from here."""
    handled_until: datetime | None = field(default=None, metadata=stored("done", TIME, None, Merge.OWN))
    """The times of ``at`` up to here have been handled."""
    schedule: list[str] = field(default_factory=list, metadata=stored("schedule", LIST, None, Merge.OWN))
    """The times of ``at``, with their zone, that `handled_until` refers to."""
    suspended_until: datetime | None = field(
        default=None, metadata=stored("stopped", TIME, _end_of_suspension, Merge.OWN)
    )
    """The end of a suspension after a loop."""
    wants: dict[Path, Want] = field(default_factory=dict, metadata=stored("wants", _WANTS, _times_of_wants, Merge.OWN))
    undo_values: dict[Path, Any] = field(
        default_factory=dict, metadata=stored("finish", VALUES, None, Merge.UNFINISHED_RUN)
    )
    """The values that undo what the run in progress has begun, by command path."""
    runs: list[TracedRun] = field(default_factory=list, metadata=stored("runs", _RUNS, None, Merge.OWN))
    """The newest first."""
    progress: PendingSteps | None = field(default=None, metadata=stored("progress", _STEPS, _next_step, Merge.OWN))
    lapsed: bool = field(default=False, metadata=stored("lapsed", FLAG, None, Merge.OWN))
    """True if the rule has ended only because its inputs were lost."""
    interrupted: PendingSteps | None = field(
        default=None, metadata=stored("interrupted", _STEPS, _next_step, Merge.OWN)
    )
    """The steps that were left when it did."""
    unknown_since: datetime | None = field(default=None, metadata=stored("lost", TIME, _start_of_delay, Merge.OWN))
    """Since when the condition has had no result."""
    repeat: PendingSteps | None = field(default=None, metadata=stored("repeat", _STEPS, _next_repetition, Merge.OWN))
    """The next repetition of ``do``."""
    restore_values: dict[Path, Any] = field(
        default_factory=dict, metadata=stored("earlier", VALUES, None, Merge.BELOW_LOANS)
    )
    """The values that ``restore`` puts back."""
    last_triggers: dict[Path, Heard] = field(default_factory=dict, metadata=stored("heard", _HEARD, None, Merge.OWN))
    """The paths of ``when`` whose first value has triggered the rule, and the last slot of each week."""
    past: dict[str, Mapping[str, Any]] = field(default_factory=dict, metadata=stored("past", MAP, None, Merge.OWN))
    """The stored records of the values whose recent past the rule reads."""
    edges: dict[str, bool | datetime] = field(
        default_factory=dict, metadata=stored("edges", MAP, _ends_of_for, Merge.OWN)
    )
    """The mark of each condition in ``when``."""
    debts: dict[Path, Debt] = field(default_factory=dict, metadata=stored("owed", _DEBTS, _times_of_debts, Merge.OWN))
    """The last timed value of each output, or the last value of a door."""
    shut_doors: set[Path] = field(default_factory=set, metadata=stored("shut", _PATHS, None, Merge.OWN))
    """The doors that it may close late, and that it has last seen shut."""
    undecided_since: dict[str, datetime] = field(
        default_factory=dict, metadata=stored("undecided", _TIMES, _past_times, Merge.OWN)
    )
    """Since when each condition has been without a result, if that matters to a door."""
    unseen_s: dict[str, float] = field(default_factory=dict, metadata=stored("unseen", _SECONDS, None, Merge.OWN))
    """For each ``for`` or ``linger`` that is running, the seconds by which its cause may be older than its start."""
    footprint: dict[Path, Setting] = field(
        default_factory=dict, metadata=stored("footprint", _SETTINGS, _times_of_settings, Merge.OWN)
    )
    """The outputs that it has set and still answers for."""
    taken_steps: list[int] = field(default_factory=list, metadata=stored("taken", LIST, None, Merge.OWN))
    """If the rule has branches, the positions of the steps that its last ``do`` has taken."""
    fingerprint: Fingerprint | None = field(default=None, metadata=stored("fingerprint", _FINGERPRINT, None, Merge.OWN))
    """That of the text which this state belongs to."""
    is_edited: bool = field(default=False, metadata=stored("edited", FLAG, None, Merge.OWN))
    """True until the values that an edit has changed are set."""
    former_authors: list[str] = field(default_factory=list, metadata=stored("was", LIST, None, Merge.OWN))
    """The authors of its writes under its earlier names, since ``do`` last began."""
    holder: str = field(default="", metadata=stored("holder", _TEXT, None, Merge.OWN))
    """If it was renamed while active, the name that its holds keep. Another holder would move a door again."""

    def note_rename(self, former_author: str) -> None:
        """Keep the rule's wishes and holds its own under another name."""
        self.former_authors = [*self.former_authors, former_author][-MAX_FORMER_AUTHORS:]
        if self.active:
            self.holder = self.holder or former_author

    def has_withheld(self, output: Path) -> bool:
        """Return True if the rule's last value for a door has never reached it."""
        want = self.wants.get(output)
        return want is not None and want.is_withheld and not want.is_done

    def forget_undone(self) -> None:
        """Leave the outputs as an interruption has left them, even if the run goes on."""
        for setting in self.footprint.values():
            setting.undone = None

    def forget_slots(self, weeks: Iterable[Path]) -> None:
        """Make the rule set the present values of its weeks when it next runs."""
        for week in weeks:
            self.last_triggers.pop(week, None)

    def value(self) -> dict[str, Any]:
        """Return the form that is stored in the tree."""
        entry: dict[str, Any] = {"active": False}
        for name, key, form, _, _ in FIELDS:
            if content := getattr(self, name):
                entry[key] = form.save(content)
        return entry

    @classmethod
    def from_value(cls, value: Any) -> Self | None:
        """Read what :meth:`value` wrote; None for anything else, as if the rule were new."""
        if not isinstance(value, dict) or "active" not in value:
            return None
        try:
            return cls(**{name: form.load(value[key]) for name, key, form, _, _ in FIELDS if key in value})
        except (KeyError, TypeError, ValueError, AttributeError, PathError):
            return None


FIELDS: Final = declarations(State)


def _paths(value: Mapping[str, Any] | None) -> dict[Path, Any]:
    return {Path.parse(path): item for path, item in (value or {}).items()}


Run = TracedRun  # its former name
