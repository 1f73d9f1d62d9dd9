"""Finds the automations of imported rules in Home Assistant, and turns them off and on. All may raise Failed."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path as FilePath
from typing import Any

from kvagents.framework import Failed
from kvagents.hass.adopted.api import Login, connected
from kvagents.hass.adopted.command import find_login
from kvagents.hass.adopted.config import ADOPTED
from kvnode.core.path import Path


def connections_in(entries: Mapping[Path, Any]) -> dict[Path, Any]:
    """Return the entries that have the address of a Home Assistant."""
    adopted = (path for path in entries if path[:2] == ("agent", "hass") and path[3:] == (ADOPTED,))
    return {path: entries[path] for path in adopted if isinstance(entries[path], dict) and "url" in entries[path]}


def login_of(entries: Mapping[Path, Any], folder: FilePath) -> Login | None:
    """Return the login of the house's Home Assistant, or None if it has none."""
    for path, entry in connections_in(entries).items():
        try:
            return find_login(entry["url"].rstrip("/"), str(path[2]), None, folder)
        except Failed as error:
            raise Failed(error.code, f"{error.message}, or name the house's folder with --dir") from None
    return None


async def running_automations(login: Login, rules: Sequence[Path]) -> dict[Path, str]:
    """Return the automation from which each rule has its name, as far as there is one and it is on."""
    # These need the extra "rules", and kv apply imports this module for any house.
    from kvagents.framework.toolbox.text import slug
    from kvagents.rules.home_assistant.automation import MAX_NAME

    async with connected(login) as api:
        states = await api.ask("get_states")
        aliases = {one["entity_id"]: one.get("original_name") for one in await api.ask("config/entity_registry/list")}
    by_name: dict[str, list[str]] = {}
    for state in states:
        entity = state["entity_id"]
        attributes = state["attributes"]
        if entity.startswith("automation."):
            titles = aliases.get(entity) or attributes.get("friendly_name"), f"automation {attributes.get('id')}"
            for name in {slug(str(title))[:MAX_NAME] for title in titles}:
                by_name.setdefault(name, []).append(entity)
    running = {state["entity_id"] for state in states if state["state"] == "on"}
    automations = {}
    for rule in rules:
        entities = by_name.get(str(rule[-1]), [])
        if len(entities) > 1:
            raise Failed("ambiguous", f"{' and '.join(entities)} have the same name, so {rule[-1]} may be either")
        if entities and entities[0] in running:
            automations[rule] = entities[0]
    return automations


async def switch(login: Login, automations: Sequence[str], *, on: bool) -> None:
    """Turn automations on or off. A run in progress goes on, so that it closes what it has opened."""
    async with connected(login) as api:
        if on:
            await api.call("automation.turn_on", {"entity_id": list(automations)})
        else:
            await api.call("automation.turn_off", {"entity_id": list(automations), "stop_actions": False})
        with suppress(Failed):  # otherwise it saves them within 15 minutes, and the agent sees to the rest
            await api.call("homeassistant.save_persistent_states", {})
