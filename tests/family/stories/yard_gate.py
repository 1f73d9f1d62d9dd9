"""The yard's gate is a Zigbee relay and a KNX contact. Siri, a rule and ``kv set`` move it, also after a rename."""

from __future__ import annotations

from tests.failover.lan import until
from tests.family import models
from tests.family.devices import Truth
from tests.family.family import FILES, Family

MORE_DEVICES = {"Yard drive": ("Yard", models.SONOFF_RELAY, None)}
CONTACT = "4/0/1"
DOOR = '"type": "door", "contacts": ["home.yard_reed"], "travel": "15 s", "name": "Yard drive"'
HOUSE = f"""
values:
  home.yard_reed: {{kind: open, area: Yard, knx: {{address: {CONTACT}}}}}
  home.bedtime: {{kind: button}}
rules:
  night_gate: {{when: home.bedtime, do: {{home.yard_drive: closed}}}}
"""


class Gate:
    """Each pulse sends it to its other end, unless it is blocked."""

    def __init__(self, home: Family) -> None:
        self._home = home
        self.path = "home.yard_drive"
        self.is_open = False
        self.is_blocked = False
        self.pulses = 0

    def follow_relay(self) -> None:
        pulses = [message["command"] for message in self._home.zigbee["Yard drive"].received].count("on")
        if (pulses - self.pulses) % 2 and not self.is_blocked:
            self.is_open = not self.is_open
            self.report()
        self.pulses = pulses

    def report(self) -> None:
        self._home.knx.report(CONTACT, self.is_open)

    def truth(self) -> Truth:
        self.follow_relay()
        return Truth("Yard drive", "door", self.path, f"{self.path}.position", 100 if self.is_open else 0)


def story(home: Family) -> None:
    gate = Gate(home)
    home.apply("zigbee.yaml", home.zigbee.house_file().replace('"name": "Yard drive"', DOOR))
    home.apply("house.yaml", (FILES / "house.yaml").read_text().replace("doors: [", f"doors: [{gate.path}, "))
    home.apply("gate.yaml", HOUSE)
    until(lambda: gate.report() or "home.yard_reed" in home.kv("list", "home"), "the contact")
    home.add_device(gate.truth)
    home.check()

    home.apple_home.say("Yard drive", DOOR_STATE_TARGET=0)
    home.check({"Yard drive": 100})
    home.apple_home.say("Yard drive", DOOR_STATE_TARGET=0)
    home.kv("set", gate.path, "open")
    home.check()
    assert gate.pulses == 1

    gate.is_blocked = True
    home.kv("set", "home.bedtime", "true")
    home.check(cause=gate.path)
    gate.is_blocked = False
    home.kv("set", gate.path, "closed")
    home.check({"Yard drive": 0})

    home.rename(gate.path, "home.west_gate")
    gate.path = "home.west_gate"
    home.check()
    home.kv("set", gate.path, "open")
    home.check({"Yard drive": 100})
    home.kv("set", "home.bedtime", "true")
    home.check({"Yard drive": 0})
    assert gate.pulses == 5
