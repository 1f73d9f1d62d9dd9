"""An edit of a house, and its consequences. :mod:`.consequences` works them out, which loads all agents."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final, NamedTuple, Self

from kvagents.framework.toolbox.letting_go import read_fates
from kvagents.framework.toolbox.partings import Parting, Verdict, moves_text, stays_text
from kvagents.framework.tree.reads import entries_below
from kvnode.client import Client, Del, Put, Refused
from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.model.holds import Decision, rest_after
from kvnode.model.sources import Quality
from kvnode.model.trial import TRIAL
from kvnode.model.wording import listed

if TYPE_CHECKING:
    from kvnode.client.points import PointState
    from kvnode.model.point import Point

STATES: Final = Path(("@", "rules"))
_RULES: Final = Path(("agent", "rules"))
_LAST_GOOD: Final = Path(("@", "heat"))
_USERS: Final = (Path(("agent",)), Path(("web", "board")))
_ANNOUNCEMENTS: Final = (Path(("mqtt", "homeassistant")), Path(("mqtt", "tasmota", "discovery")))
_AT_WORK: Final = ("active", "footprint", "endings", "deferred", "schedule")
_SORTS: Final = {("agent", "rules"): "rule", ("web", "board"): "dashboard", ABOUT: "group"}


class Edit(NamedTuple):
    """Entries that are written and deleted together."""

    written: Mapping[Path, Any]
    deleted: Collection[Path] = ()

    @classmethod
    def of(cls, writes: Iterable[Put | Del]) -> Self:
        """Describe a batch."""
        by_path = {Path(write.path): write for write in writes}
        written = {path: write.value for path, write in by_path.items() if isinstance(write, Put)}
        return cls(written, by_path.keys() - written.keys())

    @property
    def paths(self) -> set[Path]:
        """The paths that it changes."""
        return {*self.written, *self.deleted}

    @property
    def may_affect_others(self) -> bool:
        """False if it only writes values, rules and dashboards."""
        providers = (path for path in self.written if path[:1] == ("agent",) or path.is_below(ABOUT))
        return bool(self.deleted) or any(path[:2] != ("agent", "rules") for path in providers)


class Unread(NamedTuple):
    """Stands for the value of an output that loses its driver, until :func:`still_affected` has read it."""

    is_level: bool
    """True if any number but 0 matters, and not only "on"."""
    has_fail_safe: bool


class Unowned(NamedTuple):
    """An output that loses its owner, with the value that it is left at."""

    path: Path
    name: str
    value: Any

    def row(self) -> dict[str, Any]:
        """Return it as JSON."""
        return self._asdict() | {"path": str(self.path)}


class Unjudged(NamedTuple):
    """A parting from the output `name`, until :func:`still_affected` has read that. `point` is as the edit declares."""

    parting: Parting
    name: str
    point: Point


class Affected(NamedTuple):
    """An entry that will act on other things than before. All names are those that people know."""

    entry: Path
    name: str
    loses: list[str]
    gains: list[str]
    stops: bool = False
    """True if it will not run at all."""
    leaves: tuple[Unowned, ...] = ()
    unbinds: bool = False
    """True if it is a driver's entry, and what it `leaves` is the device that it has had so far."""
    forgets: str = ""
    """The state that a controller's entry loses with its name."""
    sets: tuple[Unowned, ...] = ()
    """The outputs that get a last value, unlike those that it `leaves` as they are."""
    partings: tuple[Unjudged, ...] = ()
    pauses: bool = False
    """True if it `leaves` its outputs only for a pause."""

    @property
    def sort(self) -> str:
        """The word for such an entry."""
        return _SORTS.get(Path(self.entry[:2]), "entry")

    def row(self) -> dict[str, Any]:
        """Return it as JSON."""
        row = self._asdict() | {"entry": str(self.entry), "sort": self.sort}
        del row["unbinds"], row["partings"], row["pauses"]
        if not self.forgets:
            del row["forgets"]
        for key, outputs in (("leaves", self.leaves), ("sets", self.sets)):
            del row[key]
            if outputs:
                row[key] = [output.row() for output in outputs]
        return row

    @property
    def is_changed(self) -> bool:
        """False if the edit does nothing to it."""
        return any((self.loses, self.gains, self.stops, self.leaves, self.forgets, self.sets, self.partings))

    def __str__(self) -> str:
        changes = ["stop"] if self.stops else []
        if self.loses:
            changes.append(f"lose {listed(self.loses)}")
        if self.gains:
            changes.append(f"also use {listed(self.gains)}")
        outputs = [moves_text(str(path), value) for path, _, value in self.sets]
        outputs += [stays_text(str(path), value) for path, _, value in self.leaves]
        if outputs:
            changes.append(self._leaving(", ".join(outputs)))
        if self.forgets:
            changes.append(f"start afresh under its new name, and forget {self.forgets}")
        return f"{self.entry}: the {self.sort} “{self.name}” will {', and '.join(changes)}"

    def _leaving(self, staying: str) -> str:
        if self.unbinds:
            return f"let go of its present device, so {staying} at the old address"
        return f"not finish until the pause is over, so {staying}" if self.pauses else f"not finish, so {staying}"


