"""Pulse counters: a total that continues from its value in the tree, and the rate derived from it."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any, Final
from weakref import WeakKeyDictionary

import anyio

from kvagents.framework.driving.drive import drive
from kvagents.framework.errors import Failed, shown
from kvagents.framework.link import Link
from kvagents.framework.planning.attributes import Input, Output, read_meaning, read_output, read_path, read_rules
from kvagents.framework.planning.config import Config
from kvagents.framework.planning.convert import AttributeProblem, ConversionError, Converter
from kvagents.framework.planning.deadband import Filter, is_number
from kvagents.framework.readings.feed import Feed
from kvagents.framework.toolbox.pulses import Rate
from kvagents.framework.tree.kv import WatchItem
from kvnode.client import Change, Uptodate
from kvnode.core.path import Path

SAMPLES: Final = (1, 7, 1234, 987_654_321)
MAX_COUNT: Final = 2**53


@dataclass(frozen=True, slots=True)
class Counting:
    """Where a counter's total and rate go, and where commands that set the total come from."""

    total: Input
    rate: Input | None
    preset: Output | None
    interval_s: float
    idle_s: float


def read_rate(config: Config, path: Path) -> Input | None:
    """Parse the input for a counter's rate, in pulses per second times ``rate_scale``."""
    dest = read_path(config, path, "rate")
    if dest is None:
        return None
    attributes = config.inherited(path)
    converter = Converter(scale=float(attributes.get("rate_scale", 1.0)), digits=attributes.get("rate_digits", 3))
    kind, unit = read_meaning({"kind": attributes["rate_kind"]} if "rate_kind" in attributes else {})
    return Input(path, dest, converter, Filter(), None, kind, unit)


def read_preset(config: Config, path: Path) -> Output | None:
    """Parse the output that sets a counter. It inherits no rule of the outputs beside it that would set it unasked."""
    preset = read_output(config, path, takes_text=False)
    attributes = config.inherited(path, ("fail_safe", "restore", "repeat", "renew_within"))
    return preset and replace(preset, rules=read_rules(attributes, takes_text=False))


def check_reversible(converter: Converter) -> None:
    """Raise :class:`AttributeProblem` unless the number of pulses can be recovered from the value in the tree."""
    if converter.expr is not None and converter.inverse is None:
        raise AttributeProblem("inverse", "a counter continues from its value in the tree: give the inverse of expr")
    try:
        counts = [converter.to_device(converter.to_tree(sample)) for sample in SAMPLES]
    except ConversionError as error:
        key = "table" if converter.pairs else "expr"
        raise AttributeProblem(key, f"a counter continues from its value in the tree: {error}") from None
    if tuple(round(count) for count in counts if _is_count(count)) != SAMPLES:
        raise AttributeProblem("digits", "a counter continues from its value in the tree: do not round pulses away")


@dataclass(slots=True)
class Total:
    """A number of pulses, and the fencing token under which they were counted."""

    pulses: int = 0
    token: int | None = None
    was_set: bool = False
    """Once a command has set it, a higher total in the tree is an outdated one."""


class Totals:
    """Totals that outlive their bindings, so a binding can restart while the tree is behind or unreachable."""

    def __init__(self) -> None:
        self._agents: Final = WeakKeyDictionary[object, dict[Path, Total]]()

    def of(self, link: Link, dest: Path) -> Total:
        """The total that this agent writes to `dest`."""
        return self._agents.setdefault(link.kv, {}).setdefault(dest, Total())


class Counter:
    """Writes the total and the rate of the pulses passed to :meth:`add`."""

    def __init__(self, link: Link, spec: Counting, totals: Totals) -> None:
        self._link: Final = link
        self._spec: Final = spec
        self._total: Final = totals.of(link, spec.total.dest)
        self._feed: Final = Feed(link, spec.total, durable=True)
        self._rate: Final = Rate(spec.idle_s)
        self._clock_offset = 0.0
        self._began, self._base = link.wall(), 0
        """When the counting began, and from which total."""

    def add(self, pulses: int, time_s: float) -> None:
        """Count pulses; the last of them came at `time_s` on the device's clock."""
        if pulses:
            self._total.pulses += pulses
            self._rate.pulse(time_s, pulses)
            self._clock_offset = time_s - anyio.current_time()

    async def run(self, count: Callable[[], Awaitable[None]]) -> None:
        """Load the total, then run `count`, which calls :meth:`add` until cancelled. The final total is written too."""
        total, spec = self._total, self._spec
        if total.token != self._link.token:  # another instance may have counted in the meantime
            stored = await stored_count(self._link, spec.total)
            total.pulses = stored if total.token is None else max(stored, total.pulses)
            total.token = self._link.token
        self._began, self._base = self._link.wall(), total.pulses
        unsubscribe = self._link.subscribe(spec.total.dest, self._catch_up)
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(self._publish)
            if spec.preset is not None:
                tasks.start_soon(drive, self._link, spec.preset, self._set)
            try:
                await count()
            finally:
                unsubscribe()
                self._feed.tell(total.pulses)
                if await self._link.is_at_its_end():
                    self._link.leave(spec.total.dest, spec.total.converter.to_tree(total.pulses))

    def _catch_up(self, item: WatchItem) -> None:
        """Continue from a higher total that arrives late, as on a host that was restored from a backup."""
        total = self._total
        if total.was_set or not isinstance(item, Change):
            return
        before = total.pulses
        for written, count in counts_in(item, self._spec.total):
            is_foreign = item.conflict or count > total.pulses  # whatever the clock says, it is not our own echo
            if is_foreign and count > self._base and count != before and written < self._began:
                total.pulses, self._base = total.pulses + count - self._base, count  # ours came on top of it
            total.pulses = max(total.pulses, count)
        if total.pulses != before:
            self._feed.tell(total.pulses)

    async def _publish(self) -> None:
        feed = None if self._spec.rate is None else Feed(self._link, self._spec.rate)
        while True:
            self._feed.tell(self._total.pulses)
            rate = self._rate.take(anyio.current_time() + self._clock_offset)
            if feed is not None and rate is not None:
                feed.tell(rate)
            await anyio.sleep(self._spec.interval_s)

    async def _set(self, value: Any) -> Any:
        if not _is_count(value) or value < 0:
            raise Failed("value", f"a counter takes a non-negative number, not {shown(value)}")
        self._total.pulses, self._total.was_set = round(value), True
        self._feed.tell(self._total.pulses)
        return value


async def stored_count(link: Link, total: Input) -> int:
    """The number of pulses that the value in the tree stands for. Waits for a node."""
    dest, value = total.dest, None
    async with link.follow(dest) as items:
        async for item in items:
            if isinstance(item, Uptodate):
                break
            if isinstance(item, Change) and item.path == dest:
                value = None if item.deleted else item.value
    if value is None:
        return 0
    count: float = total.converter.to_device(value)
    if not _is_count(count):
        raise Failed("value", f"{dest} holds {shown(value)}, which is not a count: delete it to start at 0")
    return round(count)


def counts_in(item: Change, total: Input) -> Iterator[tuple[datetime, int]]:
    """Yield the time and the number of pulses of each version of a total, including those that lost a conflict."""
    for version in item.siblings:
        with suppress(ConversionError):
            if is_number(version.value) and _is_count(count := total.converter.to_device(version.value)):
                yield version.time, round(count)


def _is_count(value: Any) -> bool:
    return is_number(value) and abs(value) <= MAX_COUNT
