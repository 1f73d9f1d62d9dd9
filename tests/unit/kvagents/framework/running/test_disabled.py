"""Which points stay when their entries are disabled, and the rights that go with them."""

from __future__ import annotations

import pytest

from kvagents.framework.planning.config import Config
from kvagents.framework.planning.disabled import disabled_points
from kvagents.framework.running.rights import dormant_points, grants_of
from kvagents.framework.running.survey import survey
from kvnode.core.path import Path
from kvnode.model.sources import PartOf, Source

P = Path.parse
ROOT = P("agent.mqtt.house")
PLUG = PartOf(P("home.plug"))
RELAY = Source("mqtt/house", ROOT / ("plug", "relay"), set=P("home.plug.relay.set"), device=PLUG)
POWER = Source("mqtt/house", ROOT / ("plug", "power"), device=PLUG)
OFF = {"enabled": False}


@pytest.mark.parametrize(
    ("entries", "unplanned", "staying"),
    [
        ({ROOT: OFF}, [RELAY, POWER], [RELAY, POWER]),
        ({ROOT / "plug": OFF}, [RELAY, POWER], [RELAY, POWER]),
        ({RELAY.config: OFF}, [RELAY], [RELAY]),
        ({POWER.config: OFF}, [POWER], []),
        ({ROOT / "plug": OFF | {"adopt_device": "0x1"}}, [RELAY, POWER], []),
        ({ROOT: OFF, ROOT / "plug": {"adopt_device": "0x1"}}, [RELAY, POWER], [RELAY, POWER]),
        ({ROOT: {}}, [RELAY, POWER], []),
    ],
)
def test_a_disabled_device_stays_unless_that_removes_it_or_hides_a_part(entries, unplanned, staying):
    planned = [source for source in (RELAY, POWER) if source not in unplanned]
    kept = disabled_points(Config(ROOT, entries), {source.config: source for source in unplanned}, planned)
    assert kept == {source.config for source in staying}


def test_an_agent_keeps_its_right_to_a_disabled_point_but_gains_none():
    lamp = {"topic": "lamp", "dest": "home.lamp"}
    running = survey({ROOT / "lamp": lamp})
    held = grants_of(running, [ROOT], running.uses)
    found = survey({ROOT / "lamp": lamp | OFF, ROOT / "lock": {"topic": "lock", "dest": "home.lock"} | OFF})
    assert set(found.disabled) == {P("home.lamp"), P("home.lock")}
    assert [use.target for use in dormant_points(found, held)] == [P("home.lamp")]
