"""A GPIO relay, read and commanded by its own path in every way there is, with the other agents running."""

from __future__ import annotations

import json
import queue
import sys
from contextlib import ExitStack
from types import SimpleNamespace

import paho.mqtt.client as paho
import pytest

from kvnode.client import NotFound, Outcome, Quality, Refused, sync
from kvnode.testing.processes import NodeProcess, environment, free_port
from tests.agents.web.server import WebProcess
from tests.integration.points.lamps import spawn, until
from tests.support.commands import kv_here
from tests.support.secured_agents import secured

__all__ = ["kv_here", "secured"]
pytestmark = pytest.mark.integration

LINES = {
    "lamp": {"line": "relay", "mode": "write", "kind": "light", "state": "home.lamp", "src": True},
    "valve": {"line": "valve", "mode": "pwm", "state": "home.valve", "src": True, "scale": 100, "kind": "percent"},
    "door": {"line": "contact", "kind": "open", "dest": "home.door"},
}


@pytest.fixture
def house(tmp_path, chip, kv_here):
    with ExitStack() as stack:
        node = stack.enter_context(NodeProcess("n", tmp_path))
        client = stack.enter_context(sync.connect(node.address, author="test"))

        def start(*words):
            data = ["--data", str(tmp_path / "-".join(words[:3]))]
            command = [sys.executable, "-m", "kvnode", *words, "--node", node.address, *data]
            return spawn(stack, *command, env=environment())

        client.set("agent.gpio.house", {"chip": chip.name})
        for name, entry in LINES.items():
            client.set(f"agent.gpio.house.{name}", entry)
        yield SimpleNamespace(
            node=node,
            client=client,
            start=start,
            kv=lambda *words: kv_here(*words, "--node", node.address),
            waits=lambda path, value: until(lambda: getattr(client.point(path).reading, "value", None), value, path),
            rates=lambda path, quality: until(lambda: client.point(path).verdict.quality, quality, path),
        )


def test_kv_set_and_the_client(house, chip):
    house.start("agent", "run", "gpio", "house")
    house.rates("home.door", Quality.FRESH)
    assert house.kv("set", "home.lamp", "true").out == "home.lamp = true  (done)\n"
    house.waits("home.door", True)
    assert house.client.command("home.lamp", False).outcome is Outcome.DONE
    house.waits("home.door", False)

    mistyped = house.kv("set", "home.lamp", "onn")
    assert (mistyped.code, mistyped.err.count("\n"), "failed" in mistyped.err) == (4, 1, True)
    state = house.client.point("home.lamp")
    assert (state.reading.value, state.verdict.quality, state.result.outcome) == (False, "fresh", "failed")
    assert "gpio/house has 1 open error" in house.kv("doctor").out

    with pytest.raises(Refused, match="takes no commands"):
        house.client.command("home.door", True)
    assert "is a reading of gpio/house" in house.kv("set", "home.door", "true").err
    assert house.kv("set", "--raw", "home.lamp", "true").code == 0
    assert (house.client.get("home.lamp").value, house.client.get("home.lamp.set").value) == (True, "onn")

    chip.unplug()
    house.rates("home.lamp", Quality.LOST)
    assert house.kv("set", "home.lamp", "false").code == 5  # it is retried
    for words in (
        ("get", "home.door"),
        ("list", "home"),
        ("why", "home.door"),
        ("agent", "status", "gpio.house", "--values"),
    ):
        done = house.kv(*words)
        assert "lost" in done.out + done.err, words


def test_kv_set_warns_of_a_new_value_that_looks_like_a_device(house):
    house.start("agent", "run", "gpio", "house")
    house.rates("home.lamp", Quality.FRESH)
    done = house.kv("set", "home.lmap", "true")
    assert (done.code, house.client.get("home.lmap").value) == (0, True)
    assert "home.lmap is a new value, not a device; did you mean home.lamp?" in done.err
    house.client.set("@.about.home.lamps", {"kind": "switch"})
    for words in (["home.lmap"], ["home.lamps"], ["home.guests"], ["home.doors"], ["--raw", "home.lamb"]):
        assert house.kv("set", *words, "false").err == "", words


def test_http(house, chip, tmp_path):
    house.start("agent", "run", "gpio", "house")
    with WebProcess(house.node.address, folder=tmp_path) as web:
        house.rates("home.door", Quality.FRESH)
        assert web.ask("POST", "commands/home.lamp", True).data["outcome"] == "done"
        point = web.ask("GET", "points/home.lamp").data
        assert (point["value"], point["quality"], point["kind"]) == (True, "fresh", "light")
        assert web.ask("POST", "commands/home.door", True).data["code"] == "read_only"
        assert web.ask("POST", "commands/home.lamp?wait=2h", True).status == 400
        assert "brightness" in web.ask("GET", "device-types").data["light"]["parts"]
        chip.unplug()
        house.rates("home.lamp", Quality.LOST)
        refused = web.ask("POST", "commands/home.lamp", False)
        assert (refused.status, refused.data["code"], refused.data["outcome"]) == (409, "not_carried_out", "failed")


