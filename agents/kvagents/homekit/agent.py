"""The agent kind ``homekit``. It follows the points of the house, and keeps its bridge's identity in the tree.

An identity is stored only once a phone has paired, so a host that has not caught up yet cannot overwrite one.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping
from contextlib import ExitStack
from ipaddress import IPv4Address
from typing import Any, ClassVar, Final

import anyio

from kvagents import framework
from kvagents.framework import (
    READS,
    AgentKind,
    Config,
    Inputs,
    Known,
    Link,
    Plan,
    Problem,
    Role,
    Tie,
    Use,
    WatchItem,
    Withheld,
)
from kvagents.homekit.bridge import IDENTITIES, Driver
from kvagents.homekit.selection import MOST, LeftOut, Spec, Thing, select
from kvnode.client import Change, Uptodate, parse_address
from kvnode.core.path import Path, Pattern
from kvnode.data.errors import Severity
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.model.groups import Group, Member, reading_of
from kvnode.model.household import Household
from kvnode.model.points import TYPES
from kvnode.model.quality import FRESH, Verdict
from kvnode.model.sources import STATUS
from kvnode.service.needs import ListeningPort, Need

PORT: Final = 27570
QUIET_S: Final = 0.5
LINGER_S: Final = 15.0
"""The wait for an accessory that has vanished, as in a rename. Phones forget its room and scenes once it is gone."""
SHORTEST_ROUND_S: Final = 0.1
LONGEST_ROUND_S: Final = 1.0


def _read_bridge(config: Config, path: Path) -> Spec:
    given = config.own(path)
    with framework.attribute_errors("listen"):
        listen = parse_address(given.get("listen", "0.0.0.0"), PORT)  # noqa: S104  # phones are on the network
        host = IPv4Address(listen.host)
    lists = {key: value if isinstance(value, list) else [value] for key, value in given.items()}
    patterns = tuple(framework.attribute_pattern("pattern", text) for text in lists.get("pattern", ["#"]))
    excluded = tuple(framework.attribute_pattern("exclude", text) for text in lists.get("exclude", []))
    doors = tuple(framework.attribute_path("doors", text) for text in lists.get("doors", []))
    return Spec(host, listen.port, patterns, excluded, doors)


class HomeKit(AgentKind[Spec]):
    """Each agent is one bridge, which its own entry configures."""

    kind: ClassVar[str] = "homekit"
    summary: ClassVar[str] = "the house in Apple's Home app, and for Siri"
    role = Role.RELAY
    tie = Tie.DIALLED
    may_read = ("@.sources.#", "@.about.#", "@.types.#")
    may_write = ("@.homekit.{name}",)
    schema: ClassVar[str] = "agent-homekit"

    def plan(self, config: Config) -> Plan[Spec]:
        """Plan one binding at the agent's own entry, which may be missing."""
        root = config.root
        own = config.value(root) if root in config else {}
        problems = [Problem(path, "this agent accepts no entries below its own") for path in config.below(root)]
        problems += framework.checker_for(self.schema).entry(root, own)
        return framework.read_bindings(Config(root, {root: own}), _read_bridge, problems)

    def bus(self, spec: Spec) -> Path:
        """The listening port."""
        return framework.network_bus("localhost", spec.port)

    def needs(self, spec: Spec) -> list[Need]:
        """The listening port."""
        return [ListeningPort("0.0.0.0", spec.port)]  # noqa: S104  # nothing listens

    def uses(self, path: Path, spec: Spec) -> Iterator[Use]:
        """The values that it shows."""
        yield from (Use(path, READS, pattern) for pattern in (*spec.patterns, *map(Pattern.below, spec.doors)))

    def in_trial(self, path: Path, spec: Spec) -> Withheld:
        """Announce no bridge."""
        return Withheld("it publishes the devices to Apple Home")

    async def run(self, path: Path, spec: Spec, link: Link) -> None:
        """Serve the phones. The bridge starts again whenever its identity is replaced or deleted."""
        with link.explaining(lambda _: "a person's command, from Apple Home or Siri"):
            while True:
                async with link.inputs({"identity": IDENTITIES / path[2:]}) as inputs:
                    await _Session(link, spec, inputs).run()


