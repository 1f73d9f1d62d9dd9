"""Clears the records of a trial when an apply starts or ends one."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from kvhouse.planning.tree import rows_below
from kvnode.cli.connecting.session import CommandSession
from kvnode.client import Del, Put
from kvnode.core.path import Path
from kvnode.model.trial import TRIAL, TRIED, HandOver


async def clearing_writes(link: CommandSession, changed: set[Path], kept: Mapping[Path, Any]) -> list[Put | Del]:
    """Return the writes that clear the hand-overs and results, if the `changed` entries start or end a trial."""
    if TRIAL not in changed:
        return []
    writes: list[Put | Del] = []
    for path, row in (await rows_below(link, TRIAL) | await rows_below(link, TRIED)).items():
        if path not in changed and path not in kept:
            hand_over = HandOver.from_value(row.value)
            record = hand_over and hand_over.ended()
            writes.append(Del(path) if record is None else Put(path, record.value()))
    return writes