def test_a_value_for_a_device_is_refused_over_http_and_hides_no_reading(house, tmp_path):
    plug = {"topic": "plug", "command_topic": "plug/set", "kind": "switch", "dest": "home.plug.switch", "src": True}
    house.client.set("agent.mqtt.house.plug", plug)
    house.client.set("@.about.home.plug", {"type": "switch"})
    house.client.set("mqtt.plug", "false")
    house.start("agent", "run", "gpio", "house")
    house.start("agent", "run", "mqtt", "house")
    with WebProcess(house.node.address, folder=tmp_path) as web:
        for path in ("home.lamp", "home.door", "home.plug.switch", "home.plug"):
            house.waits(path, False)
            refused = web.ask("PUT", f"entries/{path}", True)
            assert (refused.status, refused.data["code"]) == (409, "read_only")
            assert web.ask("GET", f"points/{path}").data["value"] is False
        writes = [{"path": path, "value": True} for path in ("home.holiday", "home.plug.switch")]
        assert "nothing was switched" in web.ask("POST", "batch", {"writes": writes}).data["detail"]
        assert web.ask("GET", "entries/home.holiday").status == 404


def test_a_value_for_a_device_is_refused_in_python_unless_it_is_raw(house):
    plug = {"topic": "plug", "command_topic": "plug/set", "kind": "switch", "dest": "home.fan.switch", "src": True}
    house.client.set("agent.mqtt.house.plug", plug)
    house.client.set("@.about.home.fan", {"type": "switch"})
    house.client.set("@.about.home.holiday", {"kind": "switch"})
    house.client.set("mqtt.plug", "false")
    house.start("agent", "run", "mqtt", "house")
    for path in ("home.fan.switch", "home.fan"):
        house.waits(path, False)
        with pytest.raises(Refused, match=f"nothing was switched: {path} "):
            house.client.set(path, True)
    assert house.client.get("home.fan.switch").value is False
    house.client.set("home.holiday", True)
    house.client.set("home.fan.switch", True, raw=True)
    assert house.client.get("home.fan.switch").value is True


@pytest.mark.parametrize("value", [True, "locked"])
def test_a_value_for_an_adopted_lock_is_refused(house, tmp_path, value):
    topics = {"state_topic": "lock/state", "command_topic": "lock/set"}
    announced = {"name": None, "unique_id": "l1", "device": {"identifiers": ["l1"], "name": "Front"}, **topics}
    battery = announced | {"name": "Battery", "unique_id": "b1", "device_class": "battery", "state_topic": "lock/b"}
    house.client.set("mqtt.homeassistant.lock.front.config", json.dumps(announced))
    house.client.set("mqtt.homeassistant.sensor.front.config", json.dumps(battery))
    house.client.set("mqtt.lock.state", "UNLOCKED")
    house.client.set("agent.mqtt.house", {})
    house.client.set("agent.mqtt.house.all", {"adopt": "#", "dest": "home"})
    house.start("agent", "run", "mqtt", "house")
    house.waits("home.front", False)
    with pytest.raises(Refused, match=r"nothing was switched: home\.front stands for a device"):
        house.client.set("home.front", value)
    with pytest.raises(NotFound):
        house.client.get("home.front")
    with WebProcess(house.node.address, folder=tmp_path) as web:
        assert "nothing was switched" in web.ask("PUT", "entries/home.front", value).data["detail"]
        assert web.ask("GET", "entries/home.front").status == 404
    for note in ({"bought": 2024}, "the key is with Eva"):
        house.client.set("home.front", note, raw=True)
        assert house.client.get("home.front").value == note


def test_mqtt(house, chip):
    port, heard, shown = free_port(), queue.SimpleQueue(), {}
    house.start("agent", "run", "gpio", "house")
    house.start("mqtt", "serve", "--listen", f"127.0.0.1:{port}")
    client = paho.Client(paho.CallbackAPIVersion.VERSION2)
    client.on_connect = lambda *_: client.subscribe("$kv/home/#")
    client.on_message = lambda _, __, message: heard.put(message)
    client.reconnect_delay_set(1, 1)

    def wait(topic, fits):
        while not fits(shown.get(topic, {})):
            message = heard.get(timeout=60)
            shown[message.topic] = json.loads(message.payload)

    client.connect_async("127.0.0.1", port)
    client.loop_start()
    try:
        wait("$kv/home/door", lambda status: status.get("quality") == "fresh")
        client.publish("kv/home/lamp", "true")
        wait("$kv/home/lamp", lambda status: status.get("outcome") == "done")
        house.waits("home.door", True)
        assert house.client.get("home.lamp").author == "gpio/house"

        chip.unplug()
        wait("$kv/home/door", lambda status: status["quality"] == "lost")
        client.subscribe("kv/home/door")
        client.subscribe("$kv/home/door")
        assert "kv/home/door" not in iter(lambda: heard.get(timeout=60).topic, "$kv/home/door"), "it is not fresh"
        chip.plug()
        wait("kv/home/door", lambda value: value is False)
    finally:
        client.disconnect()
        client.loop_stop()


