"""Eva and her daughter Mia use every sort of thing through every client but Home Assistant."""

from __future__ import annotations

from contextlib import ExitStack

from kvnode.client import sync
from tests.family.family import Family
from tests.family.things.clients import AppleHome, Client, Http, Kv, Mqtt, Page, Python, Rule, Siri, add_rules
from tests.family.things.contract import Contract
from tests.family.things.world import MORE_DEVICES, World

__all__ = ["MORE_DEVICES", "story"]


def clients_of(world: World, stack: ExitStack, user: str, *options: str) -> list[Client]:
    """Invite a person, and log them in to each client that knows users. The last one is their rules."""
    world.home.kv("web", "invite", user, *options)
    token = world.home.kv("user", "token", user, "tablet").strip()
    login = f"{user}:{token}"
    library = stack.enter_context(sync.connect(world.home.admin.node, login=(user, token)))
    return [Kv(world, user), Python(library), Http(login), Page(world, login), Mqtt(world, user), Rule(world, library)]


def story(home: Family) -> None:
    with ExitStack() as stack:
        world = World(home, stack.enter_context(sync.connect(home.admin.node)))
        add_rules(world)
        *adult, rule = [AppleHome(world), *clients_of(world, stack, "eva")]
        child = clients_of(world, stack, "mia", "--child", "--entrances")
        contract = Contract(world)
        contract.rows_are_of_their_sorts()
        contract.every_day([*adult, rule])
        contract.dimming_a_group([*adult, rule])
        contract.stopping_a_group([*adult, rule])
        contract.every_mode([*adult, rule])
        contract.by_voice(Siri(world))
        contract.between_two_setpoints([*adult, rule])
        contract.as_a_child(child)
        contract.under_a_hand_hold(child, adult)
        contract.under_a_safety_hold([*adult, rule])
        contract.in_a_trial(adult, "homekit")
        contract.finish()
