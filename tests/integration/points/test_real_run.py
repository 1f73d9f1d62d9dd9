"""One model of a point, on real programs: ``make proof-points``.

A lamp on each of five buses is commanded by its own path from ``kv set``, a rule, the page and Home Assistant, while it
works, refuses and is absent. All four must show the same quality and outcome. It all happens in a network of its own.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from kvnode.client import sync
from kvnode.testing.processes import NodeProcess, environment
from tests.agents.gpio.proof import guest
from tests.agents.hass.proof.install import RELEASES, install
from tests.agents.hass.proof.network import only_loopback
from tests.agents.hass.proof.server import HomeAssistant
from tests.agents.web.server import WebProcess
from tests.integration.points.lamps import ABSENT, LAMPS, REFUSING, WORKING, Lamp, spawn, until
from tests.support.browser import launch, new_tab

pytestmark = [
    pytest.mark.proof,
    pytest.mark.integration,
    pytest.mark.timeout(1_800),
    pytest.mark.needs("knxd", "knxtool", "mosquitto", "owserver", "gcc", "chromium", "qemu-system-x86_64"),
]

PAGE_WORDS = {"up to date": "fresh", "no contact with the device": "lost"}


class House:
    """The attic has the users, and the KNX and MQTT agents. The cellar has the other agents, and runs ``kv``."""

    def __init__(self, stack: ExitStack, folder: Path) -> None:
        release = RELEASES["2027.1"]
        install(release)
        guest.download(folder / "guest")
        stack.enter_context(only_loopback())
        self.attic = NodeProcess("attic", folder)
        self.cellar = NodeProcess("cellar", folder, peers=[self.attic.address])
        self.lamps: dict[str, Lamp] = {
            make.kind: make(stack, folder, (self.attic if make.kind in ("knx", "mqtt") else self.cellar).address)
            for make in LAMPS
        }
        stack.enter_context(self.attic)
        stack.enter_context(self.cellar)
        self.kv = stack.enter_context(sync.connect(self.attic.address))
        self._is_retried = False
        """True if the agent repeats the commands that fail at present, as ``kv set`` has last told."""
        self._configure()
        log = stack.enter_context((folder / "attic-programs.log").open("ab"))
        for command in ("mqtt serve --listen 127.0.0.1:1883", "agent run hass house", "agent run rules house"):
            data = folder / command.replace(" ", "-")
            words = [*command.split(), "--node", self.attic.address, "--data", str(data)]
            spawn(stack, sys.executable, "-m", "kvnode", *words, env=environment(), stdout=log, stderr=log)
        self.hass = HomeAssistant(release, folder / "home-assistant")
        stack.enter_context(self.hass.running())
        self.hass.onboard()
        self.hass.add_mqtt("127.0.0.1", 1883)
        web = stack.enter_context(WebProcess(self.attic.address, folder=folder))
        self.tab = stack.enter_context(new_tab(stack.enter_context(launch()), web.url))
        self.tab.allow("409")

    def _configure(self) -> None:
        self.kv.set("agent.hass.house", {"pattern": "home.#"})
        for kind, lamp in self.lamps.items():
            for below, entry in lamp.start().items():
                self.kv.set(f"agent.{kind}.house{below}", entry)
            self.kv.set(f"@.about.{lamp.path}", {"hass": True})
            place = {"in": f"home.{kind}"}
            self.kv.set(f"home.{kind}.wish", "none")
            self.kv.set(f"agent.rules.house.{kind}", {**place, "when": "wish", "do": {"lamp": {"expr": "value"}}})
            self.kv.set(f"agent.rules.house.{kind}_watch", {**place, "while": "lamp or true", "do": {"seen": True}})
            lamp.start_agent()

    # -- the four ways to command -----------------------------------------------------------------------------

    def by_kv(self, lamp: Lamp, value: bool) -> str:
        done = self.cellar.kv("set", lamp.path, json.dumps(value), "--timeout", "20", check=False)
        if lamp.mode == WORKING:
            assert (done.returncode, done.stdout.endswith("(done)\n")) == (0, True), done
        else:
            is_open = "may still be carried out" in done.stderr
            assert is_open or lamp.mode == REFUSING, done
            assert done.returncode == (5 if is_open else 4), done
            self._is_retried = is_open
            word = "still trying" if is_open else "failed"
            assert (done.stderr.count("\n"), f": {word}: " in done.stderr) == (1, True), done
        return "kv"

    def by_rule(self, lamp: Lamp, value: bool) -> str:
        self.kv.send(f"home.{lamp.kind}.wish", value)
        return f"rules/house.{lamp.kind}"

    def by_page(self, lamp: Lamp, value: bool) -> str:
        switch = self.tab.open(f"#/value/{lamp.path}").locator(".hero").get_by_role("switch")
        until(switch.is_checked, not value, "the page's switch")
        switch.click()
        return "web"

    def by_hass(self, lamp: Lamp, value: bool) -> str:
        self.hass.call("light.turn_on" if value else "light.turn_off", lamp.path)
        return "mqtt"

    # -- the four views ---------------------------------------------------------------------------------------

    def why(self, lamp: Lamp) -> dict[str, Any]:
        done = self.cellar.kv("why", lamp.path, "--format", "json", check=False)
        return json.loads(done.stdout) if done.stdout else {}

    def views(self, lamp: Lamp) -> dict[str, tuple[Any, ...]]:
        why = self.why(lamp)
        hero = self.tab.open(f"#/value/{lamp.path}").locator(".hero").inner_text()
        state = self.hass.state(lamp.path)
        trace = json.loads(self.cellar.kv("rules", "trace", f"{lamp.kind}_watch", "--format", "json").stdout)
        complaint = (trace["now"] or {}).get("trouble") or f"{lamp.path} is fresh"
        return {
            "kv": (why.get("quality"), why.get("cause", {}).get("command", {}).get("outcome")),
            "rule": (complaint.removeprefix(f"{lamp.path} is ").partition(" ")[0],),
            "page": (
                next((quality for words, quality in PAGE_WORDS.items() if words in hero), hero),
                hero.partition("Last command: ")[2].partition("\n")[0].partition(":")[0].strip() or None,
            ),
            "hass": ("lost",)
            if state["state"] == "unavailable"
            else (state["attributes"].get("quality"), state["attributes"].get("outcome")),
        }

    def shows(self, lamp: Lamp, quality: str, outcome: str) -> None:
        """Home Assistant shows no attributes of an unavailable entity, and a rule knows only qualities."""
        both = (quality, outcome)
        on_page = (quality, "still trying") if outcome == "failed" and self._is_retried else both
        wanted = {"kv": both, "rule": (quality,), "page": on_page, "hass": (quality,) if quality == "lost" else both}
        until(lambda: self.views(lamp), wanted, f"{lamp.path}, {lamp.mode}")


@pytest.fixture(scope="module")
def house(tmp_path_factory: pytest.TempPathFactory) -> Iterator[House]:
    with ExitStack() as stack:
        yield House(stack, tmp_path_factory.mktemp("house"))


def commanded(house: House, lamp: Lamp, way: Any, value: bool) -> None:
    """Command the lamp, and wait until the tree has the command."""

    def last() -> Any:
        return house.kv.point(lamp.path).command

    before = last()
    author = way(lamp, value)
    until(lambda: last() != before, True, "a new command")
    assert (last().value, last().author.partition("/")[0]) == (value, author.partition("/")[0])


def test_all_show_the_same(house: House) -> None:
    """One test, so that the house is built once."""
    ways = (house.by_kv, house.by_rule, house.by_page, house.by_hass)
    for lamp in house.lamps.values():
        until(lambda lamp=lamp: house.why(lamp).get("quality"), "fresh", f"{lamp.path} at the start", 600)
        house.hass.shows({lamp.path: "off"})
        for number, way in enumerate(ways):
            commanded(house, lamp, way, number % 2 == 0)
            until(lamp.is_on, number % 2 == 0, f"{lamp.path} after {way.__name__}")
            house.shows(lamp, "fresh", "done")
            house.hass.shows({lamp.path: "on" if lamp.is_on() else "off"})
        for mode, quality in ((REFUSING, lamp.quality_when_refusing), (ABSENT, "lost")):
            lamp.become(mode)
            until(lambda lamp=lamp: house.why(lamp).get("quality"), quality, f"{lamp.path}, {mode}")
            for way in ways[:3] if quality == "lost" else ways:  # Home Assistant leaves unavailable entities alone
                commanded(house, lamp, way, True)
                house.shows(lamp, quality, "failed")
                assert not lamp.is_on()
                assert house.kv.get(lamp.path).value is False
        lamp.become(WORKING)
        until(lambda lamp=lamp: house.why(lamp).get("quality"), "fresh", f"{lamp.path}, back")
        commanded(house, lamp, house.by_kv, False)
        house.shows(lamp, "fresh", "done")
    until(lambda: house.cellar.kv("errors", "list", "--format", "jsonl", check=False).stdout, "", "open errors")