def test_agents_that_start_together_command_points_and_open_no_errors(house):
    toggle = {"in": "home", "when": "button", "if": "value", "do": {"lamp": {"expr": "not lamp"}}}
    house.client.set("agent.rules.house.toggle", toggle)
    house.client.set("agent.rules.house.open", {"in": "home", "while": "door", "do": {"is_open": True}})
    house.client.set("agent.pid.house.bath", {"input": "home.temp", "goal": 22, "output": "home.valve", "kp": 20})
    house.client.set("home.temp", 20.5)
    house.client.set("@.about.home.button", {"kind": "button"})
    for kind in ("rules", "pid", "gpio"):
        house.start("agent", "run", kind, "house")
    house.waits("home.valve.set", 30)
    house.waits("home.valve", 30)
    assert house.client.get("home.valve").author == "gpio/house"
    why = house.kv("why", "home.valve").out
    assert ("pid/house" in why, "home.temp" in why) == (True, True), why

    def press():
        if house.client.point("home.lamp").command is None:
            house.client.send("home.button", True)
        return getattr(house.client.point("home.is_open").reading, "value", None)

    until(press, True, "the toggle of a relay that was never switched")
    assert "the rule house.toggle" in house.kv("why", "home.lamp").out
    assert house.kv("list", "@.errors", "--format", "jsonl").out == ""


def test_a_controller_converts_a_unit_or_refuses_it(house):
    loop = {"input": "home.temp", "goal": "home.goal", "output": "home.out", "kp": 20, "interval": 0.2}
    for path, value in {"agent.pid.house.bath": loop, "home.temp": 68, "home.goal": 22}.items():
        house.client.set(path, value)
    house.client.set("@.about.home.temp", {"unit": "°F"})
    house.client.set("@.about.home.goal", {"kind": "setpoint"})
    house.start("agent", "run", "pid", "house")
    house.waits("home.out", 72)  # the goal is 71.6 °F
    house.client.set("@.about.home.goal", {"kind": "power"})
    until(lambda: "W" in house.kv("errors", "list", "--format", "jsonl").out, True, "an error about the unit")


@pytest.mark.parametrize(
    ("path", "entry", "said"),
    [
        ("agent.gpio.house.fan", {"line": 5, "mdoe": "write"}, "did you mean mode"),
        ("agent.gipo.house", {}, "did you mean gpio"),
        ("@.abuot.home.lamp", {}, "did you mean about"),
        ("@.about.home.lamp", {"nmae": "Lamp"}, "did you mean name"),
        ("@.about.home.lamp", {"kind": "lihgt"}, "did you mean light"),
        ("@.policy.x", {"policy": "max"}, "ignored without a pattern"),
    ],
)
def test_an_entry_that_will_be_ignored_is_named_at_once(house, path, entry, said):
    done = house.kv("set", path, json.dumps(entry))
    assert (done.code, said in done.err.replace("'", "")) == (0, True), done


def test_the_doctor_names_configuration_that_nothing_reads(house):
    house.client.set("@.about.home.lamp", {"nmae": "Lamp"})
    said = " ".join(house.kv("doctor").out.split())
    assert "gpio/house has never run" in said
    assert "nmae" in said


def test_the_doctor_does_not_suggest_deleting_a_lost_agent(house):
    house.client.set("agent.wago.cellar", {})
    house.client.set("@.status.agent.wago.cellar", {"state": "lost"})
    said = " ".join(house.kv("doctor").out.split())
    assert "wago/cellar has stopped reporting check its host" in said


def test_the_doctor_names_a_host_that_has_not_joined(house):
    house.client.set("@.house", {"format": 1, "entries": {}, "hosts": {"n": [], "cellar": []}})
    said = " ".join(house.kv("doctor").out.split())
    assert "host cellar has not joined" in said
    assert said.count("has not joined") == 1


