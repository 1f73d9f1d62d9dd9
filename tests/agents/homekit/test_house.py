"""A phone and a secured house under ``kv up``. The bridge listens on loopback, and so announces nothing."""

from __future__ import annotations

import json
import shutil
import urllib.error
from concurrent.futures import ThreadPoolExecutor

import pytest
from aiohomekit.exceptions import AuthenticationError

from kvnode.cli.processes.ports import free_port
from kvnode.client import Refused, sync
from tests.agents.homekit.phone import INVALID, NO_RESPONSE, READ_ONLY, Phone, pair_patiently, phone
from tests.support.houses import RealHouse, real_house
from tests.support.nodes import wait_for

__all__ = ["real_house"]
pytestmark = pytest.mark.integration

HOUSE = """\
agents:
  homekit: {listen: "127.0.0.1:%d", doors: [home.hall.lock]}
values:
  home.hall.lamp: {kind: light, set: true, mqtt: {topic: z/lamp, command_topic: z/lamp/set}}
  home.hall.temp: {kind: temperature, mqtt: {topic: z/temp, stale_after: 3600}}
  home.hall.key: {kind: button, mqtt: {topic: z/key}}
  home.hall.lock: {kind: lock, initial: true}
  home.back.lock: {kind: lock, initial: true}
  home.den.lamp: {kind: light, initial: false}
  home.den.lamp.brightness: {kind: brightness, initial: 40}
  home.den.film: {kind: button}
  home.shed.pump: {kind: switch, set: true, modbus: {host: "127.0.0.1:%d", register: 1, register_type: coil}}
rules:
  film: {when: home.den.film, do: {home.den.lamp.brightness: 10}}
"""


def start(house: RealHouse, text: str = HOUSE) -> int:
    port = free_port()
    house.write(text % (port, free_port())[: text.count("%d")])
    return port


def code_of(house: RealHouse) -> dict[str, str]:
    wait_for(lambda: "X-HM" in house.kv("--format", "json", "homekit", "pair", code=None), "the setup code")
    return json.loads(house.kv("--format", "json", "homekit", "pair"))


def pair(house: RealHouse, iphone: Phone, port: int) -> None:
    house.until("@.status.agent.homekit.house", lambda status: "paired" in status)
    pair_patiently(lambda: iphone.pair(port, code_of(house)["code"]))
    house.until("@.homekit.house", bool)
    iphone.connect()


def item(iphone: Phone, accessory: str, char: str, value: object) -> dict[str, object]:
    aid, iid = iphone.numbers[accessory][char]
    return {"aid": aid, "iid": iid, "value": value}


def statuses(iphone: Phone, *items: object, **more: object) -> list[int]:
    reply = iphone.put("/characteristics", {"characteristics": items, **more})
    return [one["status"] for one in reply.get("characteristics", ())]


def check_that_items_fail_alone(house: RealHouse, iphone: Phone) -> None:
    bad = [item(iphone, "Den Lamp", "ON", "off"), {"aid": 5, "iid": 5, "value": 1}, item(iphone, "Pump", "ON", True)]
    good = item(iphone, "Den Lamp", "BRIGHTNESS", 55)
    iphone.sees("Pump", "ON", NO_RESPONSE)
    house.until("@.status.agent.modbus.house", lambda status: status.get("errors"))
    assert statuses(iphone, *bad, {"value": 1}, good) == [INVALID, -70409, NO_RESPONSE, 0]
    house.until("home.den.lamp.brightness", 55)


def check_timed_writes(house: RealHouse, iphone: Phone) -> None:
    locking, unlocking = (item(iphone, "Lock", "LOCK_MECHANISM_TARGET_STATE", state) for state in (1, 0))
    iphone.put("/prepare", {"ttl": 10_000, "pid": 1})
    assert statuses(iphone, locking, pid=1) == []
    iphone.put("/prepare", {"ttl": 0, "pid": 2})
    for pid in (1, 2, 3):  # used, expired, and never prepared
        assert statuses(iphone, unlocking, pid=pid) == [INVALID]
    assert house.kv("get", "home.hall.lock").strip() == "true"


