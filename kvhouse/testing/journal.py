"""The record of a run, as the laws read it. Pure. Times are true seconds since the house started."""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final, Literal, NamedTuple

from .conditions import Condition
from .wiring import Channel, Move

RECOVERY_S: Final = 40.0
"""The time that a house gets to recover from a fault, plus half the fault's length because retries back off."""
RESTORE: Final = "restore"
Form = Literal["set", "hold", "lease", "release", "send"]


class Rule(NamedTuple):
    """A rule that the laws understand.

    The output `follows` its input, `copies` each new number, is `locked` off while the input is true, `fires` at each
    press, `runs` for some seconds after it, `unlocks` at the time `seconds`, or `announces` each press.
    :mod:`.mechanism_laws` has more forms.
    One that `sets` its output has a `value`, perhaps one `otherwise`, and a `rank`.
    """

    form: str
    output: str
    input: str
    seconds: float = 0.0
    value: Any = None
    otherwise: Any = None
    rank: int = 0


class Version(NamedTuple):
    """The text that an edited rule has from a time on.

    It sets its output to `value` above a `limit` of its input, and to `end` when it ends or after some `seconds`.
    """

    time: float
    name: str
    output: str
    input: str
    limit: int
    value: Any
    end: Any
    seconds: float


class Sum(NamedTuple):
    """A value that a rule computes: what a `meter` has counted in the last period."""

    path: str
    meter: str
    period_s: float
    added_at: float


class Command(NamedTuple):
    """A person's command. `seconds` is the length of a hold or lease."""

    time: float
    form: Form
    path: str
    value: Any = None
    seconds: float = 0.0
    host: str = ""


OVERRULED: Final = "overruled"
"""In place of a cause, this marks the value of a command that is shown as overruled."""


class Told(NamedTuple):
    """An explanation that a `reader` gave for the value of an output: the `cause` that it names, and its `author`."""

    time: float
    reader: str
    path: str
    value: Any
    cause: str
    author: str = ""


class Look(NamedTuple):
    """The house as a person at one host saw it. `errors` has the paths below ``@.errors`` with their messages.

    `findings` are those of ``kv doctor``, apart from its advice and its checks of this machine.
    """

    time: float
    host: str
    values: dict[str, Any]
    fresh: frozenset[str]
    errors: dict[str, str]
    findings: tuple[str, ...] = ()
    lead: str = ""
    takeovers: int = 0
    """The fencing token of the rules, which grows whenever they start anywhere."""
    deciders: Mapping[str, str] = {}
    """Who has the say over each output, as ``kv why`` tells it: ``safety``, ``hold``, ``person`` or ``rules``."""
    ended_rules: frozenset[str] = frozenset()
    """The names of the rules that have been active, and have ended."""
    holds: Mapping[str, Any] = {}
    """The values that ``kv holds`` lists."""
    told: tuple[Told, ...] = ()
    """What ``kv why`` says about each output that is fresh."""


@dataclass(slots=True)
class Fault:
    """A fault, such as ``cut``, with the places that it affects."""

    kind: str
    places: frozenset[str]
    begin: float
    end: float = math.inf
    busy_hosts: frozenset[str] = frozenset()
    """The hosts on which an agent was active when it began."""
    program: str = ""
    """The program that was stopped or killed."""

    @property
    def recovered(self) -> float:
        """The time by which its effects must be over."""
        return self.end + RECOVERY_S + (self.end - self.begin) / 2


@dataclass(slots=True)
class HeldBack:
    """The time for which a trial has an output, from the command that takes it to the one that gives it back."""

    begin: float
    end: float = math.inf