def test_a_grant_on_the_house_is_enough_for_quality_and_outcomes(secured, chip):
    secured.kv("set", "agent.gpio.house", json.dumps({"chip": chip.name}))
    for name, entry in (LINES | {"valve": LINES["valve"] | {"src": "set.valve"}}).items():
        secured.kv("set", f"agent.gpio.house.{name}", json.dumps(entry))
    secured.start("gpio", write="home.#", read="#")
    for mode in ("read", "write"):
        secured.kv("grant", "guest", mode, "home.#")
    secured.wait_for("home.door")
    secured.wait_for("@.sources.home.lamp")
    assert secured.kv("set", "home.lamp", "true", user="guest").out == "home.lamp = true  (done)\n"
    secured.kv("set", "set.valve", "40")
    assert secured.wait_for("home.valve", lambda value: value == 40), "an agent that may not write src still obeys it"
    chip.unplug()
    secured.wait_for("@.status.agent.gpio.house", lambda status: status["down"])
    with sync.connect(secured.address("guest")) as guest:
        assert guest.point("home.door").verdict.quality is Quality.LOST
        with pytest.raises(Refused):
            guest.get("@.errors.gpio.house")


def test_hold_release_and_a_safety_rule(house):
    follow = {"in": "home", "while": "dark", "do": {"lamp": True}, "else": {"lamp": False}}
    fire = {"in": "home", "while": "smoke", "level": "safety", "do": {"lamp": True}, "else": {"restore": "lamp"}}
    loop = {"input": "home.temp", "goal": 22, "output": "home.valve", "kp": 20, "interval": 0.2}
    entries = {"agent.rules.house.follow": follow, "agent.rules.house.fire": fire, "agent.pid.house.bath": loop}
    for path, value in (entries | {"home.dark": True, "home.smoke": False, "home.temp": 21}).items():
        house.client.set(path, value)
    for kind in ("gpio", "rules", "pid"):
        house.start("agent", "run", kind, "house")
    house.waits("home.door", True)
    house.waits("home.valve", 20)

    assert house.kv("hold", "home.lamp", "false", "--for", "2h").out == "home.lamp = false for 2 h  (done)\n"
    assert "kv holds it at false for another 2 h" in house.kv("why", "home.lamp").out
    house.kv("set", "pid.house.bath.manual", "80", "--ttl", "1h")
    house.client.set("home.smoke", True)
    house.waits("home.door", True)
    listed = [line.split()[:3] for line in house.kv("holds").out.splitlines()[1:]]
    lamp = [["home.lamp", "safety", "true"], ["home.lamp", "hand", "false"]]
    assert listed == [*lamp, ["pid.house.bath.manual", "manual", "80"]]
    for words, code in ((("set", "home.lamp", "false"), 4), (("hold", "home.lamp", "false", "--for", "1h"), 1)):
        refused = house.kv(*words)
        assert (refused.code, refused.err.count("\n"), "rule house.fire" in refused.err) == (code, 1, True)
    assert "the safety rule house.fire holds it at true" in house.kv("why", "home.lamp").out

    house.client.set("home.smoke", False)
    house.waits("home.door", False)
    house.waits("home.valve", 80)
    for path in ("home.lamp", "pid.house.bath.manual"):
        assert house.kv("release", path).code == 0
    house.waits("home.door", True)
    house.waits("home.valve", 20)
    assert house.client.holds() == []
    assert house.kv("hold", "home.door", "true", "--for", "1h").code == 4


def test_the_doctor_warns_of_rules_that_run_far_from_a_fail_safe_output(house, tmp_path):
    house.client.set("agent.gpio.house.lamp", LINES["lamp"] | {"fail_safe": False})
    house.client.set("agent.rules.house.follow", {"in": "home", "while": "door", "do": {"lamp": True}})
    house.start("agent", "run", "gpio", "house")

    def warns():
        return "run a second instance of rules/house on n" in " ".join(house.kv("doctor").out.split())

    with NodeProcess("attic", tmp_path, peers=[house.node.address]) as attic, ExitStack() as stack:
        words = ["agent", "run", "rules", "house", "--node", attic.address, "--data", str(tmp_path / "far")]
        spawn(stack, sys.executable, "-m", "kvnode", *words, env=environment())
        until(warns, True, "the warning")
        house.start("agent", "run", "rules", "house")
        until(warns, False, "the warning, with a second instance")


def test_a_safety_hold_takes_a_grant_of_its_own(secured):
    hold = "@.holds.home.lamp.set.rules/house:.fire"
    secured.kv("set", hold, '{"value": true}')
    for mode in ("read", "write"):
        secured.kv("grant", "guest", mode, "home.#")
    assert "rules/house.fire" in secured.kv("holds", user="guest").out
    secured.kv("release", "home.lamp.set", "--safety", user="guest", code=4)
    secured.kv("release", "home.lamp.set", "--safety")
    assert secured.kv("holds").out == "nothing is held\n"
