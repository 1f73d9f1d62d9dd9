"""Converts Home Assistant's ``mqtt:`` section. The agent reads an entity's settings just as Home Assistant does."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from kvagents.mqtt.discovery import entity_of, part_binding, parts_in
from kvagents.mqtt.platforms import NotUnderstood, left_out
from kvagents.rules.home_assistant.syntax import Secret, is_on
from kvhouse.importing.draft import STATE, Draft, DraftPart
from kvnode.core.path import ROOT


def add_mqtt(draft: Draft) -> None:
    """Add the entities of all ``mqtt:`` sections."""
    for key, given in draft.source.items("mqtt"):
        if not (isinstance(given, (str, int, Secret)) or key.endswith("_message")):
            draft.add_all("mqtt", key, given, _convert)
        else:
            draft.left.append(f"mqtt: {key}: it is a setting of the connection")
    draft.pending["mqtt"] = "Connect the MQTT devices to this house's broker, or bridge theirs: see kv mqtt import."
    if draft.unmatched("mqtt"):
        draft.to_do.append(
            "To do without Home Assistant, take over the devices that announce themselves: kv mqtt adopt."
        )


def _convert(domain: str, given: Mapping[str, Any]) -> tuple[list[DraftPart], list[str]]:
    entity = entity_of("", domain, "", domain, given)
    try:
        announced = parts_in(entity)
    except (NotUnderstood, TypeError) as error:
        raise ValueError(str(error)) from None
    parts: list[DraftPart] = []
    for name, part in announced.items():
        whole = part_binding(entity, part, ROOT, ROOT)
        own = {key: whole[key] for key in ("kind", "unit") if key in whole} | ({"set": True} if part.write else {})
        binding = {} if name == STATE else {"part": name}
        binding |= {key: whole[key] for key in ("category", "stale_after") if key in whole}
        binding["entity"] = {"platform": domain} | whole["entity"]
        shown_unit = given.get("unit_of_measurement") if name == STATE else None
        parts.append(DraftPart(name, own, "mqtt", binding, shown_unit))
    notes = [f"lacks {what}" for what in left_out(given)]
    if is_on(given.get("force_update", False)):
        notes.append("a message that repeats its value triggers nothing, despite force_update")
    return parts, notes
