"""The persistent state of a rule: its entry ``@.rules.NAME.RULE``. Pure.

The entry has everything that the rule needs to continue after a restart, including timers, and a trace of the last
runs. Each field of :class:`State` declares its stored form and its deadlines, and has one owning module.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from enum import StrEnum
from functools import cached_property, lru_cache
from typing import Any, Final, NamedTuple, Self

from kvagents.rules.model.fact import Fact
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
    as_time,
    by_path,
    declarations,
    stored,
)
from kvagents.rules.parsing.rule import Rule, Step
from kvnode.core.path import Path, PathError

STATES: Final = Path(("@", "rules"))
MAX_RUNS: Final = 10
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
    """The value that a rule last wanted for a path. ``arbitration.bids`` has its phases."""

    value: Any
    time: datetime
    is_waiting: bool = False
    """True until the value's turn has come. Invariant: a waiting value is not postponed."""
    is_wish: bool = False
    after: tuple[str, ...] | None = None
    """The manual changes that were known when the wish was first written. A later manual change is never added."""
    is_hold: bool = False
    """True for the value of an active safety rule. Invariant: ``hands`` never postpones such a value."""
    is_scheduled: bool = False
    """True for a value of ``at`` or of a week."""
    is_restored: bool = False
    """True for the value that ``restore`` gives back."""
    is_done: bool = False
    """True once the device's agent has carried out the command. Only doors and rival rules need this noted."""
    is_withheld: bool = False
    """True for a door's value that was not sent, because its turn came too late."""
    postponed: datetime | None = None
    """The time until which ``hands`` keeps the value from the device."""
    replaced: datetime | None = None
    """The time at which another rule's newer value took over, although this rule stayed active."""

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
        """Read the stored form."""
        fields: dict[str, Any] = {name: bool(entry.get(key)) for key, name in _WANT_FLAGS.items()}
        fields |= {key: as_time(entry[key]) for key in _WANT_TIMES if key in entry}
        if "after" in entry:
            fields["after"] = tuple(map(str, entry["after"]))
        return cls(entry["value"], as_time(entry["time"]), **fields)

    def corrected(self, rule: Rule, correction: Correction) -> Self:
        """Return a copy with corrected times."""
        postponed = self.postponed and correction.deadline(self.postponed, rule.hands_s)
        replaced = self.replaced and correction.past(self.replaced)
        return replace(self, time=correction.past(self.time), postponed=postponed, replaced=replaced)


class Stage(StrEnum):
    """The progress of a debt."""

    OPEN = "open"
    """The debt waits for another attempt."""
    HELD = "held"
    """The debt waits for a rule of a higher rank, or for ``hands``."""
    SENT = "sent"
    SETTLED = "settled"
    """The value has been confirmed or replaced."""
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
    """The reason why the value has not reached its device."""

    @property
    def until(self) -> datetime:
        """The time at which the debt is given up."""
        return self.since + timedelta(seconds=self.late_s)

    @property
    def is_pending(self) -> bool:
        """True while the value may still reach its device."""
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
        """Read the stored form."""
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
        """Return a copy with corrected times."""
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
    """The positions of the steps, if the rule has branches. Otherwise the steps are the last of the clause."""

    def entry(self) -> dict[str, Any]:
        """Return the form that is stored in the tree."""
        numbers = {"numbers": list(self.numbers)} if self.numbers else {}
        return {"did": self.did, "waits": list(self.waits), "due": self.due, "given": dict(self.given), **numbers}

    @classmethod
    def from_entry(cls, entry: Any) -> Self:
        """Read the stored form."""
        numbers = tuple(map(int, entry.get("numbers", ())))
        return cls(str(entry["did"]), tuple(entry["waits"]), as_time(entry["due"]), dict(entry["given"]), numbers)

    def remaining(self, rule: Rule) -> Sequence[Step]:
        """Return these steps of a rule, or none if their delays have been edited."""
        if bool(self.numbers) != bool(rule.branches):
            return ()
        rest = self.by_position(rule.steps_of(self.did))
        return rest if tuple(step.wait_s for step in rest) == self.waits else ()

    def by_position(self, steps: Sequence[Step]) -> Sequence[Step]:
        """Return the steps of a sequence that are at the positions of these steps."""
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
    """The case that the run took at each branch."""
    held: dict[Path, str] = field(default_factory=dict)
    """The outputs whose values had to wait, each with the name of the rule that went first."""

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
        """Read the stored form."""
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


