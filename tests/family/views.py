"""The four places where people look. Each returns what it shows of a device, or UNSURE if it shows a doubt."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from typing import Any

from aiohomekit.exceptions import HomeKitException

from kvnode.client import KvError, Unavailable, sync
from tests.agents.homekit.phone import NO_RESPONSE, pair_patiently, phone
from tests.agents.homekit.test_failover import browse, discovered
from tests.failover.lan import ADDRESS, Host, until
from tests.family.devices import Truth
from tests.support.browser import PHONE, Tab, launch, new_tab

UNSURE = "not to be trusted"
ABSENT = "not there"
BRIDGE_AID = 1
_TOUCH_PHONE = {"viewport": PHONE, "has_touch": True, "timezone_id": "Europe/Berlin", "ignore_https_errors": True}


def kv(host: Host, *words: object) -> subprocess.CompletedProcess[str]:
    """Run ``kv`` as the owner at a host, through its socket."""
    command = [sys.executable, "-m", "kvnode", *map(str, words)]
    return subprocess.run(command, env=host.env, capture_output=True, text=True, input="", check=False)


class Tree:
    """The tree at a host, as the Python client reads it."""

    def __init__(self, host: Host) -> None:
        self.name = f"the tree on {host.name}"
        self._host = host

    def look(self, truths: list[Truth]) -> list[Any]:
        try:
            with sync.connect(self._host.node) as client:
                return [self._shown(client, truth) for truth in truths]
        except Unavailable:  # the node is starting again
            return [ABSENT] * len(truths)

    def _shown(self, client: Any, truth: Truth) -> Any:
        try:
            point = client.point(truth.point)
        except KvError:
            return ABSENT
        return point.reading.value if point.verdict.is_fresh else UNSURE


class Why:
    """The answer of ``kv why``. It is asked again about a device whose truth differs from the last answer."""

    name = "kv why"

    def __init__(self, host: Host) -> None:
        self._host = host
        self._answers: dict[str, Any] = {}

    def look(self, truths: list[Truth]) -> list[Any]:
        for truth in truths:
            if self._answers.get(truth.point) != (truth.value if truth.is_reachable else UNSURE):
                self._answers[truth.point] = self._ask(truth.point)
        return [self._answers[truth.point] for truth in truths]

    def _ask(self, point: str) -> Any:
        text = kv(self._host, "why", point).stdout
        if not re.search(r"\bfresh\b", text):
            return UNSURE
        found = re.search(r" = (true|false|-?[\d.]*\d)", text)
        return json.loads(found[1]) if found else text


class Page:
    """The first page in Chromium, at the size of a phone. It is opened once, and reloads only by itself."""

    name = "the page"
    _CARDS = """() => JSON.stringify([...document.querySelectorAll("[data-device]")].map((card) => [
        card.dataset.device,
        {quality: card.dataset.quality, text: card.querySelector(".status").textContent},
    ]))"""

    def __init__(self, token: str) -> None:
        self._stack = ExitStack()
        self._thread = ThreadPoolExecutor(1)  # Playwright stays on one thread
        self._thread.submit(self._open, token).result()

    def _open(self, token: str) -> None:
        browser = self._stack.enter_context(launch(ADDRESS))
        context = browser.new_context(ignore_https_errors=True, locale="en-GB", viewport=PHONE, reduced_motion="reduce")
        self._tab = Tab(context.new_page(), f"https://{ADDRESS}:27580/")
        self._tab.open(f"#login=owner:{token}")

    def tap(self, device: str, role: str, name: str = "") -> None:
        """Tap a control on a device's tile."""

        def tap() -> None:
            self._tab.page.locator(f'[data-device="{device}"]').get_by_role(role, name=name).first.click()

        self._thread.submit(tap).result()

    def on_another_phone(self, login: str, visit: Callable[[Tab], Any], **options: Any) -> Any:
        """Log in on a phone with a touch screen, and return what `visit` does there. `login` is USER:TOKEN."""

        def run() -> Any:
            with new_tab(self._tab.page.context.browser, self._tab.url, **_TOUCH_PHONE | options) as tab:
                tab.open(f"#login={login}")
                return visit(tab)

        return self._thread.submit(run).result()

    def another_phone(self, login: str) -> Callable[[Callable[[Tab], Any]], Any]:
        """Log in on a phone that stays open, and return a function that runs a visit there."""

        def log_in() -> Tab:
            tab = self._stack.enter_context(new_tab(self._tab.page.context.browser, self._tab.url, **_TOUCH_PHONE))
            tab.open(f"#login={login}")
            return tab

        tab = self._thread.submit(log_in).result()
        return lambda visit: self._thread.submit(visit, tab).result()

    def screenshot(self, file: str) -> None:
        self._thread.submit(lambda: self._tab.page.screenshot(path=file)).result()

    def look(self, truths: list[Truth]) -> list[Any]:
        def read() -> str:
            # Unlike evaluate, this outlasts the reload that a change of the household's locale causes.
            return self._tab.page.wait_for_function(self._CARDS).json_value()

        cards = dict(json.loads(self._thread.submit(read).result()))
        return [_read_card(cards[truth.device], truth) if truth.device in cards else ABSENT for truth in truths]

    def close(self) -> None:
        self._thread.submit(self._stack.close).result()


