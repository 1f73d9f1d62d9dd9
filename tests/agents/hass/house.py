"""Values as agents write them, for tests of what Home Assistant is to show."""

from __future__ import annotations

from typing import Any

from kvagents.hass.devices import HassDevice, devices_of
from kvagents.hass.values import read_values
from kvnode.core.path import Path, Pattern
from kvnode.model.about import About
from kvnode.model.sources import Source

P = Path.parse


def source(kind: str | None, set: str | None = None, *, agent: str = "knx/house", stale_after: float | None = None):
    """What an agent says of a value that it writes, configured at ``agent.knx.house.x``."""
    config = P("agent") / agent.split("/") / "x"
    return Source(agent, config, stale_after, kind=kind, set=None if set is None else P(set))


def show(
    sources: dict[str, Source], abouts: dict[str, Any] | None = None, pattern: str = "#", **options: bool
) -> list[HassDevice]:
    """The devices for these, by the text of their paths."""
    said = {P(path): About.from_value(value) for path, value in (abouts or {}).items()}
    values, _ = read_values({P(path): found for path, found in sources.items()}, said, [Pattern(pattern)])
    return [*devices_of(values, said, **options)[0]]


def entities(devices: list[HassDevice]) -> dict[str, dict[str, Any]]:
    """The configurations of all entities, by the text of the path of their values. Of several, the first counts."""
    configs: dict[str, dict[str, Any]] = {}
    for device in devices:
        for entity in device.entities:
            configs.setdefault(str(entity.value.path), entity.config)
    return configs