class _Session:
    """A bridge with one identity."""

    def __init__(self, link: Link, spec: Spec, inputs: Inputs) -> None:
        self._link: Final = link
        self._spec: Final = spec
        self._inputs: Final = inputs
        self._stored = inputs.now()["identity"].value
        self._driver: Final = Driver(link, spec, self._stored)
        self._points: Final = self._driver.points
        self._groups: dict[Path, Group] = {}
        self._select_at = anyio.current_time() + QUIET_S
        self._drop_at = math.inf
        self._knows_rules = False

    async def run(self) -> None:
        with ExitStack() as stack:
            for top in (SOURCES, ABOUT, TYPES):
                stack.callback(self._link.subscribe(top, self._hear, below=True))
            stack.callback(self._link.subscribe(STATUS / "rules", self._on_rules_status, below=True))
            stack.callback(self._driver.offer, ())
            while not self._choose(anyio.current_time()):  # noqa: ASYNC110  # it waits for a pause in the declarations
                await anyio.sleep(SHORTEST_ROUND_S)
            await self._inputs.loaded()
            async with self._driver.serving():
                self._link.up()
                while self._round(anyio.current_time()):
                    with anyio.move_on_after(LONGEST_ROUND_S):
                        await self._inputs.changed()
                    await anyio.sleep(SHORTEST_ROUND_S)

    def _hear(self, item: WatchItem) -> None:
        if isinstance(item, Change):
            self._points.take(item.path, item.value)
            self._select_at = min(self._select_at, anyio.current_time() + QUIET_S)

    def _on_rules_status(self, item: WatchItem) -> None:
        """Choose anew at once if the effects of the rules have changed, since a scene may now open a door."""
        self._knows_rules |= isinstance(item, Uptodate)
        if not isinstance(item, Change):
            return
        household = Household(self._points)
        before = [*household.effects(), *household.published_openings()]
        self._points.take(item.path, item.value)
        if self._knows_rules and before != [*household.effects(), *household.published_openings()]:
            self._select_at = anyio.current_time()
            self._inputs.wake()

    def _round(self, now: float) -> bool:
        """Bring the accessories and the stored identity up to date. Return False if another identity replaces it."""
        self._choose(now)
        known, own = self._inputs.now(), self._driver.identity()
        known |= {str(path): _combined(group, known) for path, group in self._groups.items()}
        for tile in self._driver.tiles.values():
            for panel in tile.panels:
                panel.refresh(known, now)
        before, self._stored = self._stored, known["identity"].value
        if _id_of(self._stored) != _id_of(before) and (own is None or _id_of(self._stored) != own["id"]):
            return False
        self._driver.save()
        self._link.facts(accessories=len(self._driver.tiles), paired=own is not None)
        return True

    def _choose(self, now: float) -> bool:
        """Offer the accessories anew if that is due, and return True if so."""
        if now < min(self._select_at, self._drop_at) or not self._knows_rules:
            return False
        self._select_at = math.inf
        self._drop_at = min(self._drop_at, now + LINGER_S)
        things, left_out = select(self._points, self._spec, self._driver.aids)
        offered = {function.number for tile in self._driver.tiles.values() for function in tile.thing.functions}
        is_unsafe = any(function.number in offered for function in left_out)
        may_return = self._driver.aids - {thing.aid for thing in things} - {function.number for function in left_out}
        if now < self._drop_at and may_return and not is_unsafe:
            return False
        self._drop_at = math.inf
        shown = [point.path for thing in things[:MOST] for point in thing.points]
        self._groups = {path: group for path in shown if (group := self._points.group(path)) and group.points}
        members = [member for group in self._groups.values() for member in group.paths]
        for path in (*shown, *members):
            self._inputs.add(str(path), path)
        self._driver.offer(things[:MOST])
        self._report_left_out(left_out)
        self._report(things)
        return True

    def _report_left_out(self, left_out: list[LeftOut]) -> None:
        """List all that ``doors`` lacks. Warn of scenes and groups, whose absence nothing else would explain."""
        link = self._link
        link.facts(not_in_doors=list(dict.fromkeys(str(function.path) for function in left_out)) or None)
        self._driver.left_out = [str(function) for function in left_out]
        indirect = [function for function in left_out if function.opening is not None]
        if not indirect:
            link.works(link.path / "not_in_doors")
            return
        more = f", and {len(indirect) - 1} more may open an entrance too" if len(indirect) > 1 else ""
        advice = f"to show it, add {indirect[0].path} to doors; to keep it out, add it to exclude"
        message = f"{indirect[0]}, so Apple Home does not get it{more}: {advice}"
        link.failed(link.path / "not_in_doors", "not_in_doors", message, Severity.WARNING)

    def _report(self, things: list[Thing]) -> None:
        link = self._link
        paths = {path for thing in things for path in thing.paths}
        if extra := things[MOST:]:
            fact = f"HomeKit takes {MOST} accessories from a bridge; {len(extra)} are left out, such as {extra[0].path}"
            link.failed(link.path / "pattern", "too_many", f"{fact}: narrow the pattern, or add a second bridge")
        else:
            link.works(link.path / "pattern")
        if unknown := [str(door) for door in self._spec.doors if door not in paths]:
            link.lacks(link.path / "doors", "config", f"doors: HomeKit has nothing to show for {', '.join(unknown)}")
        else:
            link.works(link.path / "doors")


def _combined(group: Group, known: Mapping[str, Known]) -> Known:
    """Return the state of a group, given those of its members."""
    members = {}
    for path in group.paths:
        state = known[str(path)]
        members[path] = Member(state.value, FRESH if state.is_fresh else Verdict(state.freshness, state.reason))
    value, verdict = reading_of(group, members)
    return Known(value, None, verdict.quality)


def _id_of(identity: Any) -> Any:
    return identity.get("id") if isinstance(identity, dict) else None