class Life(StrEnum):
    """Says whether a rule that no longer runs has let go of its outputs. The states of release 2.0 do not say."""

    RUNS = "runs"
    ENDED = "ended"


class LastTrigger(NamedTuple):
    """A value that has triggered a rule, and the time."""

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


def _times_of_each(items: Mapping[Path, Debt | Setting], rule: Rule, correction: Correction) -> dict[Path, Any]:
    return {path: item.corrected(correction) for path, item in items.items()}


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
_LIFE: Final = Form(str, Life)
_TRIGGERS: Final = by_path(Form(LastTrigger._asdict, lambda entry: LastTrigger(entry["value"], as_time(entry["time"]))))
_TIMES: Final = Form(dict, lambda entries: {str(key): as_time(time) for key, time in entries.items()})
_SECONDS: Final = Form(dict, lambda entries: {str(key): float(seconds) for key, seconds in entries.items()})
_PATHS: Final = Form(lambda paths: sorted(map(str, paths)), lambda texts: set(map(Path.parse, texts)))


@dataclass(slots=True)
class State:
    """The content of a rule's state entry. At a merge, this instance's fields count, except as ``meetings`` says."""

    # Changed by ``activation``.
    active: bool = field(default=False, metadata=stored("active", FLAG, None))
    """Invariant: only a state rule is active, and its `since` is set."""
    since: datetime | None = field(default=None, metadata=stored("since", TIME, None))
    """The time at which `active` last changed."""
    delay_began_at: datetime | None = field(default=None, metadata=stored("waits", TIME, _start_of_delay))
    """The start of ``for`` or ``linger``. Invariant: a timer is set for its end, unless the rule is in doubt."""
    unknown_since: datetime | None = field(default=None, metadata=stored("lost", TIME, _start_of_delay))
    """The time since which the condition has had no result."""
    lapsed: bool = field(default=False, metadata=stored("lapsed", FLAG, None))
    """True if the rule has ended only because its inputs were lost. Invariant: a lapsed rule is not active."""
    interrupted: PendingSteps | None = field(default=None, metadata=stored("interrupted", _STEPS, _next_step))
    """The steps that were left at the lapse. Invariant: set only while the rule is lapsed."""
    holder: str = field(default="", metadata=stored("holder", _TEXT, None))
    """The name that the safety holds keep, if the rule was renamed while active."""
    is_lifted: bool = field(default=False, metadata=stored("lifted", FLAG, None))
    """True if a pause or ``enabled: false`` has lifted the holds of a safety rule. Invariant: the rule is active."""
    life: Life | None = field(default=None, metadata=stored("life", _LIFE, None))

    # Changed by ``trigger_marks``.
    handled_until: datetime | None = field(default=None, metadata=stored("done", TIME, None))
    """The times of ``at`` up to here have been handled."""
    schedule: list[str] = field(default_factory=list, metadata=stored("schedule", LIST, None))
    """The times of ``at``, with their zone, that `handled_until` refers to."""
    last_triggers: dict[Path, LastTrigger] = field(default_factory=dict, metadata=stored("heard", _TRIGGERS, None))
    """The paths of ``when`` whose first value has triggered the rule, and the last slot of each week."""

    # Changed by ``current_run``.
    runs: list[TracedRun] = field(default_factory=list, metadata=stored("runs", _RUNS, None))
    """The trace, the newest run first. Invariant: the trace has the run in progress, and at most `MAX_RUNS`."""
    progress: PendingSteps | None = field(default=None, metadata=stored("progress", _STEPS, _next_step))
    """Invariant: these are the remaining steps of the run in progress, unless that is a partial run."""
    undo_values: dict[Path, Any] = field(default_factory=dict, metadata=stored("finish", VALUES, None))
    """The values that undo the run so far, by command path. Invariant: empty unless a run is in progress."""
    taken_steps: list[int] = field(default_factory=list, metadata=stored("taken", LIST, None))
    """If the rule has branches, the positions of the steps that the last ``do`` has taken."""
    is_edited: bool = field(default=False, metadata=stored("edited", FLAG, None))
    """True until the values that an edit has changed are set."""

    # Changed by ``bids``.
    wants: dict[Path, Want] = field(default_factory=dict, metadata=stored("wants", _WANTS, _times_of_wants))
    """Invariant: the rule's text sets each of these outputs."""
    former_authors: list[str] = field(default_factory=list, metadata=stored("was", LIST, None))
    """The authors of the rule's writes under its earlier names, since ``do`` last began."""

    # Changed by the module that each docstring names.
    restore_values: dict[Path, Any] = field(default_factory=dict, metadata=stored("earlier", VALUES, None))
    """``borrowing``: the values that ``restore`` puts back."""
    debts: dict[Path, Debt] = field(default_factory=dict, metadata=stored("owed", _DEBTS, _times_of_each))
    """``debts``: the last timed value or door's value of each output. Invariant: the rule's text sets each output."""
    shut_doors: set[Path] = field(default_factory=set, metadata=stored("shut", _PATHS, None))
    """``debts``: the doors that the rule may close late, and has last seen shut."""
    footprint: dict[Path, Setting] = field(
        default_factory=dict, metadata=stored("footprint", _SETTINGS, _times_of_each)
    )
    """``footprints``: the outputs that the rule answers for. Invariant: none is still `dropped` after a step."""
    endings: dict[Path, Setting] = field(default_factory=dict, metadata=stored("endings", _SETTINGS, _times_of_each))
    """``footprints``: what else the rule sets if it is taken out now. These take precedence over the footprint."""
    deferred: dict[Path, Setting] = field(default_factory=dict, metadata=stored("deferred", _SETTINGS, _times_of_each))
    """``footprints``: the values of ``else`` that a pause or an edit holds back. Invariant: an active rule has none."""
    fingerprint: Fingerprint | None = field(default=None, metadata=stored("fingerprint", _FINGERPRINT, None))
    """``carrying``: the fingerprint of the text that this state belongs to."""
    repeat: PendingSteps | None = field(default=None, metadata=stored("repeat", _STEPS, _next_repetition))
    """``repeats``: the next repetition of ``do``. Invariant: a state rule repeats only while active."""
    suspended_until: datetime | None = field(default=None, metadata=stored("stopped", TIME, _end_of_suspension))
    """``loop_guard``: the end of a suspension after a loop. Invariant: a suspended rule has no run."""
    edges: dict[str, bool | datetime] = field(default_factory=dict, metadata=stored("edges", MAP, _ends_of_for))
    """``edges``: the mark of each condition in ``when``."""
    undecided_since: dict[str, datetime] = field(
        default_factory=dict, metadata=stored("undecided", _TIMES, _past_times)
    )
    """``gaps``: the time since which each condition has had no result, if that matters to a door."""
    unseen_s: dict[str, float] = field(default_factory=dict, metadata=stored("unseen", _SECONDS, None))
    """``delays``: for each running delay, the seconds by which its cause may be older than its start."""
    past: dict[str, Mapping[str, Any]] = field(default_factory=dict, metadata=stored("past", MAP, None))
    """``evaluation``: the stored records of the values whose recent past the rule reads."""

    @property
    def settings(self) -> dict[Path, Setting]:
        """All outputs that the rule answers for."""
        return self.footprint | self.endings | self.deferred

    @property
    def runs_devices(self) -> bool:
        """True for a safety rule that has switched something on, which only the rule switches off again."""
        return any(setting.needs_owner for setting in self.footprint.values())

    @property
    def has_lapsed_by_edit(self) -> bool:
        """True if the condition has had no result since an edit, as after a typo in the name of a sensor."""
        return self.lapsed and self.is_edited

    def is_replaced(self, output: Path) -> bool:
        """Return True if another rule has set the device of an output since this one did."""
        want = self.wants.get(output)
        return want is not None and want.replaced is not None

    def has_withheld(self, output: Path) -> bool:
        """Return True if the rule's last value for a door has never reached the door."""
        want = self.wants.get(output)
        return want is not None and want.is_withheld and not want.is_done

    def value(self) -> dict[str, Any]:
        """Return the form that is stored in the tree."""
        entry: dict[str, Any] = {"active": False}
        for name, key, form, _ in FIELDS:
            if content := getattr(self, name):
                entry[key] = form.save(content)
        return entry

    @classmethod
    def from_value(cls, value: Any) -> Self | None:
        """Read what :meth:`value` wrote; None for anything else, as if the rule were new."""
        if not isinstance(value, dict) or "active" not in value:
            return None
        try:
            return cls(**{name: form.load(value[key]) for name, key, form, _ in FIELDS if key in value})
        except (KeyError, TypeError, ValueError, AttributeError, PathError):
            return None


FIELDS: Final = declarations(State)


def _paths(value: Mapping[str, Any] | None) -> dict[Path, Any]:
    return {Path.parse(path): item for path, item in (value or {}).items()}
