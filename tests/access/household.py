"""A real house with one device of each shape, and all the clients by which a person can get at them."""

from __future__ import annotations

import io
import json
import shlex
from collections.abc import Iterator
from contextlib import ExitStack, chdir, closing, contextmanager, redirect_stderr, redirect_stdout, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import patch

import httpx2
from paho.mqtt.client import CallbackAPIVersion
from paho.mqtt.client import Client as Paho

from kvagents.framework.testing.http_server import LocalServer
from kvnode.cli.main import main
from kvnode.client import KvError, sync
from kvnode.security.identity import Identity
from tests.agents.mqtt.test_cluster_users import WAIT_S
from tests.agents.mqtt.test_cluster_users import Client as MqttClient
from tests.agents.notify.telegram import TOKEN, Telegram, buttons_of
from tests.support.commands import Result
from tests.support.houses import RealHouse
from tests.support.nodes import wait_for

HOUSE = """
agents:
  mqtt: {}
  series: {}
  notify.house.chat: {telegram: 1, server: "SERVER"}
values:
  home.hall.lamp: {kind: light, area: Hall, set: true, mqtt: {topic: z/lamp, command_topic: z/lamp/set}}
  home.hall.lock: {kind: lock, area: Hall, set: true, mqtt: {topic: z/lock, command_topic: z/lock/set}}
  home.hall.camera: {kind: motion, area: Hall, mqtt: {topic: z/camera}}
  home.attic.heater:
    {kind: switch, area: Attic, set: orders.heater, mqtt: {topic: z/heater, command_topic: z/heater/set}}
  home.attic.plug: {name: Plug, area: Attic, mqtt: {adopt_device: plug}}
  home.both: {members: [home.hall.lamp, home.attic.heater]}
  home.scenes.lamp: {kind: button, area: Hall}
  home.scenes.lock: {kind: button, area: Hall}
  home.scenes.heater: {kind: button, area: Hall}
  home.scenes.plug: {kind: button, area: Hall}
  home.scenes.night: {kind: button}
  home.weeks.heater: {kind: week}
  home.bell: {kind: button}
"""
RULES = """
rules:
  lamp: {when: home.scenes.lamp, do: {home.hall.lamp: true}}
  lock: {when: home.scenes.lock, do: {home.hall.lock: false}}
  heater: {when: home.scenes.heater, do: {home.attic.heater: true}}
  plug: {when: home.scenes.plug, do: {home.attic.plug: true}}
  night: {when: home.scenes.night, do: {home.hall.lock: true}}
  bell:
    when: home.bell
    do:
      - event: {home.notify: {message: Someone rings., priority: urgent, actions: [Open, Ignore]}}
      - 10 min or until answered
      - {if: answer == 'Open', then: {home.hall.lock: false}}
"""
PLUG = {
    "device": {"identifiers": ["plug"], "name": "Plug"},
    "name": None,
    "unique_id": "plug_switch",
    "state_topic": "z/plug",
    "command_topic": "z/plug/set",
    "payload_on": "true",
    "payload_off": "false",
}


@dataclass
class Thing:
    """A device. `moves` counts how often it has left its state of `rest`."""

    name: str
    path: str
    rest: bool = False
    part: str = ""
    moves: int = 0
    is_at_rest: bool = True

    @property
    def point(self) -> str:
        return self.path + self.part


