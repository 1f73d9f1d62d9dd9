"""What stops with a host, who dials one host alone, and where the house's address is named."""

from __future__ import annotations

import json
from datetime import UTC, datetime
from ipaddress import IPv4Network
from pathlib import Path as FilePath
from types import SimpleNamespace

import cryptography
import pytest

from kvagents.mqtt.codec import Will
from kvagents.mqtt.io.origins import REMEMBER_S, Origins, callers, networks_in
from kvagents.mqtt.io.own_certificate import is_valid_for, own_certificate
from kvagents.web.certificate import context_of
from kvagents.web.serve import Options, _for_phones
from kvhouse.files.compiling import compile_house
from kvhouse.files.folder import merge
from kvhouse.gateways import Whereabouts
from kvhouse.losses import Outlook
from kvhouse.planning.checks import check
from kvhouse.planning.roster import hosts_record
from kvnode.building.health.findings import of_losses
from kvnode.cli.commands.doctor_hosts import of_dialling
from kvnode.client import Address
from kvnode.core.path import Path
from kvnode.model.dialling import BROKERS, LocalClient, local_clients
from kvnode.model.health import HostHealth
from kvnode.model.login_policy import LoginPolicy
from kvnode.model.sources import STATUS
from kvnode.security.certificates import names_in

ADDRESS, ATTIC, CELLAR = "192.0.2.10", "192.0.2.1", "192.0.2.2"
HOSTS = {ATTIC: "attic", CELLAR: "cellar"}
HOUSE = """
hosts: {attic: {}, cellar: {onewire: {}}}
agents:
  knx: {host: %s}
  onewire: {server: "localhost:4304"}
values:
  home.hall.motion: {kind: motion, mqtt: {topic: zigbee2mqtt/hall, field: occupancy}}
  home.hall.door: {kind: open, mqtt: {topic: zigbee2mqtt/door, field: contact}}
  home.hall.plug: {kind: power, mqtt: {topic: tele/plug/SENSOR}}
  home.hall.lamp: {kind: light, set: true, knx: {address: 1/0/1}}
  home.hall.temp: {kind: temperature, onewire: {device: 28.67452301EF00, attr: temperature}}
  home.hall.note: {kind: switch}
rules:
  hall: {in: home.hall, while: motion, do: {lamp: true}, else: {lamp: false}}
  door: {in: home.hall, when: door, do: {note: true}}
"""


def stops(knx: str = "192.0.2.20", more: str = "", host: str = "attic", **known) -> list[str]:
    checked = check(compile_house(merge({"house.yaml": HOUSE % knx + more})))
    outlook = Outlook(checked.survey, hosts_record(checked.house), Whereabouts(hosts=HOSTS, **known))
    return [loss.sentence(host).removeprefix(f"without {host}, ") for loss in outlook.losses(host)]


def test_a_gateway_that_dials_from_a_host_stops_with_its_devices_and_rules() -> None:
    clients = LocalClient("attic", "Zigbee2MQTT", "zigbee2mqtt"), LocalClient("attic", "script", "script")
    assert stops(clients=clients) == ["Zigbee2MQTT (with 2 devices and 2 rules) stops, because it runs there"]
    assert stops() == []
    assert stops(host="cellar") == [
        "onewire/house (with 1 device and 0 rules) stops, because no other host runs it",
        "owserver (with 1 device and 0 rules) stops, because it runs there",
    ]


def test_a_host_that_is_away_or_cannot_hold_the_address_takes_nothing_over() -> None:
    address = f"address: {ADDRESS}"
    page = "the page in your browser stops, because no other host can take the house's address"
    assert stops(more=address) == []
    assert stops(more=address, without_address={"cellar"}) == [page]
    agents, *others = stops(more=address, absent={"cellar"})
    assert agents.endswith("and rules/house stop, because no other host runs them")
    assert others == [page]


@pytest.mark.parametrize("name", [ATTIC, "attic", "Attic.local"])
def test_a_server_at_the_address_of_a_host_stops_with_it(name: str) -> None:
    assert stops(name) == ["knxd (with 1 device and 1 rule) stops, because it runs there"]


