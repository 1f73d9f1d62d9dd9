"""Pictures for the manual, of a real Home Assistant that shows this tree.

``python -m tests.agents.hass.proof.pictures`` makes them. It needs what the proof needs (install.py), Debian's
``chromium`` and the Python package ``playwright``.
"""

from __future__ import annotations

import tempfile
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

from playwright.sync_api import Page, sync_playwright

from tests.agents.hass.proof.house import NAME, House
from tests.agents.hass.proof.install import RELEASES, install
from tests.agents.hass.proof.network import only_loopback
from tests.agents.hass.proof.server import HomeAssistant, name_hosts

TARGET = Path(__file__).parents[4] / "docs" / "agents" / "hass"
WIDTH = 820
HEADER = 112
"""What stands above a dashboard."""
DRAWN_MS = 10_000
"""Its pages load their icons after everything else, and do not say when they are done."""


def main() -> None:
    """Make them all."""
    release = RELEASES["2027.1"]
    install(release)
    name_hosts(release)
    TARGET.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="pictures-") as folder, only_loopback():
        house, hass = House(Path(folder)), HomeAssistant(release, Path(folder) / "hass")
        with house.running(), hass.running(), ThreadPoolExecutor() as threads:
            furnish(house)
            hass.onboard()

            def do(call: Callable[..., Any], *args: Any) -> Any:
                return threads.submit(call, *args).result()  # beside the event loop of the browser

            with sync_playwright() as browsers:
                chromium = browsers.chromium.launch(executable_path="/usr/bin/chromium", args=["--no-sandbox"])
                page = chromium.new_page(viewport={"width": WIDTH, "height": WIDTH})
                add_integration(page)
                do(hass.shows, {"home.attic.lamp": "off"})
                switch_lamp(page, house, do)


def furnish(house: House) -> None:
    """An attic, as agents and people would have it."""
    house.says("running")
    house.write({"agent.hass.house": {"pattern": "home.#"}, "@.about.home.attic": {"area": "Upstairs"}})
    house.add("home.attic.temp", 21.5, "temperature", stale_after=660)
    house.add("home.attic.humidity", 48, "humidity", stale_after=660)
    house.add("home.attic.window", False, "open")
    house.add("home.attic.lamp", False, "light", "home.attic.set.lamp")
    house.add("home.attic.blind", 100, "cover", "home.attic.set.blind")


def add_integration(page: Page) -> None:
    """The dialog with its fields filled in."""
    page.goto(f"{HomeAssistant.url}/config/integrations/dashboard/add?domain=mqtt")
    page.get_by_role("button", name="OK").click(timeout=60_000)
    page.get_by_text("Over the network").click()
    for field, text in {"Broker": NAME, "Username": "homeassistant", "Password": "not-a-real-one"}.items():
        page.get_by_role("textbox", name=field).fill(text)
    page.wait_for_timeout(1_000)
    page.screenshot(path=TARGET / "add-mqtt.png", clip={"x": 110, "y": 30, "width": 600, "height": 760})
    page.get_by_role("button", name="Submit").click()
    page.get_by_role("button", name="Finish").click(timeout=60_000)


def switch_lamp(page: Page, house: House, do: Callable[..., Any]) -> None:
    """The dashboard that Home Assistant makes by itself, after a click on the lamp."""
    page.goto(f"{HomeAssistant.url}/home/areas-upstairs")
    page.wait_for_timeout(DRAWN_MS)
    page.get_by_role("button", name="Lamp").last.click()
    do(house.wait_for, "home.attic.set.lamp", True)
    do(partial(house.write, {"home.attic.lamp": True}))
    page.get_by_text("On", exact=True).first.wait_for()
    page.wait_for_timeout(1_000)
    page.screenshot(path=TARGET / "dashboard.png", clip={"x": 0, "y": HEADER, "width": WIDTH, "height": 460})


if __name__ == "__main__":
    main()