class Household:
    def __init__(self, house: RealHouse, telegram: Telegram, stack: ExitStack) -> None:
        self.house = house
        self.telegram = telegram
        self.owner = stack.enter_context(sync.connect(house.address))
        self.page = stack.enter_context(httpx2.Client(base_url=f"{house.url}api/v1/", trust_env=False, timeout=WAIT_S))
        things = [
            Thing("lamp", "home.hall.lamp"),
            Thing("lock", "home.hall.lock", rest=True),
            Thing("heater", "home.attic.heater"),
            Thing("plug", "home.attic.plug", part=".switch"),
            Thing("camera", "home.hall.camera"),
        ]
        self.things = {thing.name: thing for thing in things}
        self.tokens: dict[str, str] = {}
        self._connect_devices(stack)

    def _connect_devices(self, stack: ExitStack) -> None:
        login = json.loads(self.kv("mqtt login zigbee2mqtt --topic z --format json").out)
        self.gateway = Paho(CallbackAPIVersion.VERSION2)
        self.gateway.username_pw_set(login["user"], login["password"])
        self.gateway.on_message = self._obey
        self.gateway.connect("127.0.0.1", self.house.ports["broker"])
        self.gateway.loop_start()
        for end in (self.gateway._reset_sockets, self.gateway.loop_stop, self.gateway.disconnect):
            stack.callback(end)
        wait_for(self.gateway.is_connected, "the gateway's login")
        self.gateway.subscribe("z/+/set")
        self.gateway.publish("homeassistant/switch/plug/switch/config", json.dumps(PLUG), retain=True)
        for thing in self.things.values():
            self.gateway.publish(f"z/{thing.name}", json.dumps(thing.rest), retain=True)
            self.house.until(thing.point, thing.rest)

    def _obey(self, gateway: Paho, _: object, message) -> None:
        thing = self.things[message.topic.split("/")[1]]
        is_at_rest = json.loads(message.payload) == thing.rest
        thing.moves += thing.is_at_rest and not is_at_rest
        thing.is_at_rest = is_at_rest
        gateway.publish(f"z/{thing.name}", message.payload, retain=True)

    def kv(self, line: str, *, code: int | None = 0, **variables: str) -> Result:
        """Run a command line in this process."""
        out, err = io.StringIO(), io.StringIO()
        environment = patch.dict("os.environ", self.house.env | variables)
        with environment, chdir(self.house.folder), redirect_stdout(out), redirect_stderr(err):
            done = Result(main(shlex.split(line)), out.getvalue(), err.getvalue())
        assert code in (None, done.code), (line, done)
        return done

    def follow_advice(self, warnings: str) -> None:
        """Run the commands that the first warning names."""
        for command in warnings.partition("to end that: ")[2].splitlines()[0].split(" && "):
            self.kv(command.removeprefix("kv "))

    def invite(self, name: str, options: str = "") -> None:
        link = json.loads(self.kv(f"web invite {name} {options} --format json").out)["link"]
        self.tokens[name] = link.rpartition(":")[2]

    def add(self, name: str, options: str = "") -> None:
        self.kv(f"user add {name} {options}")
        self.tokens[name] = self.kv(f"user token {name} phone").out.strip()

    def give_key(self, name: str) -> None:
        folder = self.house.root / name / "kvnode/me"
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        self.kv(f"user invite {name} --file {folder}/invitation")
        Identity.load(folder)

    def reset(self) -> None:
        """Remove all people, and give the family its first rights."""
        for name in self.tokens:
            self.kv(f"user remove {name}", code=None)
        self.tokens.clear()
        for group in ("family", "children", "music"):
            self.kv(f"revoke {group}", code=None)
        for mode in ("read", "write"):
            self.kv(f"grant family {mode} 'home.#'")

    def rename(self, thing: Thing, path: str) -> Result:
        done = self.kv(f"rename {thing.path} {path} --yes")
        thing.path = path
        self.await_rules()
        return done

    def await_rules(self) -> None:
        def has_effects() -> bool:
            status = self.owner.get("@.status.agent.rules.house").value
            listed = {path for effect in status.get("effects", ()) for path, _ in effect["sets"]}
            states = [self.owner.point(thing.point) for thing in self.things.values()]
            commands = {str(state.point.command) for state in states if state.point.command}
            return commands <= listed and all(state.verdict.is_fresh for state in states)

        self.house.until("@.status.agent.rules.house", bool)
        wait_for(has_effects, "the scenes")
        for rule in ("lamp", "lock", "heater", "plug", "night", "bell"):
            wait_for(partial(self._is_running, rule), f"the rule {rule}")

    def _is_running(self, rule: str) -> bool:
        return json.loads(self.kv(f"rules trace {rule} --format json").out)["now"] is not None

    def may(self, name: str, mode: str, path: str) -> str:
        done = self.kv(f"may {name} {mode} {path}", code=None)
        assert (done.code == 0) == done.out.startswith("yes"), done
        return done.out.strip() or f"no: {done.err}"

    def settle(self, thing: Thing, moves: int) -> None:
        """Wait until a device has made that many moves in all, and let the owner put it back."""
        wait_for(lambda: thing.moves >= moves, f"the move of the {thing.name}")
        self.house.until(thing.point, thing.rest == thing.is_at_rest)
        assert self.owner.command(thing.point, thing.rest, timeout=WAIT_S).is_carried_out
        wait_for(lambda: thing.is_at_rest, f"the {thing.name} at rest")
        assert thing.moves == moves

    # Each of these returns True if the person's request was accepted.

    def client(self, name: str):
        return sync.connect(self.house.address, login=(name, self.tokens[name]), author=name)

    def by_python(self, name: str, path: str, value: bool) -> bool:
        return self.accepts(name, lambda client: client.command(path, value))

    def by_write(self, name: str, path: str, value: bool) -> bool:
        return self.accepts(name, lambda client: client.set(self.owner.point(path).point.command, value))

    def accepts(self, name: str, request) -> bool:
        with suppress(KvError), self.client(name) as client:
            request(client)
            return True
        return False

    def by_kv(self, name: str, path: str, value: bool) -> bool:
        own = {"XDG_CONFIG_HOME": str(self.house.root / name), "KV_NODE": f"127.0.0.1:{self.house.ports['node']}"}
        return self.kv(f"set {path} {json.dumps(value)}", code=None, **own).code == 0

    def ask(self, name: str, method: str, route: str, body: object = None) -> httpx2.Response:
        return self.page.request(method, route, json=body, auth=(name, self.tokens[name]))

    def by_http(self, name: str, path: str, value: bool) -> bool:
        return self.ask(name, "POST", f"commands/{path}", value).is_success

    def update_broker(self) -> None:
        """A token that the broker does not know yet makes it ask for the newest rights."""
        token = self.kv("user token zigbee2mqtt probe").out.strip()
        MqttClient(self.house.ports["broker"], "zigbee2mqtt", token).close()

    def mqtt(self, name: str):
        return closing(MqttClient(self.house.ports["broker"], name, self.tokens[name]))

    def by_mqtt(self, name: str, path: str, value: bool) -> bool:
        with self.mqtt(name) as client:
            if client.code != "Success":
                return False
            client.paho.publish(f"kv/{path.replace('.', '/')}", json.dumps(value), qos=1)
            return client.answers.get(timeout=WAIT_S) == "Success"

    def ring(self) -> dict:
        count = len(self.telegram.messages)
        self.owner.command("home.bell", True)
        wait_for(lambda: self.telegram.messages[count:], "the question")
        return self.telegram.messages[count]

    def press(self, message: dict, action: str, name: str) -> str:
        query = self.telegram.press(message, buttons_of(message)[action], name.title())
        wait_for(lambda: query in self.telegram.notices, "the notice")
        return self.telegram.notices[query]


@contextmanager
def running_household() -> Iterator[Household]:
    with TemporaryDirectory(prefix="kv") as root, ExitStack() as stack:
        telegram = Telegram()
        server = stack.enter_context(LocalServer(telegram))
        stack.callback(telegram.hang_up)
        house = RealHouse(Path(root))
        house.write(HOUSE.replace("SERVER", server.url))
        file = house.folder / "house.yaml"
        file.write_text(
            file.read_text().replace("  house:\n", f'  house:\n    notify: {{allow: "{server.host}"}}\n', 1)
        )
        (house.folder / "secrets.yaml").touch(0o600)
        house.write(json.dumps({"notify": {server.host: {"token": TOKEN}}}), "secrets.yaml")
        stack.enter_context(house.up())
        household = Household(house, telegram, stack)
        house.write(RULES, "rules.yaml")
        house.apply()
        household.await_rules()
        yield household