class Consequences(NamedTuple):
    """The entries that an edit affects, and the rules that must be written with it in order to follow it."""

    affected: list[Affected]
    following: dict[Path, Any]


async def read_surroundings(kv: Client, edit: Edit | None = None) -> dict[Path, Any]:
    """Read what decides who uses what, as far as the user may. It is empty if nothing is at stake. Raises KvError."""
    if edit is not None and not edit.may_affect_others and not await _may_abandon(kv, edit):
        return {}
    entries = await _visible_below(kv, _USERS)
    if not entries:
        return {}
    entries |= await _visible_below(kv, (ABOUT, SOURCES))
    if edit is not None:
        entries |= await _visible_below(kv, (STATES, _LAST_GOOD, TRIAL))
    if edit is not None and any(path[:2] == ("agent", "mqtt") for path in edit.written):
        entries |= await _visible_below(kv, _ANNOUNCEMENTS)
    return entries


async def _may_abandon(kv: Client, edit: Edit) -> bool:
    """Return True if an edit concerns a trial, a timer, or a rule that answers for an output."""
    if any(path.is_below(TRIAL) for path in edit.written):
        return True
    tops = [STATES / path[len(_RULES) :] for path in edit.written if path.is_below(_RULES)]
    states = (await _visible_below(kv, tops)).values()
    return any(isinstance(state, dict) and any(map(state.get, _AT_WORK)) for state in states)


async def still_affected(kv: Client, affected: Iterable[Affected]) -> list[Affected]:
    """Read the outputs that lose their owners, and keep those that will move or stay without one."""
    checked = []
    for user in affected:
        leaves = [await _as_it_stays(kv, output) for output in user.leaves]
        checked.append(await _judged(kv, user._replace(leaves=tuple(filter(None, leaves)))))
    return [user for user in checked if user.is_changed]


async def _judged(kv: Client, user: Affected) -> Affected:
    """Replace the partings of an entry by their results, as far as the user may read them."""
    outputs = {unjudged.parting.output: unjudged for unjudged in user.partings}
    partings = [unjudged.parting for unjudged in user.partings]
    leaves = list(user.leaves)
    sets = []
    with suppress(Refused):
        for (parting, verdict, value), state in await read_fates(kv, partings, lambda path: outputs[path].point):
            output = Unowned(parting.output, outputs[parting.output].name, value)
            if verdict is Verdict.STAYS:
                leaves.append(output)
            elif verdict is Verdict.MOVES and (state.reading is None or state.reading.value != value):
                sets.append(output)
    return user._replace(leaves=tuple(leaves), sets=tuple(sets), partings=())


async def _as_it_stays(kv: Client, output: Unowned) -> Unowned | None:
    """Return an output that loses its driver with the value that it keeps, or None if that needs no warning."""
    with suppress(Refused):
        state = await kv.point(output.path)
        value = None if state.reading is None else state.reading.value
        is_level = output.value.is_level and isinstance(value, (int, float))
        is_on = value is True or (is_level and value)
        if is_on and not _is_ended(state, output.value):
            return output._replace(value=value)
    return None


def _is_ended(state: PointState, output: Unread) -> bool:
    """Return True if the driver gives a device another value before it lets go."""
    decision = state.decision or Decision()
    command = state.command
    if state.verdict.quality is Quality.LOST or state.reading is None:
        return False
    if decision.safety is not None:
        return state.reading.value is True and not decision.stays
    if output.has_fail_safe or decision.rest is not None:
        return True
    if command is None or decision.is_manual(command.path):
        return False
    return rest_after(command.author, command.path, command.value, state.point.kind_name) not in (None, command.value)


async def _visible_below(kv: Client, tops: Iterable[Path]) -> dict[Path, Any]:
    entries: dict[Path, Any] = {}
    for top in tops:
        with suppress(Refused):
            entries |= await entries_below(kv, top)
    return entries
