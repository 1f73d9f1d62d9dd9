"""Houses with several hosts: where agents and rules run, who founds, and what an invitation brings."""

from __future__ import annotations

import sys
from ipaddress import IPv4Address
from pathlib import Path as FilePath

import msgspec
import pytest
import yaml

from bench.calls import Calls
from bench.house.hotel import building
from kvhouse.files.compiling import compile_house
from kvhouse.files.errors import Invalid
from kvhouse.files.folder import merge
from kvhouse.files.model import House
from kvhouse.host import joining
from kvhouse.host.hosts import Layout, Settings, lineup
from kvhouse.planning import roster
from kvhouse.planning.checks import check
from kvnode.cli.errors import CliError
from kvnode.model.lan import default_gateways, interface_for
from kvnode.security.identity import Enclosures, enclosures_of
from kvnode.service.install import Places

HOUSE = """
zone: Europe/Berlin
address: 192.0.2.10
hosts:
  attic: {}
  cellar: {gpio: {}}
  shed: {lead: no}
agents:
  knx: {host: 192.0.2.20}
  gpio: {chip: gpiochip0}
  ocpp: {listen: "0.0.0.0:8887", dest: home}
  ocpp.house.car: {id: garage}
values:
  home.motion: {kind: motion, knx: {address: 3/0/1}}
  home.lamp: {kind: light, set: true, knx: {address: 1/0/1}}
  home.heater: {kind: switch, set: true, gpio: {line: 4, mode: write}}
rules:
  hall: {in: home, while: motion, do: {lamp: true}, else: {lamp: false}}
  heat: {in: home, while: motion, do: {heater: true}, else: {heater: false}}
"""
ROAMING = ["knx/house", "ocpp/house", "rules/house"]


def house_of(text: str) -> House:
    return check(compile_house(merge({"house.yaml": text}))).house


def settings_of(name: str, text: str = HOUSE) -> Settings:
    house = house_of(text)
    return Settings.of(house, house.hosts[name], FilePath())


def test_unlisted_agents_roam_and_a_rule_runs_beside_its_pinned_output():
    house = house_of(HOUSE)
    cellar = sorted(["gpio/house", "rules/cellar", *ROAMING])
    assert roster.placement(house) == {"attic": ROAMING, "cellar": cellar, "shed": []}
    rules = {str(path): entry for path, entry in house.entries.items() if path[1] == "rules"}
    assert {"agent.rules.house.hall", "agent.rules.cellar.heat"} <= rules.keys()
    assert rules["agent.rules.cellar"] == {"zone": "Europe/Berlin"}


def test_a_preferred_host_has_an_entry():
    house = house_of(HOUSE.replace("attic: {}", "attic: {lead: Prefer}"))
    assert [str(path) for path in house.entries if path[:2] == ("@", "lead")] == ["@.lead.preferred.attic"]


def test_rules_that_share_an_output_stay_together():
    house = house_of(HOUSE + "  away: {in: home, when: motion, rank: 1, do: {lamp: false, heater: false}}\n")
    assert "rules/cellar" not in roster.placement(house)["cellar"]


def test_rules_stay_together_through_a_chain_of_shared_outputs():
    text = HOUSE.replace("values:", "values:\n  home.fan: {kind: switch, set: true, gpio: {line: 5, mode: write}}")
    text += "  both: {in: home, when: motion, rank: 1, do: {heater: false, fan: false}}\n"
    assert "rules/cellar" in roster.placement(house_of(text))["cellar"]
    text += "  away: {in: home, when: motion, rank: 2, do: {fan: false, lamp: false}}\n"
    assert "rules/cellar" not in roster.placement(house_of(text))["cellar"]


