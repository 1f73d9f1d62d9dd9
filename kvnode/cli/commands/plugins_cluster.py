"""``kv plugins --cluster``: which package runs each agent of the cluster, and which agents no machine has."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any, Final

from kvnode.cli.console import Console
from kvnode.cli.errors import Exit, complain
from kvnode.cli.output.table import print_rows
from kvnode.core.path import Path
from kvnode.data.system.entry_points import AGENTS, installed
from kvnode.model.sources import STATUS, is_device_status, state_of

_FACTS: Final = ("host", "package", "version")


async def show_cluster(console: Console) -> int:
    """Print a row for each instance of an agent, and for each configured agent without one."""
    async with console.client() as kv:
        kinds = await kv.children(Path(("agent",)))
        configured = [tuple(agent.path[1:]) for kind in kinds for agent in await kv.children(kind.path)]
        async with kv.tree(STATUS) as entries:
            reports = [
                (tuple(entry.path[len(STATUS) :])[:2], entry.value)
                async for entry in entries
                if not is_device_status(entry.path, entry.value)
            ]
    now = datetime.now(UTC)
    reported = {agent for agent, _ in reports}
    missing = [agent for agent in configured if agent not in reported]
    rows = [_row(agent, state_of(status, now), status) for agent, status in reports]
    rows += [_row(agent, "missing", None) for agent in missing]
    headings = [name.upper() for name in ("agent", "state", *_FACTS)]
    print_rows(console.output(), headings, (([str(v or "-") for v in r.values()], r) for r in rows))
    here = {entry.name for entry in installed(AGENTS)}
    for kind, name in missing:
        remedy = f"kv agent install {kind} {name}" if kind in here else "install its package with kv plugins add"
        complain(f"{kind}/{name} is configured, but no machine has run it: {remedy}")
    return Exit.NOT_FOUND if missing else Exit.OK


def _row(agent: tuple[str | int, ...], state: str, status: Any) -> dict[str, Any]:
    facts = status if isinstance(status, dict) else {}
    return {"agent": "/".join(map(str, agent)), "state": state} | {key: facts.get(key) for key in _FACTS}
