"""Warns of an edit after which someone can no longer use a scene, a helper or a group."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import msgspec

from kvagents.framework.running.edits import Edit, read_surroundings
from kvagents.framework.running.survey import Survey, survey
from kvnode.building.access.losses import described, losses_of
from kvnode.cli.trust.access import read_losses
from kvnode.client import Client
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.data.subtrees import SOURCES
from kvnode.model.effects import AFTER_ANSWERS, OPENINGS
from kvnode.model.household import Household
from kvnode.model.points import Points
from kvnode.model.sources import STATUS
from kvnode.security.rights import rights_of
from kvnode.security.statements import USER


async def lost_controls(client: Client, edit: Edit, *, earlier: Survey | None = None) -> list[str]:
    """Return a line for each control that an edit takes from someone. An `earlier` survey saves work."""
    trust = await client.trust.get()
    if trust is None or not edit.paths:
        return []
    users = [user for user in trust.names(USER) if rights_of(trust, user).depends_on_devices]
    if not users:
        return []
    entries = {**await read_surroundings(client), **edit.written}
    household = _household({path: value for path, value in entries.items() if path not in edit.deleted}, earlier)
    after = losses_of(trust, household, users, SYSTEM.now().timestamp())
    if not after:
        return []
    known = {(user, loss.action) for loss, names in (await read_losses(client, trust)).items() for user in names}
    new = {loss: [user for user in names if (user, loss.action) not in known] for loss, names in after.items()}
    return [f"with this change, {line}" for line in described({loss: names for loss, names in new.items() if names})]


def _household(entries: Mapping[Path, Any], earlier: Survey | None) -> Household:
    """Return what a node will judge by, once the agents have followed these entries."""
    planned = survey(entries, earlier=earlier)
    points = Points()
    for path, value in entries.items():
        points.take(path, value)
    for path, source in planned.points.items():
        points.take(SOURCES / path, source.value())
    for root, agent in planned.plans.items():
        if root[1] == "rules":
            points.take(STATUS / root[1:], _status(list(agent.plan.bindings.values()), points))
    return Household(points)


def _status(rules: list[Any], points: Points) -> dict[str, Any]:
    """Return the effects that an agent with these rules lists in its status."""
    from kvagents.rules.parsing.effects import effects_of, effects_of_questions, openings_of  # needs the rules' extra

    lists = {
        "effects": [effect for rule in rules for effect in effects_of(rule)],
        AFTER_ANSWERS: effects_of_questions(rules),
        OPENINGS: openings_of(rules, points),
    }
    return {"state": "running"} | {name: msgspec.to_builtins(effects) for name, effects in lists.items() if effects}
