"""The family uses every sort of thing through a real Home Assistant."""

from __future__ import annotations

from kvnode.client import sync
from tests.agents.hass.proof.server import HomeAssistant
from tests.family.family import Family
from tests.family.things.contract import Contract
from tests.family.things.home_assistant import RELEASE, Hass, connect
from tests.family.things.world import MORE_DEVICES, World

__all__ = ["MORE_DEVICES", "story"]


def story(home: Family) -> None:
    hass = HomeAssistant(RELEASE, home.folder / "hass")
    with sync.connect(home.admin.node) as tree, hass.running():
        world = World(home, tree)
        connect(world, hass)
        clients = [Hass(world, hass)]
        contract = Contract(world)
        contract.every_day(clients)
        contract.dimming_a_group(clients)
        contract.stopping_a_group(clients)
        contract.every_mode(clients)
        contract.under_a_hand_hold([], clients)
        contract.under_a_safety_hold(clients)
        contract.in_a_trial(clients, "hass")
        contract.finish()
