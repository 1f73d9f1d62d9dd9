"""A state machine tidies up a real house at random: on the page, by commands, in the files, and in the gateway.

After each step:

1. Every rule switches the same plug as before, or has an error that was announced beforehand.
2. The files of ``kv export`` describe the same house. Every few steps, a second house is started from them.
3. After an export, the plan is empty and no banner shows. It warns only of the rules that have such an error.
4. An undo gives the state before.

The first law is judged at the gateway, by the addresses of the plugs that get commands.
"""

from __future__ import annotations

import json
import re
import tempfile
from collections.abc import Callable
from dataclasses import dataclass
from itertools import count
from pathlib import Path as FilePath
from random import Random
from typing import Any
from urllib.error import HTTPError

import pytest

from kvhouse.planning.applying import load
from kvhouse.planning.checks import check
from kvnode.client import sync
from tests.house.plugs import Plugs, plugs_at
from tests.support.houses import RealHouse, real_house
from tests.support.nodes import wait_for

__all__ = ["real_house"]

ROOMS = ("Bath", "Küche", "Living room")
RULES = "agent.rules.house"
FRESH_EVERY = 12
TICKS_PER_PROBE = 10
"""A rule that runs too often is suspended."""
HOUSE = """\
zone: Europe/Berlin
agents:
  mqtt: {}
values:
  home.armed: {kind: switch, name: Armed, initial: true}  # a helper from the files
  home.probe: {kind: text}
"""


@dataclass
class Plug:
    address: str
    path: str
    word: str
    """It is a part of the plug's name, and of no other."""
    room: str


def values_below(house: RealHouse, *tops: str) -> dict[str, Any]:
    with sync.connect(house.address) as kv:
        return {str(row.path): row.value for top in tops for row in kv.tree(top)}


def decisions(entries: dict[str, Any]) -> dict[str, Any]:
    """Reduce entries to the names, rooms, rules, scenes, helpers, weeks and channels."""
    kept = {}
    for path, value in entries.items():
        if path.startswith(("@.about.", "@.allowed.", "web.rooms", f"{RULES}.", "agent.notify.house.")):
            kept[path] = value
        if path.startswith("@.about.home.weeks."):
            kept[path] = value | {"initial": entries.get(path.removeprefix("@.about."), value["initial"])}
    return kept


def state_of(house: RealHouse) -> dict[str, Any]:
    """Return the decisions, the values of the helpers, and the hardware behind each point."""
    entries = values_below(house, "@.about", "@.allowed", "web", "agent", "home")
    state = decisions(entries)
    for path, value in entries.items():
        if path.startswith("@.about.") and "initial" in value:
            helper = path.removeprefix("@.about.")
            state[helper] = entries.get(helper)
        if path.startswith("agent.mqtt.") and "announced" in value:
            state[value["dest"]] = value["device"]["id"]
    return state


def until_equal(read: Callable[[], Any], wanted: Any, what: str) -> None:
    try:
        wait_for(lambda: read() == wanted, what)
    except AssertionError:
        assert read() == wanted, what