def test_clients_stop_with_the_host_whose_address_they_dial() -> None:
    def calling(at: str) -> dict:
        wills = ["homeassistant/status", "tele/plug/LWT", *(f"shellies/{number}/online" for number in range(199))]
        return {"attic": callers([client("old", "192.0.2.77", at, will) for will in wills], [])}

    shared = f"address: {ADDRESS}"
    expected = ["Home Assistant and 200 devices stop, because they connect to that host's own address"]
    assert stops(callers=calling(ATTIC)) == stops(more=shared, callers=calling(ATTIC)) == expected
    assert stops(more=shared, callers=calling(ADDRESS)) == []
    assert stops(more=shared, callers=calling(ADDRESS), policies={"attic": LoginPolicy(names=("old",))}) == [
        "Home Assistant and 200 devices stop, because the next broker would not admit them"
    ]


def test_a_wallbox_stops_with_the_host_that_it_dials() -> None:
    agents = {Path.parse("agent.ocpp.house"): ("cellar", [ATTIC, CELLAR])}
    assert stops(agents=agents) == ["1 device stops, because it connects to that host's own address"]


def test_an_agent_stops_if_no_other_host_has_its_secrets() -> None:
    (line,) = stops(lacking={"cellar": ["knx/house"]})
    assert line.startswith("knx/house (with 1 device and 1 rule) stops")


def client(user: str, source: str, dialled: str, will: str | None = None) -> SimpleNamespace:
    connect = SimpleNamespace(will=will and Will(will, b"offline"))
    session = SimpleNamespace(client_id="an-id")
    return SimpleNamespace(
        user=user, peer=f"{source}:5000", dialled=f"{dialled}:1883", connect=connect, session=session
    )


def test_the_broker_knows_which_clients_run_on_a_host_and_which_dial_it_alone() -> None:
    origins = Origins("attic", ADDRESS)
    connected = [
        client("z", ADDRESS, ADDRESS, "home/zigbee/bridge/state"),
        client("w", f"[::ffff:{CELLAR}]", f"[::ffff:{ADDRESS}]", "zwave/_CLIENTS/ZWAVE_GATEWAY-a/status"),
        client("ebusd", "172.17.0.2", "172.17.0.1"),
        client("rtl", "127.0.0.1", "127.0.0.1", "rtl_433/availability"),
        client("shelly", "192.0.2.77", ADDRESS, "shellies/a/online"),
        client("tasmota", "192.0.2.78", ATTIC, "tele/b/LWT"),
    ]
    facts = origins.facts(connected, HOSTS, [IPv4Network("172.17.0.0/16")], 0)
    assert facts["dialled"] == {"tasmota at 192.0.2.78": ATTIC}
    assert local_clients([facts]) == {
        LocalClient("attic", "Zigbee2MQTT", "home/zigbee"),
        LocalClient("attic", "ebusd", "ebusd"),
        LocalClient("attic", "rtl", "rtl_433"),
        LocalClient("cellar", "Z-Wave JS UI", "zwave"),
    }
    assert origins.facts([], HOSTS, [], 1) == facts | {"dialled": None}
    assert origins.facts([], HOSTS, [], REMEMBER_S)["local_clients"] is None
    assert Origins("attic", "").facts(connected, HOSTS, [], 0)["dialled"] is None


def test_only_the_bridges_of_containers_count_as_this_machine() -> None:
    table = """Iface Destination Gateway Flags RefCnt Use Metric Mask MTU Window IRTT
    eth0 000200C0 00000000 0001 0 0 0 00FFFFFF 0 0 0
    docker0 000011AC 00000000 0001 0 0 0 0000FFFF 0 0 0"""
    assert networks_in(table) == [IPv4Network("172.17.0.0/16")]


def test_the_doctor_warns_of_a_wallbox_that_dials_one_host() -> None:
    running = {"state": "running", "seen": datetime.now(UTC), "every": 60}
    statuses = {STATUS / ("ocpp", "house"): running | {"dialled": {"garage": ATTIC, "drive": ADDRESS}}}
    assert not list(of_dialling(statuses))
    statuses[BROKERS / "attic"] = running | {"address": ADDRESS}
    ((severity, _, what, way),) = of_dialling(statuses)
    assert (severity, way) == ("warning", f"enter {ADDRESS} in its settings")
    assert what.startswith(f"garage connects to {ATTIC}")


