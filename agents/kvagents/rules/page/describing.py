"""The calls by which a page learns what rules mean, and why they have run."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Annotated, Any, Final, TypeVar

import anyio.to_thread
import msgspec

from kvagents.framework import Config, Failed
from kvagents.framework.tree.reads import entries_below
from kvagents.rules.page.wording.complaints import complaint
from kvagents.rules.page.wording.runs import Run, RunWording
from kvagents.rules.page.wording.sentences import Meaning, meanings
from kvagents.rules.parsing.catalogue import Catalogue, declarations
from kvagents.rules.parsing.rule import RULES
from kvnode.client import Client
from kvnode.client.house import house_zone
from kvnode.core.path import Path, PathError

MOST_ASKED: Final = 200
T = TypeVar("T")


async def describe(client: Client, arguments: dict[str, Any]) -> dict[str, Any]:
    """Return the sentences of the rules at `paths`, with the values that each reads and sets. Raises Failed."""
    try:
        paths = [Path.parse(text) for text in _listed(arguments, "paths", str)]
    except PathError as error:
        raise Failed("bad_request", str(error)) from None
    if not all(path.is_below(RULES) and len(path) > len(RULES) for path in paths):
        raise Failed("bad_request", "paths must be those of rules")
    entries = await entries_below(client, RULES)
    zone = await house_zone(client)
    tree = await declarations(client)
    return {"rules": await anyio.to_thread.run_sync(_described, paths, entries, tree, str(zone) if zone else None)}


def _described(
    paths: Sequence[Path], entries: Mapping[Path, Any], tree: Mapping[Path, Any], zone: str | None
) -> list[dict[str, Any]]:
    worded: dict[Path, Meaning] = {}
    for root in {Path(path[: len(RULES) + 1]) for path in paths}:
        config = Config(root, {path: entry for path, entry in entries.items() if path.is_below(root)}, tree)
        worded |= meanings(config, [path for path in paths if path.is_below(root)], zone)
    return [worded[path].row() for path in paths]


async def runs(client: Client, arguments: dict[str, Any]) -> dict[str, Any]:
    """Word `runs`, which are given as a trace or the logbook has them. Raises Failed."""
    asked = _listed(arguments, "runs", Run)
    return {"runs": await anyio.to_thread.run_sync(_worded_runs, asked, await declarations(client))}


def _worded_runs(asked: Sequence[Run], tree: Mapping[Path, Any]) -> list[dict[str, Any]]:
    catalogue = _catalogue_of(tree)
    return [RunWording(catalogue, run).row() for run in asked]


async def complaints(client: Client, arguments: dict[str, Any]) -> dict[str, Any]:
    """Word the `messages` of the errors of rules. Raises Failed."""
    messages = _listed(arguments, "messages", str)
    catalogue = _catalogue_of(await declarations(client))
    return {"complaints": [complaint(catalogue, message) for message in messages]}


def _catalogue_of(tree: Mapping[Path, Any]) -> Catalogue:
    return Catalogue(Config(RULES, {}, tree), RULES)


def _listed(arguments: Mapping[str, Any], key: str, sort: type[T]) -> list[T]:
    try:
        items = msgspec.convert(arguments.get(key), Annotated[list[Any], msgspec.Meta(max_length=MOST_ASKED)])
        return [msgspec.convert(item, sort) for item in items]
    except msgspec.ValidationError as error:
        raise Failed("bad_request", f"{key}: {error}") from None
