"""Diagnoses why something is missing in Home Assistant."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final

from kvagents.framework import value_at, values_below
from kvagents.hass.agent import STATUS_TOPIC
from kvagents.hass.view import View
from kvnode.client import Client
from kvnode.core.path import Path
from kvnode.data.text.plural import counted
from kvnode.model.sources import STATUS, state_of
from kvnode.service.installation import how_to_run

BROKERS: Final = STATUS / ("broker",)
CLIENTS: Final = Path(("@", "mqtt", "wills"))


@dataclass(frozen=True, slots=True)
class Problem:
    """A problem and its remedy."""

    about: str
    message: str


async def problems_of(client: Client, view: View, agent: str, now: datetime) -> list[Problem]:
    """Check the chain from agent to Home Assistant, then list values that cannot be shown. Raises KvError."""
    found = []
    state = state_of(await value_at(client, STATUS / ("hass", agent)), now)
    if state != "running":
        condition = "has never run" if state == "unknown" else f"is {state}"
        found.append(Problem(f"hass/{agent}", f"the agent {condition}: {how_to_run('hass', agent)}"))
    if not any(state_of(value, now) == "running" for value in (await values_below(client, BROKERS)).values()):
        found.append(Problem("broker", "no broker is running: kv mqtt serve"))
    elif not any(map(_is_home_assistant, (await values_below(client, CLIENTS)).values())):
        remedy = "add its MQTT integration, or reconfigure it, with this host as broker"
        found.append(Problem("Home Assistant", f"it is not connected: {remedy}"))
    if not view.devices:
        found.append(Problem("values", f"nothing is shown: {_why_empty(view)}"))
    return found + [Problem(str(item.path), item.reason) for item in view.hidden]


def opt_in_advice(paths: Sequence[Path]) -> str:
    """Explain how to show the MQTT values at `paths`."""
    how = f"give {paths[0]} hass: true in the house's file, or run kv hass expose {paths[0]}"
    return f"{counted(len(paths), 'MQTT value')} left out, since Home Assistant may read the same topic; {how}"


def _why_empty(view: View) -> str:
    if not view.is_on:
        return "kv hass on"
    if view.opt_in:
        return opt_in_advice(view.opt_in)
    return "no value of a known kind matches the pattern; change it with kv hass on PATTERN, or use kv hass expose"


def _is_home_assistant(value: Any) -> bool:
    """Return True if this client has Home Assistant's offline will."""
    will = value.get("will") if isinstance(value, dict) else None
    return isinstance(will, dict) and will.get("topic") == STATUS_TOPIC
