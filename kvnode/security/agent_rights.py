"""The grant rules that every agent needs for its own entries. Pure."""

from __future__ import annotations

from typing import Any

from kvnode.core.path import Path, Pattern

_EACH = (
    ("agent",),
    ("@", "status", "agent"),
    ("@", "errors"),
    ("@", "acknowledged"),
    ("@", "claims"),
    ("@", "commands"),
)

_FRESHNESS = ("@.status.agent.#", "@.errors.#")
"""A value is fresh while the agent behind it runs and reports no error."""
_READS = {
    **dict.fromkeys(("akumuli", "battery", "ems", "heat", "pid", "rules", "series"), _FRESHNESS),
    "hass": (*_FRESHNESS, "@.sources.#", "@.about.#", "@.types.#"),
    "inv": ("inv.#",),
    "notify": (*_FRESHNESS, "@.acknowledged.#"),
    "schedule": (*_FRESHNESS, "agent.ems.#"),
}
_WRITES = {
    "hass": ("mqtt.homeassistant.#", "mqtt.kvnode.#"),
    "heat": ("@.heat.{name}.#",),
    "inv": ("inv.seen.#",),
    "job": ("@.jobs.{name}.#",),
    "mqtt": ("@.mqtt.bridges.#", "@.mqtt.discovered.{name}.#"),
    "notify": ("@.notify.{name}.#",),
    "rules": ("@.rules.{name}.#",),
    "satellite": ("@.console.satellite.{name}.#",),
}
"""Additional entries that each kind writes and reads. ``{name}`` stands for the agent's name."""


def agent_rules(kind: str, name: str) -> list[list[Any]]:
    """Return the rules that give the agent `kind`/`name` access to its configuration, status, errors and claims."""

    def below(*elements: str) -> str:
        return f"{Pattern.exact(Path(elements)).text}.#"

    own = [below(*place, kind, name) for place in _EACH]
    own += [below("@", "volatile", kind, name), below("@", "buses")]
    own += [pattern.format(name=Pattern.exact(Path((name,))).text) for pattern in _WRITES.get(kind, ())]
    return [[[*own, *_READS.get(kind, ()), below("@", "nodes")], [], "read"], [own, [], "write"]]
