"""Names the entities that a board lists, and describes it as the attribute ``announced``. Pure."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple

import aioesphomeapi as api

from kvagents.esphome.actions import ACTION, part_of
from kvagents.esphome.parts import PLATFORMS, EntityPart
from kvagents.framework import read_meaning
from kvagents.framework.toolbox.adoption import element_of, expiry_of_sleeper, free_path, without_device
from kvagents.framework.toolbox.moved_in import STATE, Awaited
from kvnode.core.path import ROOT
from kvnode.model.device_classes import spelled

JITTER: Final = 0.25
"""Times between wake-ups count as equal if they differ by at most this fraction."""
_WITH_CLASS: Final = ("cover", "switch", "button", "binary_sensor")
"""The platforms whose device class says more than the kind of their values."""
_PLATFORM_OF: Final = {info: platform for platform, info in api.COMPONENT_TYPE_TO_INFO.items()}


class Listed(NamedTuple):
    """A part of an entity in the running firmware."""

    platform: str
    info: api.EntityInfo
    part: EntityPart

    @property
    def key(self) -> tuple[type | None, int, int]:
        """Identifies its states. An entity's key alone is only a hash of its name, and may change with the firmware."""
        return None if self.platform == ACTION else PLATFORMS[self.platform][0], self.info.device_id, self.info.key

    def read(self, state: Any) -> Any:
        """Return the part's value, None if the board has none, or ``UNCHANGED``."""
        return None if self.part.read is None or getattr(state, "missing_state", False) else self.part.read(state)

    def announced(self) -> dict[str, Any]:
        """Return the attributes of its point, and the other facts that its declaration needs."""
        part, info = self.part, self.info
        found = {"platform": self.platform, "kind": part.kind, "min": part.min, "max": part.max}
        found["unit"] = read_meaning({"kind": part.kind, "unit": part.unit})[1]
        found["device_class"] = getattr(info, "device_class", "") if self.platform in _WITH_CLASS else None
        if info.entity_category or info.disabled_by_default:
            found["category"] = "setting" if part.write else "diagnostic"
        if self.platform == "switch" and info.icon.startswith(
            "mdi:restart"
        ):  # the stock switches that reboot the board
            found["pulse"] = True
        flows: dict[str, Any] = {"src": part.write is not None, "action": part.read is None}
        flows["options"] = list(part.options)
        if part.may_be_target:
            flows["stale_after"] = None
        return {key: value for key, value in found.items() if value not in (None, "")} | flows


def describe(
    device: api.DeviceInfo,
    infos: Sequence[api.EntityInfo],
    before: Mapping[str, Any],
    services: Sequence[api.UserService] = (),
) -> tuple[dict[str, Any], dict[str, Listed]]:
    """Return a board's description, and its parts by names such as ``lamp.colour``.

    An entity keeps the name that it had `before`, so a namesake in new firmware never gets its commands.
    """
    title, sub_devices = device.friendly_name or device.name, {sub.device_id: sub.name for sub in device.devices}
    names, parts, left_out = dict(before.get("names", {})), {}, []
    for info in infos:
        platform, sub_device = _PLATFORM_OF.get(type(info), ""), sub_devices.get(info.device_id, "")
        if platform not in PLATFORMS:
            left_out.append(f"{platform} {info.name}")
            continue
        wanted = f"{sub_device} {without_device(info.name, sub_device or title) or platform}"
        name = _name(names, f"{platform}/{sub_device}/{info.name}", wanted)
        for part in PLATFORMS[platform][1](info):
            parts[f"{name}.{part.name}".rstrip(".")] = Listed(platform, info, part)
    for service in services:
        if (action := part_of(service)) is None:
            left_out.append(f"{ACTION} {service.name}")
            continue
        category = api.EntityCategory.CONFIG if service.args else api.EntityCategory.NONE  # no card can ask for them
        info = api.EntityInfo.from_dict({"name": service.name, "entity_category": category})
        parts[_name(names, f"{ACTION}//{service.name}", service.name)] = Listed(ACTION, info, action)
    about = {"name": title, "maker": device.manufacturer, "model": device.project_name or device.model}
    points = {name: listed.announced() for name, listed in parts.items()}
    found = {"device": about, "sleeps": device.has_deep_sleep, "names": names, "points": points, "left_out": left_out}
    return {**before, **found}, parts


def taken_over(announced: Mapping[str, Any], parts: Mapping[str, Listed], awaited: Awaited) -> dict[str, Any]:
    """Return the attributes of the points whose entities imported rules await, by the names of these points."""
    entities, board, found = awaited.by_entity, announced["device"]["name"], {}
    for name, listed in parts.items():
        domain = "sensor" if listed.platform == "text_sensor" else listed.platform
        title = unicodedata.normalize("NFKD", f"{board} {without_device(listed.info.name, board)}".casefold())
        entity = f"{domain}.{'_'.join(re.findall('[a-z0-9]+', title.encode('ascii', 'ignore').decode()))}"
        if entity in entities:
            unit = None if listed.part.name else spelled(getattr(listed.info, "unit_of_measurement", "")) or None
            found[name] = awaited.binding(entity, listed.part.name or STATE, announced["points"][name], unit)
    return found


def _name(names: dict[str, str], identity: str, wanted: str) -> str:
    """Return the name of an entity, after giving a new one a free name."""
    if identity not in names:
        names[identity] = str(free_path(ROOT, element_of(wanted), {(name,) for name in names.values()})[-1])
    return names[identity]


def period_of(goodbyes: Sequence[float], known_s: int | None) -> int | None:
    """Return the period of a sleeper, which the API does not give, from the last times at which it fell asleep.

    It takes two equal gaps in a row, because a board that a pin wakes has no period.
    """
    gaps = [later - earlier for earlier, later in zip(goodbyes, goodbyes[1:], strict=False)][-2:]
    if len(gaps) == 2 and max(gaps) <= min(gaps) * (1 + JITTER):
        return known_s if known_s and abs(max(gaps) - known_s) <= known_s * JITTER else round(max(gaps))
    return None if gaps and gaps[-1] > expiry_of_sleeper(known_s) else known_s
