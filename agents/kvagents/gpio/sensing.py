"""Runs inputs: levels, counters and buttons."""

from __future__ import annotations

import math
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

import anyio

from kvagents.framework import Failed, Feed, Link, Report
from kvagents.framework.toolbox.counter import Counter, Counting, Totals
from kvagents.gpio.button import Presses
from kvagents.gpio.chip import Edge, GpioLine
from kvagents.gpio.config import Pin
from kvnode.client import KvError

LAST_EDGES_S: Final = 0.05
"""How long to wait for buffered edges when a counter stops."""


async def read(line: GpioLine, pin: Pin, link: Link, look_s: float) -> None:
    """Report the level, now and on every change.

    A quiet line is read every `look_s`, because an expander can lose an interrupt, or stop answering.
    """
    assert pin.input is not None
    feed = Feed(link, pin.input)
    level = await line.get()
    feed.tell(level)
    while True:
        with anyio.move_on_after(look_s) as quiet:
            for edge in await line.edges():
                level = edge.is_active
                feed.tell(level, report=Report.CHANGE)
        if quiet.cancelled_caught and await line.get() != level:
            level = not level
            feed.tell(level)


async def _next_edges(line: GpioLine, look_s: float) -> Sequence[Edge]:
    """Wait for edges. A quiet line is read every `look_s`, which raises OSError if its expander has fallen silent."""
    while True:
        with anyio.move_on_after(look_s):
            return await line.edges()
        await line.get()


async def press(line: GpioLine, pin: Pin, link: Link, look_s: float) -> None:
    """Report button gestures. They are events: without a node they are lost, not acted on hours later."""
    assert pin.input is not None
    presses = Presses(pin.times.long, pin.times.gap)
    ahead = 0.0  # offset of the chip's clock from ours
    while True:
        found: list[str] = []
        wait_s = presses.deadline() - anyio.current_time() - ahead
        with anyio.move_on_after(wait_s if math.isfinite(wait_s) else None) as waiting:
            for edge in await _next_edges(line, look_s):
                ahead = edge.time_s - anyio.current_time()
                found += presses.edge(edge.is_active, edge.time_s)
        if waiting.cancelled_caught:
            found += presses.at(anyio.current_time() + ahead)
        for what in found:
            await _report_gesture(pin, link, what)


async def _report_gesture(pin: Pin, link: Link, what: str) -> None:
    """Write the value even if it is unchanged, and send it as an event."""
    given = pin.input
    assert given is not None
    try:
        if given.converter.pairs and what not in dict(given.converter.pairs):
            return  # gestures missing from the table are ignored
        value = given.converter.to_tree(what)
        if await link.put(given.dest, value):
            with suppress(KvError):  # the value is in the tree even if the event is lost
                await link.kv.send(given.dest, value)
    except Failed as error:
        link.failed(pin.path, error.code, error.message, error.severity)
    else:
        link.works(pin.path)


async def count(line: GpioLine, pin: Pin, link: Link, totals: Totals, look_s: float) -> None:
    """Count edges by their sequence numbers, which include those that the kernel had to drop."""
    assert pin.input is not None
    counter = Counter(link, Counting(pin.input, pin.rate, pin.output, pin.times.interval, pin.times.idle), totals)
    seen = 0

    async def take_edges() -> None:
        nonlocal seen
        while True:
            for edge in await _next_edges(line, look_s):
                counter.add(edge.number - seen, edge.time_s)
                seen = edge.number

    async def take_and_drain() -> None:
        try:
            await take_edges()
        finally:
            with anyio.move_on_after(LAST_EDGES_S, shield=True), suppress(OSError):
                await take_edges()

    await counter.run(take_and_drain)
