"""Who hears questions to agents, and their answers."""

from __future__ import annotations

import pytest

from kvnode.building.access.policy import HouseholdPolicy
from kvnode.core.path import Path, Pattern
from kvnode.node.clients.gate import Gate
from kvnode.node.clients.totals import TotalsTree
from kvnode.security.rights import Rights, Rule
from tests.harness.inprocess import TestNode


@pytest.mark.parametrize(
    ("user", "grant", "path", "heard"),
    [
        ("eva", "read home.#", "@.answer.eva.x", True),
        ("eva", "read @.#", "@.answer.max.x", False),
        ("any", "read @.#", "@.answer.any.x", False),
        ("eva", "read @.#", "@.ask.series.house", False),
        ("past", "write @.status.agent.series.house.#", "@.ask.series.house.attic", True),
        ("past", "write @.status.agent.series.house.#", "@.ask.rules.house", False),
        ("eva", "read home.#", "@.status.agent.series.house.attic", True),
        ("eva", "read home.#", "@.status.agent.rules.house", True),
        ("eva", "read home.#", "@.status.agent.broker.attic", False),
    ],
)
def test_only_the_agent_and_the_asker_hear_each_other(user: str, grant: str, path: str, heard: bool) -> None:
    mode, pattern = grant.split()
    driver = TestNode("a").driver
    policy = HouseholdPolicy(driver)
    view = Gate(
        Rights([Rule(Pattern(pattern), (), mode)]), user, policy, TotalsTree(driver.replica.state, driver.wall_ms)
    ).view
    assert view is not None
    assert view(Path.parse(path)) is heard
