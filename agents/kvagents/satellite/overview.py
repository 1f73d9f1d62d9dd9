"""Reads boards and channels from the tree, for ``kv satellite list`` and ``show``."""

from __future__ import annotations

from contextlib import suppress
from datetime import UTC, datetime
from typing import Any

from kvagents.framework import AttributeProblem, Config, read_path, values_below
from kvagents.framework.cli.named_entries import maps_below, open_errors
from kvagents.satellite.places import ENTRIES, STATUSES, status_of
from kvnode.client import Client, KvError
from kvnode.core.path import Path
from kvnode.model.sources import state_of
from kvnode.service.installation import how_to_run


async def read_boards(kv: Client) -> dict[Path, dict[str, Any]]:
    """Port, status and open errors of each configured board, by name."""
    statuses, errors = await maps_below(kv, STATUSES), await open_errors(kv, "satellite")
    boards = {}
    for name, entry in (await maps_below(kv, ENTRIES)).items():
        if not name or "port" not in entry:
            continue
        status = {"state": "offline", **statuses.get(Path(status_of(name)[len(STATUSES) :]), {})}
        own = [text for path, text in errors.items() if path.is_below(name) or name.is_below(path)]
        if entry["port"] == "tcp" and (listen := errors.get(Path((name[0], "@listen")))):
            own.append(listen)
        if state_of(statuses.get(Path(name[:1])), datetime.now(UTC)) != "running":
            status["state"] = "offline"
            own = [f"the agent is not running; start it: {how_to_run('satellite', name[0])}"]
        boards[name] = {"name": str(name), "port": entry["port"], **status, "errors": list(dict.fromkeys(own))}
    return boards


async def read_channels(kv: Client, name: Path) -> list[dict[str, Any]]:
    """The channels of a board, with the values that the user may read."""
    root, top = ENTRIES / name[:1], ENTRIES / name
    config = Config(root, await values_below(kv, root))
    rows = []
    for path in config:
        given = config.inherited(path)
        if config.above(path, "port") == top and "pin" in given and not config.has_below(path):
            row = {"name": str(Path(path[len(top) :])), "driver": given.get("driver"), "pin": given["pin"]}
            row |= {"dest": None, "value": None}
            with suppress(AttributeProblem, KvError, TypeError):
                if (dest := read_path(config, path, "dest")) is not None:
                    row["dest"] = str(dest)
                    row["value"] = (await kv.get(dest)).value
            rows.append(row)
    return rows