@pytest.mark.slow
def test_a_phone_pairs_and_runs_the_house(real_house: RealHouse) -> None:
    house, port = real_house, start(real_house)
    with house.up(), phone() as iphone, sync.connect(house.address) as kv:
        house.until("@.status.agent.homekit.house", lambda status: status.get("accessories") == 7)
        setup = code_of(house)
        assert int(setup["link"][7:16], 36) == 2 << 31 | 2 << 27 | int(setup["code"].replace("-", ""))
        assert "█" in house.kv("homekit", "pair")
        house.log_in()
        assert house.page("POST", "calls/homekit.setup", {"name": "house"})["code"] == setup["code"]
        pair(house, iphone, port)
        assert "this bridge is paired" in house.kv("homekit", "pair", code=2)
        assert [name for name in iphone.numbers if "Lock" in name] == ["Lock"]
        assert kv.get("@.status.agent.homekit.house").value["not_in_doors"] == ["home.back.lock"]

        assert iphone.read("Temperature", "TEMPERATURE_CURRENT") == NO_RESPONSE
        temperature = iphone.subscribe("Temperature", "TEMPERATURE_CURRENT")
        kv.set("mqtt.z.temp", "21.5")
        wait_for(lambda: (temperature, 21.5) in iphone.events, "the event")
        assert iphone.read("Temperature", "TEMPERATURE_CURRENT") == 21.5

        kv.set("mqtt.z.lamp", "false")
        iphone.sees("Hall Lamp", "ON", False)
        with ThreadPoolExecutor() as threads:
            writing = threads.submit(iphone.write, "Hall Lamp", ON=True)
            house.until("home.hall.lamp.set", True)
            kv.set("mqtt.z.lamp", "true")
            assert writing.result() == set()
        why = house.kv("why", "home.hall.lamp")
        assert "homekit/house chose true" in why
        assert "a person's command, from Apple Home or Siri" in why

        assert iphone.write("Lock", LOCK_MECHANISM_CURRENT_STATE=0) == {READ_ONLY}
        assert iphone.write("Lock", LOCK_MECHANISM_TARGET_STATE=0) == set()
        iphone.sees("Lock", "LOCK_MECHANISM_CURRENT_STATE", 0)

        assert iphone.write("Film", ON=True) == set()
        iphone.sees("Den Lamp", "BRIGHTNESS", 10)

        check_that_items_fail_alone(house, iphone)
        check_timed_writes(house, iphone)

        key = iphone.subscribe("Key", "INPUT_EVENT")
        for presses in (1, 2):
            kv.send("mqtt.z.key", "true")
            wait_for(lambda: iphone.events.count((key, 0)) == presses, "the press")  # noqa: B023
        assert iphone.events.count((key, 0)) == 2
        secrets = setup["code"], kv.get("@.homekit.house").value["private_key"]
    assert not [secret for secret in secrets if secret in house.log]
    assert "Traceback" not in house.log


def test_a_pairing_is_stored_before_the_first_command_is_confirmed(real_house: RealHouse) -> None:
    house, port = real_house, start(real_house)
    with house.up(), phone() as iphone, sync.connect(house.address) as kv:
        house.until("@.status.agent.homekit.house", lambda status: status.get("accessories") == 7)
        pair_patiently(lambda: iphone.pair(port, code_of(house)["code"]))
        iphone.connect()
        assert iphone.write("Den Lamp", ON=True) == set()
        assert list(kv.get("@.homekit.house").value["phones"]) == [iphone.pairing.pairing_data["iOSPairingId"]]


@pytest.mark.proof
def test_a_command_that_fails_is_no_response(real_house: RealHouse) -> None:
    house, port = real_house, start(real_house)
    with house.up(), phone() as iphone, sync.connect(house.address) as kv:
        house.until("@.status.agent.homekit.house", lambda status: status.get("accessories") == 7)
        pair(house, iphone, port)
        assert iphone.write("Pump", ON=True) == {NO_RESPONSE}, "its server is away"
        assert iphone.read("Pump", "ON") == NO_RESPONSE
        kv.set("mqtt.z.lamp", "false")
        iphone.sees("Hall Lamp", "ON", False)
        assert iphone.write("Hall Lamp", ON=True) == set(), "the phone is not kept waiting for it"
        iphone.sees("Hall Lamp", "ON", False)
        assert iphone.write("Hall Lamp", ON=True) == {NO_RESPONSE}, "it did not answer the last time"
        assert iphone.write("Film", ON=True) == set()
        iphone.sees("Film", "ON", False)


