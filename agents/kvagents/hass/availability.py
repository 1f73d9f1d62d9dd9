"""Availability topics for Home Assistant, derived from the state of agents. Pure.

They restate the judge's verdict in Home Assistant's terms. ``kvnode/knx/house`` is ``online`` while the agent runs and
is not down as a whole. ``kvnode/troubled/knx/house`` lists the configuration entries that are down. Stale readings
expire on their own.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from datetime import datetime
from typing import Any, Final

from kvagents.framework.toolbox.topics import AVAILABILITY, levels, message_path, value_topic
from kvagents.hass.values import Value
from kvnode.core.path import Path
from kvnode.model.points import Points
from kvnode.model.sources import Source, agent_path

AGENTS: Final = AVAILABILITY
TROUBLED: Final = "troubled"
_ROOT: Final = "agent"
_ANY_MEMBER: Final = "{{ 'online' if value and value_json.reachable else 'offline' }}"


def availability(value: Value) -> dict[str, Any]:
    """Return the component keys that point to its availability topics."""
    if value.is_group:
        return {"avty": [{"t": f"${value_topic(value.path)}", "val_tpl": _ANY_MEMBER}], "avty_mode": "all"}
    source = value.origin
    if source is None:
        return {}
    topic = f"{AGENTS}/{levels(agent_path(source.agent))}"
    above = _above(source)
    if not above:
        return {"avty_t": topic}
    template = "{{ 'offline' if value_json | select('in', " + json.dumps(above) + ") | list else 'online' }}"
    troubled = {"t": f"{AGENTS}/{TROUBLED}/{levels(agent_path(source.agent))}", "val_tpl": template}
    return {"avty": [{"t": topic}, troubled], "avty_mode": "all"}


def availability_entries(agents: Iterable[str], points: Points, now: datetime) -> dict[Path, str]:
    """Return the desired payloads of the agents' topics."""
    entries = {}
    for agent in agents:
        status, parts = points.status(agent), agent_path(agent)
        down = [Path(path[1 + len(parts) :]) for path in (status.down or () if status else ())]
        is_up = status is not None and status.absence(agent, now) is None and Path() not in down
        entries[message_path(f"{AGENTS}/{levels(parts)}")] = "online" if is_up else "offline"
        troubled = sorted(str(path) for path in down if path)
        entries[message_path(f"{AGENTS}/{TROUBLED}/{levels(parts)}")] = json.dumps(troubled)
    return entries


def _above(source: Source) -> list[str]:
    """Return the entries whose errors affect a source, relative to the agent's own entry."""
    root = Path((_ROOT, *agent_path(source.agent)))
    if not source.config.is_below(root):
        return []
    return [str(Path(source.config[len(root) : size])) for size in range(len(root) + 1, len(source.config) + 1)]
