"""Helpers for commands that list an agent kind's bindings, or take one by name: ``kv job run backup``."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

import asyncclick as click

from kvagents.framework.errors import shown
from kvnode.client import Client
from kvnode.core.path import Path
from kvnode.data.errors import ERRORS, ErrorRecord


async def maps_below(kv: Client, top: Path) -> dict[Path, dict[str, Any]]:
    """The entries below `top` that are maps, by their paths relative to it."""
    async with kv.tree(top) as rows:
        found = {Path(row.path[len(top) :]): row.value async for row in rows}
    return {path: value for path, value in found.items() if path and isinstance(value, dict)}


async def open_errors(kv: Client, kind: str) -> dict[Path, str]:
    """The messages of a kind's open errors, by their paths below ``@.errors.KIND``."""
    records = {path: ErrorRecord.from_value(value) for path, value in (await maps_below(kv, ERRORS / (kind,))).items()}
    return {path: record.message for path, record in records.items() if record is not None and record.is_open}


def nearest(found: Mapping[Path, Any], path: Path) -> Any:
    """The item for `path`, or else for the closest path above it; None if there is none."""
    return next((found[above] for end in range(len(path), 0, -1) if (above := Path(path[:end])) in found), None)


def find_named(names: Collection[Path], text: str, what: str) -> Path:
    """The name that `text` stands for, with or without the agent's name in front. Raises UsageError."""
    found = [one for one in names if str(one) == text] or [one for one in names if str(Path(one[1:])) == text]
    if not found:
        known = ", ".join(map(str, list(names)[:20])) or "none yet"
        raise click.UsageError(f"there is no {what} {shown(text)}; there are: {known}")
    if len(found) > 1:
        raise click.UsageError(f"several {what}s are called {text}: {', '.join(map(str, found))}")
    return found[0]
