"""A whole folder of Home Assistant becomes the values and rules of a house."""

from __future__ import annotations

from pathlib import Path as FilePath

from kvagents.rules.home_assistant.entities import EntityPoint
from kvagents.rules.home_assistant.folder import load_folder
from kvagents.rules.home_assistant.house import house_of
from kvnode.core.path import Path
from kvnode.model.sources import Source
from tests.agents.rules.house import ROOT, House

CONFIG = """
homeassistant: {time_zone: Europe/Berlin, latitude: !secret latitude, longitude: !secret longitude}
input_select:
  mode: {name: Mode, options: [day, night], initial: night}
scene:
  - {name: Film, entities: {light.den: "off"}}
automation:
  - alias: Morning
    triggers: {trigger: time, at: "07:00"}
    conditions: {condition: state, entity_id: input_select.mode, state: night}
    actions: {action: light.turn_on, entity_id: [light.den, light.shed]}
  - alias: Dusk
    triggers: {trigger: sun, event: sunset}
    actions: {action: light.turn_on, entity_id: light.den}
"""


def test_entities_resolve_to_the_given_points_and_the_rest_is_reported(tmp_path: FilePath):
    (tmp_path / "configuration.yaml").write_text(CONFIG)
    lamp = Path.parse("home.den.lamp")
    sources = {lamp: Source("knx/house", ROOT, kind="light", set=lamp / "set")}
    house = house_of(load_folder(tmp_path), {"light.den": {"state": EntityPoint(lamp)}}, sources, {})
    assert house.settings == {"zone": "Europe/Berlin"}
    assert house.left == [("Dusk", "it needs --place")]
    assert list(house.unconnected) == [Path.parse("home.light.shed")]
    assert house.values["home.input_select.mode"] == {
        "kind": "choice",
        "name": "Mode",
        "options": ["day", "night"],
        "initial": "night",
    }
    home = House(house.rules, input_select__mode="night")
    home.until("08:00")
    home.send(Path.parse("home.scene.film"), True)
    assert home.log() == [
        "07:00:00 home.den.lamp = True",
        "07:00:00 home.light.shed = True",
        "08:00:00 home.den.lamp = False",
    ]