def test_placing_rules_grows_no_faster_than_the_building():
    def calls_per_room(rooms: int) -> float:
        content = building.house(rooms, "192.0.2.20", "192.0.2.21", {"attic": {}, "cellar": {"modbus": {}}})
        sections = merge({"house.yaml": yaml.safe_dump(content)})
        calls = Calls()
        with calls.counted():
            compile_house(sections)
        return calls.count / rooms

    calls_per_room(1)  # imports the agents
    assert calls_per_room(40) < 1.05 * calls_per_room(10)


def test_a_controller_whose_outputs_are_all_on_one_host_runs_there():
    house = house_of(HOUSE.replace("{lamp: true}, else: {lamp: false}", "{heater: true}, rank: 1"))
    assert [name for name, agents in roster.placement(house).items() if "rules/house" in agents] == ["cellar"]


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ("{gpio: {}}", "{}", "opens devices or runs programs of one host; add gpio: {}"),
        ("192.0.2.20", "localhost", "add knx: {}"),
        ("192.0.2.10", "house.lan", "line 3: address: expected a free IPv4 address"),
        ("lead: no", "lead: never", "expected true, false or prefer"),
    ],
)
def test_mistakes(old: str, new: str, message: str):
    with pytest.raises(Invalid) as raised:
        house_of(HOUSE.replace(old, new))
    assert message in "\n".join(raised.value.lines)


def test_with_an_address_the_servers_are_open(tmp_path: FilePath):
    layout = Layout("attic", Places(False, tmp_path, tmp_path, tmp_path))
    programs = lineup(settings_of("attic"), layout, ROAMING)
    assert (programs.listeners["broker"], programs.url) == ("0.0.0.0:1883", "https://192.0.2.10:27580/")
    assert "address" not in lineup(settings_of("shed"), layout, ()).programs


def test_only_one_host_founds():
    with pytest.raises(CliError, match="attic is the first host of the house, so cellar needs an invitation"):
        joining.refuse_second_house(settings_of("cellar"))


def test_an_invitation_gives_a_host_its_peers_and_the_certificate_for_good(tmp_path: FilePath):
    layout = Layout("attic", Places(True, tmp_path, tmp_path, tmp_path / "state"))
    layout.data.mkdir(parents=True)
    file = FilePath(__file__).parent / "invitation-end.txt"
    assert enclosures_of(file.read_bytes()) == Enclosures(["192.0.2.2:27590"], b"key and certificate")
    assert file.read_bytes().endswith(enclosures_of(file.read_bytes()).lines())
    first = joining.with_invited_peers(settings_of("attic"), layout, file)
    joining.keep_enclosures(layout, file.read_bytes())
    assert joining.with_invited_peers(settings_of("attic"), layout, None) == first
    assert first.has_peer
    assert first.servers["node"]["peer"] == ["192.0.2.2:27590"]
    assert (layout.folder_of("web") / "web.pem").read_bytes() == b"key and certificate"
    assert msgspec.json.decode(msgspec.json.encode(first), type=Settings) == first


def test_the_router_and_the_interface_are_found_among_the_routes():
    def word(text: str) -> str:
        return f"{int.from_bytes(IPv4Address(text).packed, sys.byteorder):08X}"

    routes = [
        ("eth0", "0.0.0.0", "192.0.2.1", 100, "0.0.0.0"),  # a route
        ("wlan0", "192.0.2.0", "0.0.0.0", 600, "255.255.255.0"),  # a route
        ("eth0", "192.0.2.0", "0.0.0.0", 100, "255.255.255.0"),  # a route
    ]
    rows = (
        f"{name}\t{word(to)}\t{word(via)}\t0001\t0\t0\t{cost}\t{word(mask)}\t0\t0\t0\n"
        for name, to, via, cost, mask in routes
    )
    table = "Iface\tDestination\tGateway\n" + "".join(rows)
    assert default_gateways(table) == ["192.0.2.1"]
    assert interface_for(IPv4Address("192.0.2.10"), table) == "eth0"
    assert interface_for(IPv4Address("198.51.100.10"), table) is None