_WORDS = {
    "light": ("off", "on"),
    "switch": ("off", "on"),
    "open": ("closed", "open"),
    "motion": ("no motion", "motion"),
    "leak": ("dry", "wet"),
    "smoke": ("clear", "detected"),
    "lock": ("unlocked", "locked"),
}
"""The page's words for false and true."""
_POSITIONS = {"closed": 0, "open": 100}


def _read_card(card: dict[str, Any], truth: Truth) -> Any:
    if card["quality"] != "fresh":
        return UNSURE
    text = " ".join(card["text"].lower().split())
    if truth.sort in _WORDS:
        no, yes = _WORDS[truth.sort]
        if re.search(rf"\b{no}\b", text):
            return False
        return True if re.search(rf"\b{yes}\b", text) else text
    if text in _POSITIONS:
        return _POSITIONS[text]
    number = re.search(r"\d+(\.\d+)?", text)
    return float(number[0]) if number else text


class AppleHome:
    """aiohomekit as the iPhone. It finds the bridge by mDNS, and pairs with the code from ``kv homekit pair``."""

    name = "Apple Home"
    _SHOWN = {  # noqa: RUF012 - it is not changed
        "light": ("ON", bool),
        "switch": ("ON", bool),
        "cover": ("POSITION_CURRENT", float),
        "door": ("DOOR_STATE_CURRENT", lambda state: {0: 100, 1: 0}.get(state, "moving or stopped")),
        "climate": ("TEMPERATURE_TARGET", float),
        "lock": ("LOCK_MECHANISM_CURRENT_STATE", lambda state: {0: False, 1: True}.get(state, UNSURE)),
        "open": ("CONTACT_STATE", bool),
        "motion": ("OCCUPANCY_DETECTED", bool),
        "leak": ("LEAK_DETECTED", bool),
        "smoke": ("SMOKE_DETECTED", bool),
        "temperature": ("TEMPERATURE_CURRENT", float),
    }

    def __init__(self, host: Host) -> None:
        self._stack = ExitStack()
        self._phone = self._stack.enter_context(phone())
        call = self._phone.portal.call
        controller = call(browse)
        until(lambda: [one.description.addresses for one in call(discovered, controller)] == [[ADDRESS]], "the bridge")
        (bridge,) = call(discovered, controller)
        code = json.loads(kv(host, "--format", "json", "homekit", "pair").stdout)["code"]
        keys = pair_patiently(lambda: call(call(bridge.async_start_pairing, "phone"), code)).pairing_data
        self._phone.pairing = call(controller.load_pairing, "phone", keys)

    def _accessory(self, name: str, characteristic: str) -> str | None:
        named = (one for one in self._phone.numbers if one.lower() == name.lower())
        return next((one for one in named if characteristic in self._phone.numbers[one]), None)

    def accessories(self) -> set[str]:
        """Return the names of all accessories behind the bridge."""
        return {name for name, numbers in self._phone.look().items() if numbers["NAME"][0] != BRIDGE_AID}

    def read(self, name: str, characteristic: str) -> Any:
        try:
            if self._accessory(name, characteristic) is None:
                self._phone.look()
            accessory = self._accessory(name, characteristic)
            return ABSENT if accessory is None else self._phone.read(accessory, characteristic)
        except HomeKitException:  # the bridge is starting again
            return ABSENT

    def write(self, name: str, **values: Any) -> set[int]:
        """Write characteristics, and return the statuses of those that fail."""
        return self._phone.write(self._accessory(name, next(iter(values))), **values)

    def say(self, name: str, **values: Any) -> None:
        """Give a command, as Siri does."""
        failures = self.write(name, **values)
        assert not failures, f"Apple Home could not set {name}: {failures}"

    def look(self, truths: list[Truth]) -> list[Any]:
        try:
            if not all(self._accessory(truth.name, self._SHOWN[truth.sort][0]) for truth in truths):
                self._phone.look()
            return [self._shown(truth) for truth in truths]
        except HomeKitException:  # the bridge is moving to another host
            return [UNSURE] * len(truths)

    def _shown(self, truth: Truth) -> Any:
        characteristic, convert = self._SHOWN[truth.sort]
        accessory = self._accessory(truth.name, characteristic)
        if accessory is None:
            return ABSENT
        value = self._phone.read(accessory, characteristic)
        return UNSURE if value == NO_RESPONSE else convert(value)

    def close(self) -> None:
        self._stack.close()