@pytest.mark.proof
def test_only_the_owner_gets_the_code_and_the_key(real_house: RealHouse) -> None:
    house, port = real_house, start(real_house)
    with house.up(), phone() as iphone:
        code_of(house)
        with pytest.raises(AuthenticationError):
            iphone.pair(port, "000-00-000")
        token = json.loads(house.kv("--format", "json", "web", "invite", "eva"))["link"].rpartition(":")[2]
        house.page("POST", "session", {"user": "eva", "password": token})
        with pytest.raises(urllib.error.HTTPError) as refusal:
            house.page("POST", "calls/homekit.setup", {"name": "house"})
        with refusal.value as reply:
            assert b"you may not" in reply.read()
        pair(house, iphone, port)
        with sync.connect(house.address) as kv:
            key = kv.get("@.homekit.house").value["private_key"]
        with pytest.raises(urllib.error.HTTPError) as refusal:
            house.page("GET", "entries/@.homekit.house")
        with refusal.value as reply:
            assert reply.status == 403
        for agent in ("rules", "mqtt"):
            socket = next(one for one in house.root.rglob("*") if one.is_socket() and f"{agent}-house" in str(one))
            with sync.connect(f"unix:{socket}") as kv, pytest.raises(Refused, match="may not"):
                kv.get("@.homekit.house")
        house.kv("export")
        assert not [file for file in house.folder.iterdir() if file.is_file() and key in file.read_text()]


@pytest.mark.proof
@pytest.mark.timeout(300)
def test_nobody_pairs_again_after_a_restart_a_rename_or_a_restore(real_house: RealHouse) -> None:
    house, port = real_house, start(real_house)
    backup = house.folder / "backup.tar"
    with phone() as iphone:
        with house.up():
            house.until("@.status.agent.homekit.house", lambda status: status.get("accessories") == 7)
            pair(house, iphone, port)
            numbers = iphone.numbers
        with house.up(), sync.connect(house.address) as kv:
            iphone.connect()
            assert iphone.numbers == numbers
            number = kv.get("@.homekit.house").value["number"]
            for old, new in (("home.hall", "home.porch"), ("home.den.lamp", "home.den.spot")):
                house.kv("rename", old, new, "--yes")
            wait_for(lambda: iphone.connect() or {"Lamp", "Spot"} <= iphone.numbers.keys(), "the new names")
            assert iphone.numbers["Spot"] == numbers["Den Lamp"]
            assert iphone.numbers["Lamp"] == numbers["Hall Lamp"]
            assert iphone.numbers["Lock"] == numbers["Lock"]
            assert kv.get("@.homekit.house").value["number"] == number, "no accessory was gone in between"
            house.write("values:\n  home.den.fan: {kind: fan}\n", "more.yaml")
            house.apply()
            house.until("@.homekit.house", lambda identity: identity["number"] == number + 1)
            numbers = iphone.look()
            assert "Fan" in numbers
            house.kv("backup", backup)
        for state in set(house.root.iterdir()) - {house.folder}:
            shutil.rmtree(state) if state.is_dir() else state.unlink()
        house.kv("restore", backup)
        with house.up():
            iphone.connect()
            assert iphone.numbers == numbers
            assert iphone.write("Spot", ON=True, BRIGHTNESS=70) == set()
            house.until("home.den.spot.brightness", 70)
            iphone.portal.call(iphone.pairing.remove_pairing, iphone.pairing.pairing_data["iOSPairingId"])
            house.until("@.status.agent.homekit.house", lambda status: not status["paired"])
            wait_for(lambda: "id" not in house.kv("get", "@.homekit.house", code=None), "the end of the identity")
            pair(house, iphone, port)
            house.kv("delete", "@.homekit.house")
            assert code_of(house)


@pytest.mark.proof
def test_past_the_limit_the_accessories_that_are_shown_stay(real_house: RealHouse) -> None:
    lamps = "".join(f"  home.z{number}.lamp: {{kind: light, initial: false}}\n" for number in range(149))
    house, port = real_house, start(real_house, 'agents:\n  homekit: {listen: "127.0.0.1:%d"}\nvalues:\n' + lamps)
    with house.up(), phone() as iphone:
        house.until("@.status.agent.homekit.house", lambda status: status.get("accessories") == 149)
        pair(house, iphone, port)
        numbers = iphone.numbers
        house.write("values:\n" + "".join(f"  home.a{n}.lamp: {{kind: light}}\n" for n in range(1351)), "more.yaml")
        house.apply()
        house.until("@.errors.homekit.house.pattern", lambda error: "1351 are left out" in error["message"])
        assert "HomeKit takes 149 accessories from a bridge" in house.kv("errors", code=None)
        assert iphone.look() == numbers
        writes = [(*chars["ON"], True) for chars in numbers.values() if "ON" in chars]
        assert not iphone.portal.call(iphone.pairing.put_characteristics, writes)
        house.until("home.z148.lamp", True)
