"""Undoes a batch, as ``kv undo`` does for one entry: from the node's history, and by compare-and-set.

There is one *step* for each entry that the batch has changed::

    {"path": "@.about.home.plug", "expect": ["attic~12ab:9"], "to": "attic~12ab:4"}

`expect` is the version that the batch has left, and `to` the one before. An entry that was new has no `to`. If the
node keeps no history of an entry, as of a helper's value, its step also carries the former `value`.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import msgspec

from kvagents.framework.tree.reads import reading_at
from kvnode.client import ABSENT, Client, Del, Put, Written
from kvnode.client.rows import dot_of
from kvnode.core.path import Path


class Step(msgspec.Struct, omit_defaults=True):
    """The way back for one entry."""

    path: str
    expect: list[str]
    to: str | None = None
    value: Any = msgspec.UNSET


async def write_undoably(
    kv: Client, writes: Sequence[Put | Del], ack: str = "disk"
) -> tuple[Sequence[Written], list[dict[str, Any]]]:
    """Write a batch, and also return the steps that undo it. Raises KvError."""
    steps = [await _step_back(kv, Path(write.path)) for write in writes]
    written = await kv.batch(writes, ack=ack)
    for step, write, done in zip(steps, writes, written, strict=True):
        step["expect"] = [str(done.dot)] if isinstance(write, Put) else []
    return written, steps


async def _step_back(kv: Client, path: Path) -> dict[str, Any]:
    reading = await reading_at(kv, path)
    if reading is None:
        return {"path": str(path)}
    step = {"path": str(path), "to": str(reading.dot)}
    has_history = (await kv.history(path, limit=1)).keeps is not None
    return step if has_history else step | {"value": reading.value}


async def restoring(kv: Client, step: Step) -> Put | Del:
    """Return the write for a step. Raises PathError, or KvError if its version is no longer in the history."""
    path = Path.parse(step.path)
    expect = frozenset(map(dot_of, step.expect)) or ABSENT
    if step.to is None:
        return Del(path, expect)
    if step.value is not msgspec.UNSET:
        return Put(path, step.value, expect)
    return Put(path, (await kv.history(path)).former(dot_of(step.to)).value, expect)