class Tidying:
    """Each public method that :data:`STEPS` lists is one edit."""

    def __init__(self, house: RealHouse, gateway: Plugs, random: Random) -> None:
        self.house = house
        self.gateway = gateway
        self.random = random
        self.plugs: list[Plug] = []
        self.helpers = ["home.armed"]
        self.rules: dict[str, Plug] = {}
        self.announced: set[str] = set()
        self.numbers = count(1)
        link = json.loads(house.kv("--format", "json", "web", "invite", "eva"))["link"]
        self.eva = RealHouse(house.root)
        self.eva.ports = house.ports
        self.eva.page("POST", "session", {"user": "eva", "password": link.partition("#login=eva:")[2]})

    # -- the ways to edit ----------------------------------------------------------------------------------------

    def at(self, path: str) -> Any:
        return values_below(self.house, path).get(path)

    def undoably(self, edit: Callable[[], Any], undo: Callable[[Any], object] | None = None) -> None:
        """Make an edit. Half of the time, undo it, check the fourth law, and make it again."""
        if self.random.random() < 0.5:
            before = state_of(self.house)
            announced = set(self.announced)
            (undo or (lambda done: self.post({"undo": done["undo"]})))(edit())
            until_equal(lambda: state_of(self.house), before, "the state before the edit")
            self.announced = announced
            self.check_rules()
        edit()

    def post(self, body: dict[str, Any]) -> Any:
        answer = self.house.page("POST", "edits", body)
        if answer["done"]:
            return answer
        affected = [row["entry"] for row in answer["affected"]]
        self.announced.update(affected)
        return self.house.page("POST", "edits", body | {"accepted": affected})

    def on_page(self, values: dict[str, Any]) -> None:
        """Write values, of which None deletes."""
        writes = [
            {"path": path} | ({"delete": True} if new is None else {"value": new}) for path, new in values.items()
        ]
        self.undoably(lambda: self.post({"writes": writes}))

    def command(self, *words: object) -> str:
        said = self.house.kv(*words, code=None)
        self.announced.update(re.findall(r"warning: (\S+): the rule .* will ", said))
        return said

    def in_files(self, old: str, new: str) -> bool:
        """Replace a pattern and apply that. If the files are refused, put them back and return False."""
        self.check_export()
        texts = {file: file.read_text() for file in self.house.folder.glob("*.yaml")}
        for file, text in texts.items():
            file.write_text(re.sub(old, new, text))
        said = self.command("apply", ".", "--yes")
        if re.search("^applied: ", said, re.MULTILINE):
            return True
        assert "nothing provides" in said, said
        for file, text in texts.items():
            file.write_text(text)
        return False

    def word(self) -> str:
        return f"thing{next(self.numbers)}x"

    def plug(self) -> Plug:
        return self.random.choice(self.plugs) if self.plugs else self.adopt_on_page()

    def helper(self) -> str:
        return self.random.choice(self.helpers) if self.helpers else self.add_helper()

    def paired(self) -> tuple[str, Any]:
        address = self.gateway.pair()
        self.house.until(f"@.mqtt.discovered.house.{address}", bool)
        return address, self.at(f"@.mqtt.discovered.house.{address}")["adopt"]

    def settle(self, plug: Plug) -> None:
        name = self.gateway.names[plug.address]
        self.house.until(f"@.sources.{plug.path}.switch", lambda source: source.get("device", {}).get("name") == name)

    def relabelled(self, plug: Plug, **labels: str) -> tuple[str, dict[str, Any]]:
        return f"@.about.{plug.path}", self.at(f"@.about.{plug.path}") | labels

    # -- building ------------------------------------------------------------------------------------------------

    def adopt_on_page(self) -> Plug:
        address, offer = self.paired()
        word = self.word()
        request = offer["value"] | {"dest": f"home.{word}"}
        self.house.page("PUT", f"entries/{offer['path']}", request)
        return self.place(address, request["dest"], word)

    def adopt_by_command(self) -> Plug:
        address, _ = self.paired()
        self.house.kv("mqtt", "adopt", "house", "#", "home", "--device", address)
        return self.place(address, f"home.{address}", self.word())

    def place(self, address: str, path: str, word: str) -> Plug:
        plug = Plug(address, path, word, self.random.choice(ROOMS))
        self.house.page("PUT", f"entries/@.about.{path}", {"name": f"Old {word}", "area": plug.room, "type": "light"})
        self.settle(plug)
        self.plugs.append(plug)
        self.add_rule(plug, word)
        self.add_rule(plug, self.random.choice([path, f"{path}.switch"]))
        return plug

    def add_rule(self, plug: Plug, target: str) -> None:
        name = f"rule{next(self.numbers)}"
        rule = {
            "when": "home.probe",
            "if": f"{self.helper()} and (value == '{name} on' or value == '{name} off')",
            "do": {target: {"expr": f"value == '{name} on'"}},
        }
        self.on_page({f"{RULES}.{name}": rule if "." in target else rule | {"in": plug.room}})
        self.rules[name] = plug

    def keep_rules_at_stake(self) -> None:
        """Give each plug a rule that has no excuse, so that the first law can still fail."""
        for plug in self.plugs:
            own = {f"{RULES}.{name}" for name, target in self.rules.items() if target is plug}
            if own <= self.announced:
                self.add_rule(plug, self.at(f"@.about.{plug.path}")["name"].split()[-1])
                self.check_rules()

    def add_helper(self) -> str:
        path = f"home.helpers.{self.word()}"
        self.on_page({f"@.about.{path}": {"name": "Holiday", "kind": "switch", "initial": True}, path: True})
        self.helpers.append(path)
        return path

    def add_scene(self) -> None:
        room = self.plug().room
        self.undoably(lambda: self.house.page("POST", "calls/rules.scene", {"room": room}))

    def add_and_edit_week(self) -> None:
        path = f"home.{self.word()}"
        self.on_page({f"@.about.{path}": {"kind": "setpoint", "area": "Bath"}})
        body = {"path": path, "week": {"mon": {"06:00": 21}}, "zone": "Asia/Tokyo"}
        self.undoably(lambda: self.house.page("POST", "calls/rules.week", body))
        slots = [{"day": self.random.randrange(7), "time": "07:30", "value": 19.5}]
        self.undoably(lambda: self.house.page("PUT", f"weeks/home.weeks.{path[5:]}", {"slots": slots}))

    def add_channel(self) -> None:
        server = self.house.url.split("/")[2]
        channel = {"webhook": f"http://{server}/unused", "errors": False}
        self.on_page({"@.allowed.notify": [server], f"agent.notify.house.{self.word()}": channel})

    def order_rooms(self) -> None:
        self.on_page({"web.rooms": self.random.sample(ROOMS, len(ROOMS))})

    # -- renaming and moving -------------------------------------------------------------------------------------

    def rename_on_page(self) -> None:
        plug = self.plug()
        announced = set(self.announced)
        plug.word = self.word()
        self.on_page(dict([self.relabelled(plug, name=plug.word)]))
        assert self.announced == announced, "rules follow a new name"
        self.add_rule(plug, plug.word)

    def rename_by_command(self) -> None:
        entry, about = self.relabelled(self.plug(), name=self.word())
        self.undoably(lambda: self.command("set", entry, json.dumps(about)), lambda _: self.command("undo", entry))

    def rename_in_files(self) -> None:
        name = self.at(f"@.about.{self.plug().path}")["name"]
        self.in_files(f"name: {name}", f"name: {self.word()}")

    def rename_in_gateway(self) -> None:
        plug = self.plug()
        self.gateway.announce(plug.address, self.word())
        self.settle(plug)

    def rename_or_move_as_family(self) -> None:
        plug = self.plug()
        for labels in ({"name": self.word()}, {"area": self.random.choice(ROOMS)}):
            entry, about = self.relabelled(plug, **labels)
            try:
                self.eva.page("POST", "edits", {"writes": [{"path": entry, "value": about}]})
            except HTTPError as refusal:
                with refusal:
                    if b"a rule" not in refusal.read():
                        raise
            else:
                plug.room = about["area"]

    def move_on_page(self) -> None:
        plug = self.plug()
        plug.room = self.random.choice(ROOMS)
        self.on_page(dict([self.relabelled(plug, area=plug.room)]))

    def change_path_of_plug(self) -> None:
        plug = self.plug()
        plug.path = self.changed_path(plug.path)
        self.settle(plug)

    def change_path_of_helper(self) -> None:
        path = self.helper()
        self.helpers[self.helpers.index(path)] = self.changed_path(path)

    def changed_path(self, path: str) -> str:
        if self.house.page("GET", "drift")["paths"]:
            self.check_export()
        new = f"home.{self.word()}"
        self.house.kv("rename", path, new, "--yes")
        return new

    # -- replacing and deleting ----------------------------------------------------------------------------------

    def replace_by_command(self) -> None:
        plug = self.plug()
        plug.address, _ = self.paired()
        self.command("mqtt", "replace", plug.path, plug.address)
        self.settle(plug)

    def remove_on_page(self) -> None:
        plug = self.plug()
        self.check_export()  # which gives each device a request
        for path, entry in values_below(self.house, "agent.mqtt").items():
            if entry.get("adopt_device") == f"zigbee2mqtt_{plug.address}":
                self.on_page({path: entry | {"enabled": False}, f"@.about.{plug.path}": None})
        wait_for(lambda: f"{plug.path}.switch" not in state_of(self.house), "the removal")
        self.plugs.remove(plug)

    def delete_helper_on_page(self) -> None:
        path = self.helper()
        self.on_page({f"@.about.{path}": None, path: None})
        self.helpers.remove(path)

    def delete_helper_by_command(self) -> None:
        path = self.helper()
        self.command("delete", path)
        self.check_rules()
        entry = f"@.about.{path}"
        self.undoably(lambda: self.command("delete", entry), lambda _: self.command("undo", entry))
        self.helpers.remove(path)

    def delete_helper_in_files(self) -> None:
        path = self.helper()
        if self.in_files(rf"(?m)^  {re.escape(path)}:.*\n(?:    .*\n)*", ""):
            self.helpers.remove(path)

    def delete_rule(self) -> None:
        name = self.random.choice(sorted(self.rules))
        self.on_page({f"{RULES}.{name}": None})
        del self.rules[name]

    # -- the laws ------------------------------------------------------------------------------------------------

    def check_rules(self) -> None:
        for name, plug in self.rules.items():
            self.check_rule(name, plug)

    def check_rule(self, name: str, plug: Plug) -> None:
        self.gateway.switched.clear()
        turns = count()

        def holds() -> bool:
            errors = [row for row in kv.tree(f"@.errors.rules.house.{name}") if not row.value["resolved"]]
            if errors:
                return f"{RULES}.{name}" in self.announced
            if plug.address in self.gateway.switched:
                runs = kv.get(f"@.rules.house.{name}").value["runs"]
                if runs and runs[0]["time"] >= began:
                    return list(runs[0]["wrote"]) == [f"{plug.path}.switch"]
            turn, tick = divmod(next(turns), TICKS_PER_PROBE)
            if not tick:
                kv.set("home.probe", f"{name} {'off' if turn % 2 else 'on'}")
            return False

        with sync.connect(self.house.address) as kv:
            kv.set("home.probe", "")
            began = kv.get("home.probe").time
            try:
                wait_for(holds, f"{name} to switch {plug}")
            except AssertionError as error:
                error.add_note("\n".join([self.house.kv("rules", "trace", name), self.house.kv("errors")]))
                raise

    def check_export(self) -> None:
        self.house.kv("export", ".")
        lines = self.house.kv("plan", ".", code=None).splitlines()
        broken = [f": {entry.rpartition('.')[2]}: " for entry in self.announced]
        assert [line for line in lines if not any(name in line for name in broken)] == ["no changes"]
        assert self.house.page("GET", "drift") == {"paths": []}

    def check_copy(self, *, starts: bool) -> None:
        with tempfile.TemporaryDirectory(prefix="kv") as root:
            fresh = RealHouse(FilePath(root))
            self.house.kv("export", fresh.folder)
            state = state_of(self.house)
            files = check(load(fresh.folder)).house
            assert decisions({str(path): value for path, value in files.entries.items()}) == decisions(state)
            assert files.zone == "Europe/Berlin"
            if starts:
                with fresh.up("--free-ports"), plugs_at(fresh) as gateway:
                    for address, name in self.gateway.names.items():
                        gateway.announce(address, name)
                    until_equal(lambda: state_of(fresh), state, "the same house")


