"""Decides what becomes of an output when an edit removes the rule or the calendar entry that has set it. Pure.

**An edit starts nothing.** An entry's ``else`` is right only while the entry watches its condition. Once it is gone,
nothing would switch a pump off again, and no name or kind says whether "on" or "off" is the safe state. So an output
gets the entry's last value only if that switches it off. All else stays, and is named::

    the entry has set     it would set next     the output
    heater on             off                   goes off
    pump off              on                    stays off
    wallbox 16 A          6 A                   goes to 6 A
    wallbox 6 A           16 A                  stays at 6 A
    setpoint 12 °C        21 °C                 goes to 21 °C, since its thermostat still regulates

Only the output itself can say more, with ``fail_safe``. The plan, the agents and ``kv apply`` all ask here, so they
agree. :mod:`.letting_go` carries the result out.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from enum import Enum, auto
from typing import TYPE_CHECKING, Any, NamedTuple

from kvagents.framework.errors import shown
from kvagents.framework.planning.deadband import is_number
from kvagents.framework.planning.profiles import Profile, place_of
from kvnode.core.path import Path
from kvnode.model.holds import Decision, is_automatic
from kvnode.model.outcomes import Outcome, unmarked

if TYPE_CHECKING:
    from kvnode.client import Reading
    from kvnode.client.points import PointState
    from kvnode.model.point import Point

Describe = Callable[[Path], "Point"]


class Way(Enum):
    """How an entry lets go of an output."""

    ENDS = auto()
    """The output gets its `end`, if that starts nothing."""
    UNDOES = auto()
    """A timed sequence gives back what it has found, even "on"."""
    RUNS = auto()
    """A safety hold runs the device. The hold ends if the way back starts nothing."""
    PROTECTS = auto()
    """A safety hold's value stays."""
    STAYS = auto()
    """Nothing moves."""


class Parting(NamedTuple):
    """An entry has given `value` to an output, and would give it `end` next. None stands for no value."""

    output: Path
    value: Any
    end: Any
    authors: tuple[str, ...]
    """The authors of the entry's writes, the present one first."""
    way: Way = Way.ENDS
    command: Path | None = None
    """The path that the entry has written to, if it is known."""
    is_current: bool = False
    """True if the entry is known to be in force. Otherwise only the output's last command can show that."""
    is_named: bool = True
    """False if the output needs no mention when it stays."""
    is_finished: bool = False
    """True if the entry has left the output at rest. It is then named only if its fail-safe value is another."""
    is_paused: bool = False
    """True if nothing moves now. A paused rule still switches off, in its own time, what its end would switch off."""


Partings = Mapping[Path, Collection[Parting]]
"""By the entry that lets go."""


class Verdict(Enum):
    """The effect of a parting on its device."""

    MOVES = auto()
    STAYS = auto()
    OVERRULED = auto()
    """A person has chosen another value, which stays."""


class Fate(NamedTuple):
    """The verdict on a parting, with the value that the entry leaves behind."""

    parting: Parting
    verdict: Verdict
    value: Any


def last_value(parting: Parting, point: Point) -> Any:
    """Return the value that an output may get from an entry that goes, or None if it must stay as it is."""
    if parting.way in (Way.PROTECTS, Way.STAYS):
        return None
    if parting.value is True and _fail_safe(point) is False:
        return False
    end = parting.end
    if end is None or end == parting.value or defies_fail_safe(point, end):
        return None
    return end if parting.way is Way.UNDOES or starts_nothing(point, parting.value, end) else None


def starts_nothing(point: Point, value: Any, end: Any) -> bool:
    """Return True if an output may go from `value` to `end`, although nothing will watch over it."""
    profile = _profile(point)
    if profile.is_temperature:
        return True
    if profile.has_motor or point.kind_name == "lock" or defies_fail_safe(point, end):
        return False
    if is_number(value) and is_number(end) and end:
        return bool(0 < end / value < 1) if value else False  # another sign would turn charging into discharging
    return end in (0, "off")


def may_move_in_pause(point: Point, value: Any, end: Any) -> bool:
    """Return True if a paused rule may take an output from `value` to `end`. It also locks, and moves a blind."""
    is_choice = isinstance(end, str) and value != "off"
    is_lock_or_blind = point.kind_name == "lock" or _profile(point).has_motor
    return is_choice or is_lock_or_blind or starts_nothing(point, value, end)


def defies_fail_safe(point: Point, value: Any) -> bool:
    """Return True if a value is the opposite of a switch's fail-safe value."""
    return isinstance(value, bool) and _fail_safe(point) is (not value)


def _fail_safe(point: Point) -> bool | None:
    return None if point.source is None or point.kind_name == "lock" else point.source.fail_safe