@dataclass(slots=True)
class Journal:
    """Everything that was done to a house, and seen in it."""

    channels: dict[str, Channel]
    kinds: dict[str, str] = field(default_factory=dict)
    """The kind of each device."""
    rules: list[Rule] = field(default_factory=list)
    derived: dict[str, list[str]] = field(default_factory=dict, kw_only=True)
    """The points that each group or computed value follows from."""
    commands: list[Command] = field(default_factory=list)
    events: list[Command] = field(default_factory=list)
    """The events that people have sent."""
    recorded: dict[str, list[tuple[float, Any]]] | None = None
    """The times and values that the series agent has for each contact at the end, if the house has that agent."""
    logbook: list[Told] = field(default_factory=list, kw_only=True)
    """The lines of that agent's logbook."""
    looks: list[Look] = field(default_factory=list)
    last_looks: list[Look] = field(default_factory=list)
    """A look from each host, at the end."""
    active_rules: dict[str, bool] = field(default_factory=dict)
    """The state of each rule at the end, by its name."""
    taken: list[tuple[float, str, str]] = field(default_factory=list)
    """The time, path and host of each report of an alarm that was seen in that host's tree."""
    acknowledged_holds: list[Command] = field(default_factory=list)
    faults: list[Fault] = field(default_factory=list)
    cards: list[tuple[float, str]] = field(default_factory=list)
    """When a host lost all that it had stored."""
    outcomes: dict[str, str] = field(default_factory=dict)
    """The outcome of each output's last command, at the end."""
    answers: list[tuple[Command, str]] = field(default_factory=list)
    """The outcome that a person got for a command."""
    answered_at: dict[float, float] = field(default_factory=dict)
    """When that outcome came, by the time of its command."""
    dials: dict[str, int] = field(default_factory=dict)
    end: float = 0.0
    hosts_of: dict[str, list[str]] = field(default_factory=dict)
    """The hosts on which each device's agent has an instance."""
    rule_hosts: list[str] = field(default_factory=list)
    """The hosts on which the rules have one."""
    has_router: bool = False
    replaceable: frozenset[str] = frozenset()
    """The hosts whose programs all run on another host too."""
    trials: dict[str, list[HeldBack]] = field(default_factory=dict)
    """The times in which each output was held back."""
    versions: dict[str, list[Version]] = field(default_factory=dict)
    """The texts of each edited rule, by its input."""
    edits: list[tuple[float, list[str]]] = field(default_factory=list)
    """The time of each edit of a running house, with the warnings that it has printed."""
    pauses_end: list[float] = field(default_factory=list)
    """The times at which paused rules go on."""
    replaced: dict[float, Channel] = field(default_factory=dict)
    """The outputs that have lost their points, by the time of that edit."""
    rests: dict[str, Any] = field(default_factory=dict)
    """The value that an output must have once nothing needs it any more."""
    orphaned_at: dict[str, float] = field(default_factory=dict)
    """When each of these outputs lost its only rule, by the next edit."""
    unfinished: set[str] = field(default_factory=set)
    """Those of them that the rule would still have set back."""
    conditions: list[Condition] = field(default_factory=list)
    """The rules on several switches."""
    sums: list[Sum] = field(default_factory=list)
    rules_began_at: float = 0.0
    """When the rules' agent was added."""
    stops: list[tuple[float, float]] = field(default_factory=list)
    """When each orderly stop was requested, and when it was complete."""
    unrelated_edits: list[float] = field(default_factory=list)
    """The times of the edits that have no bearing on any output."""

    def history_of(self, path: str) -> Channel:
        """Return an input's channel. A value without a device gets one from people's commands, on their host."""
        if path in self.channels:
            return self.channels[path]
        commands = [command for command in self.commands if command.path == path]
        if not commands:
            raise LookupError(f"{path} is neither wired nor set by a step")
        moves = [Move(command.time, command.value, "hand") for command in commands]
        return Channel(path, "contact", commands[0].host, 0, {}, moves)

    def is_edited(self, output: str) -> bool:
        """Return True for an output of an edited rule, which has laws of its own."""
        return any(version.output == output for versions in self.versions.values() for version in versions)

    def names_edited_door(self, error: str) -> bool:
        """Return True for an error about the door of an edited rule, which those laws judge too."""
        doors = [path for path, channel in self.channels.items() if channel.role == "door"]
        return any(door in error and self.is_edited(door) for door in doors)

    def note_owner(self, path: str, now: float, *, is_held_back: bool) -> None:
        """Begin or end the time in which a trial has an output."""
        trials = self.trials.setdefault(path, [])
        was_held_back = bool(trials) and trials[-1].end == math.inf
        if is_held_back and not was_held_back:
            trials.append(HeldBack(now))
        elif was_held_back and not is_held_back:
            trials[-1].end = now

    def note_faults(
        self, present: set[tuple[str, frozenset[str], str]], now: float, busy_hosts: frozenset[str] = frozenset()
    ) -> None:
        """Begin and end faults, so that the open ones are those that are `present`."""
        open_ = {(fault.kind, fault.places, fault.program): fault for fault in self.faults if fault.end == math.inf}
        for key in open_.keys() - present:
            open_[key].end = now
        begun = sorted(present - open_.keys(), key=lambda key: key[0])
        self.faults += [
            Fault(kind, places, now, busy_hosts=busy_hosts, program=program) for kind, places, program in begun
        ]

    def troubles(self, begin: float, end: float) -> list[Fault]:
        """Return the faults that can have had an effect between two times."""
        return [fault for fault in self.faults if fault.begin <= end and begin <= fault.recovered]

    def history(self) -> list[Any]:
        """Return what two runs of one seed have in common: all moves, and all values that were seen."""
        moves = [(path, channel.moves) for path, channel in self.channels.items()]
        return [*moves, *((look.time, look.values, look.fresh, list(look.errors)) for look in self.looks)]