STEPS = (
    Tidying.adopt_on_page,
    Tidying.adopt_by_command,
    Tidying.add_helper,
    Tidying.add_scene,
    Tidying.add_and_edit_week,
    Tidying.add_channel,
    Tidying.order_rooms,
    Tidying.rename_on_page,
    Tidying.rename_by_command,
    Tidying.rename_in_files,
    Tidying.rename_in_gateway,
    Tidying.rename_or_move_as_family,
    Tidying.move_on_page,
    Tidying.change_path_of_plug,
    Tidying.change_path_of_helper,
    Tidying.replace_by_command,
    Tidying.remove_on_page,
    Tidying.delete_helper_on_page,
    Tidying.delete_helper_by_command,
    Tidying.delete_helper_in_files,
    Tidying.delete_rule,
)


@pytest.mark.proof
@pytest.mark.timeout(1200)
@pytest.mark.parametrize("seed", [1, 2])
def test_tidying_up_keeps_the_four_laws(real_house: RealHouse, seed: int) -> None:
    real_house.write(HOUSE)
    random = Random(seed)
    with real_house.up(), plugs_at(real_house) as gateway:
        real_house.log_in()
        machine = Tidying(real_house, gateway, random)
        steps = [Tidying.adopt_by_command, *random.sample(STEPS, len(STEPS)), *random.choices(STEPS, k=2)]
        for number, step in enumerate(steps, 1):
            try:
                step(machine)
                machine.check_copy(starts=number % FRESH_EVERY == 0)
                if random.random() < 0.5:  # otherwise, edits pile up outside the files
                    machine.check_export()
                machine.check_rules()
                machine.keep_rules_at_stake()
            except Exception as error:
                error.add_note(f"after {', '.join(done.__name__ for done in steps[:number])}")
                raise