def _place(point: Point) -> tuple[Path, str]:
    return place_of(point.path, point.kind_name, point.source.device if point.source else None)


def _profile(point: Point) -> Profile:
    return Profile(_place(point)[1], point.kind_name, unit=point.unit)


def without_idle_parts(partings: Collection[Parting], describe: Describe) -> list[Parting]:
    """Leave out the other parts of a device that ends up off. A brightness would light the lamp again."""
    off: set[Path] = set()
    for parting in partings:
        point = describe(parting.output)
        end = last_value(parting, point)
        if _profile(point).power(parting.value if end is None else end) is False:
            off.add(parting.output)
    devices = {_place(describe(output))[0] for output in off}
    return [
        parting for parting in partings if parting.output in off or _place(describe(parting.output))[0] not in devices
    ]


def fate_of(parting: Parting, state: PointState, point: Point) -> Fate | None:
    """Judge a parting by the present `state` of its output. Return None if there is nothing to do or to say.

    `point` describes the output as it is after the edit.
    """
    if parting.command not in (None, parting.output, state.point.command):
        return None  # it has lost its device, whose agent has ended the value
    if state.decision is not None and parting.way in (Way.RUNS, Way.PROTECTS):
        return _fate_of_hold(parting, state, point, state.decision)
    if not _is_in_force(parting, state):
        return None
    end = last_value(parting, point)
    if _is_overruled(parting, state):
        is_outdated = parting.is_current and not parting.is_paused
        return Fate(parting, Verdict.OVERRULED, end) if is_outdated else None
    if end is not None:
        return None if parting.is_paused else Fate(parting, Verdict.MOVES, end)
    return _staying(parting, state, point) if _is_own(parting, state) and not _is_manual(state) else None


def _fate_of_hold(parting: Parting, state: PointState, point: Point, decision: Decision) -> Fate | None:
    """Judge a safety hold, which is not a command. One that has been lifted lasts as its holder's manual change."""
    if decision.safety in parting.authors and parting.way is Way.RUNS:
        back = parting.end if decision.afterwards is None else decision.afterwards
        if back is None and parting.value is True:
            back = False
        if (end := last_value(parting._replace(end=back), point)) is not None:
            return Fate(parting, Verdict.MOVES, end)
    return _staying(parting, state, point) if (decision.safety or decision.by) in parting.authors else None


def _staying(parting: Parting, state: PointState, point: Point) -> Fate | None:
    """Name an output that stays. Skip it if it has switched back, or if its value will run out."""
    is_at_rest = parting.is_finished and not defies_fail_safe(point, parting.value)
    if parting.value is None or is_at_rest or not parting.is_named:
        return None
    is_pending = state.result is not None and state.result.outcome is Outcome.PENDING
    has_switched = state.reading is not None and state.reading.value is (not parting.value) and not is_pending
    runs_out = state.decision is not None and state.decision.rest not in (None, parting.value)
    if has_switched or (runs_out and parting.way is not Way.PROTECTS):
        return None
    return Fate(parting, Verdict.STAYS, parting.value)


def last_write(state: PointState) -> Reading | None:
    """Return the last command for a device, or else the value itself."""
    return state.reading if state.point.command in (None, state.point.path) else state.command


def _is_own(parting: Parting, state: PointState) -> bool:
    last = last_write(state)
    return last is not None and unmarked(last.author) in parting.authors and last.value == parting.value


def _is_manual(state: PointState) -> bool:
    return state.decision is not None and state.decision.is_manual(state.point.command)


def _is_in_force(parting: Parting, state: PointState) -> bool:
    """Return False if another program has taken the output. A device's agent judges what a person has done."""
    if not parting.is_current:
        return _is_own(parting, state) and not _is_manual(state)
    last = last_write(state)
    if last is None or parting.value is None or unmarked(last.author) in parting.authors:
        return True
    return not is_automatic(last.author) and (last.value == parting.value or state.result is not None)


def _is_overruled(parting: Parting, state: PointState) -> bool:
    """Return True if a person holds the device, or has given it another value than the entry's."""
    decision = state.decision
    if decision is None or not _is_manual(state):
        return False
    return decision.hold is not None or (parting.value is not None and decision.goal != parting.value)


def stays_text(name: str, value: Any) -> str:
    """Say that an output keeps a value."""
    if isinstance(value, bool):
        return f"{name} stays {'on' if value else 'off'}"
    return f"{name} stays at {shown(value)}"


def moves_text(name: str, value: Any) -> str:
    """Say that an output gets a value."""
    if isinstance(value, bool):
        return f"{name} goes {'on' if value else 'off'}"
    return f"{name} goes to {shown(value)}"
