"""Decides whether the first value of an entity triggers an automation.

In Home Assistant, a change from ``unknown`` triggers like any other. A house that has just moved in, however, gets the
present state of nearly every device as a first value, and must not act on all of them. So a first value counts only
where it may well be news: from a sensor that is never asked, or from one that reports something to act on.
"""

from __future__ import annotations

import re
from typing import Final

from kvagents.rules.home_assistant.entities import Entities
from kvnode.model.device_classes import BINARY_KINDS

_ALARMS: Final = ("leak", "smoke", "problem")


def is_unasked(entity: str, entities: Entities) -> bool:
    """Return True for a sensor whose every report is news, because nothing asks for its state."""
    return entity.startswith(("sensor.", "binary_sensor.")) and entities.path(entity) in entities.tree.unread


def is_silent_contact(entity: str, entities: Entities) -> bool:
    """Return True for a binary sensor without a value. Its first ``on`` counts."""
    return re.fullmatch(r"binary_sensor\.\w+", entity) is not None and entities.path(entity) not in entities.tree.valued


def is_silent_sensor(entity: str, entities: Entities) -> bool:
    """Return True for a sensor without a value on one of this house's own buses."""
    if re.fullmatch(r"sensor\.\w+", entity) is None or entities.path(entity) in entities.tree.valued:
        return False
    source = entities.tree.sources.get(entities.path(entity))
    return source is not None and not source.agent.startswith("hass/")


def may_be_alarm(entity: str, entities: Entities) -> bool:
    """Return False if a binary sensor is known to report something else than a danger."""
    if kind := entities.kind(entity):
        return kind in _ALARMS
    device_class = entities.definitions.classes.get(entity)
    return device_class is None or BINARY_KINDS.get(device_class) in _ALARMS


def are_silent_contacts(test: str, entities: Entities) -> bool:
    """Return True for a test that only asks whether such binary sensors are on."""
    paths = entities.paths_in(test)
    if not paths or set(re.findall(r"[^\s()]+", test)) - {"and", "or", *paths}:
        return False
    by_path = {path: entity for entity, path in entities.paths.items()}
    return all(is_silent_contact(by_path.get(path, ""), entities) for path in paths.values())
