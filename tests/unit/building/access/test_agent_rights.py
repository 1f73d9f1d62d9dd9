"""The rules that an agent gets for its kind."""

import pytest

from kvnode.building.access.agent_rights import agent_rules
from kvnode.security.rights import PROGRAM


@pytest.mark.parametrize(("kind", "is_program"), [("pid", True), ("knx", False)])
def test_a_controller_is_marked_so_that_it_gives_way_to_holds(kind, is_program):
    assert (PROGRAM in [mode for _, _, mode in agent_rules(kind, "house")]) == is_program