def test_hosts_that_share_the_certificate_of_the_page_still_do_once_it_has_the_address(tmp_path: FilePath) -> None:
    attic, cellar = tmp_path / "attic/web.pem", tmp_path / "cellar/web.pem"
    context_of(None, None, attic.parent, is_needed=True)
    before = names_in(attic.read_bytes())
    cellar.parent.mkdir()
    cellar.write_bytes(attic.read_bytes())
    for file in (attic, cellar, cellar):
        context_of(None, None, file.parent, is_needed=True, address=ADDRESS)
        assert names_in(file.read_bytes()) == [*before, ADDRESS]
    if int(cryptography.__version__.partition(".")[0]) >= 45:
        assert attic.read_bytes() == cellar.read_bytes()


@pytest.mark.parametrize(
    ("hosts", "certfile", "name"),
    [
        ((), None, ADDRESS),
        (("proxy.example",), None, ADDRESS),
        (("home.example",), FilePath("own.pem"), "home.example"),
    ],
)
def test_phones_get_the_address_unless_the_page_has_a_certified_name(hosts, certfile, name: str) -> None:
    options = Options(Address("tcp", "::", 27580), (), hosts, certfile, address=ADDRESS)
    assert _for_phones("https://[::]:27580/", options) == f"https://{name}:27580/"


def test_a_broker_keeps_the_certificate_that_devices_have(tmp_path: FilePath) -> None:
    _, first = own_certificate(tmp_path / "old", [])
    assert own_certificate(tmp_path / "old", [ADDRESS])[1] == first
    assert not is_valid_for(first, ADDRESS)
    assert is_valid_for(own_certificate(tmp_path / "new", [ADDRESS])[1], ADDRESS)


def test_a_stored_report_with_gateways_keeps_its_meaning() -> None:
    file = FilePath(__file__).parents[1] / "fixtures/hosts-1/health-gateways.json"
    report = HostHealth.from_value(json.loads(file.read_text()))
    assert (report.has_admin_key, report.has_recovery_code) == (True, True)
    (finding,) = of_losses({"attic": report.what_stops()})
    assert finding.severity == "info"
    assert finding.what == "without attic, Zigbee2MQTT (with 23 devices and 1 rule) stops, because it runs there"


CABIN = """
hosts: {attic: {}, cellar: {}, cabin: {lead: false, modbus: {}, %s}}
agents:
  modbus: {host: 192.0.2.30}
  knx: {host: 192.0.2.20}
  pid.house.valve: {input: home.temp, goal: 20, output: %s, kp: 1}
values:
  cabin.heater: {kind: switch, set: true, modbus: {register: 0, register_type: coil}}
  cabin.valve: {kind: percent, set: true, modbus: {register: 1}}
  home.valve: {kind: percent, set: true, knx: {address: 1/0/2}}
  home.lamp: {kind: light, set: true, knx: {address: 1/0/1}}
  home.temp: {kind: temperature}
rules:
  frost: {while: home.temp < 5, do: {cabin.heater: true}}
  lamp: {while: home.temp < 5, do: {home.lamp: true}}
"""


@pytest.mark.parametrize(
    ("listed", "valve", "remedy"),
    [("", "cabin.valve", "nothing to do"), ("pid: {}", "home.valve", "list it under both cabin and another host")],
)
def test_a_controller_beside_its_devices_is_not_advised_to_move(listed: str, valve: str, remedy: str) -> None:
    checked = check(compile_house(merge({"house.yaml": CABIN % (listed, valve)})))
    outlook = Outlook(checked.survey, hosts_record(checked.house), Whereabouts(hosts={}))
    remedies = {name: loss.remedy for loss in outlook.losses("cabin") for name in loss.names}
    assert "nothing to do" in remedies["rules/cabin"]
    assert remedy in remedies["pid/house"]
