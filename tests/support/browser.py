"""Pages of ``kv web`` in a real Chromium. docs/how-to/add-a-page.md shows how to test a page with these fixtures."""

from __future__ import annotations

import os
import re
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from importlib.resources import files
from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import Browser, ConsoleMessage, Locator, Page, ViewportSize, expect, sync_playwright

from kvnode.testing.processes import NodeProcess
from tests.agents.web.server import WebProcess

__all__ = ["Tab", "chromium", "expect", "tab", "web"]

TIMEOUT_MS = 45_000
DESKTOP: ViewportSize = {"width": 1280, "height": 800}
PHONE: ViewportSize = {"width": 390, "height": 844}
MAX_HEIGHT = 2400
MAX_TAB_STOPS = 200
DISABLED_FEATURES = (
    # Each window would load these popups of its address bar, which takes a CPU second.
    "WebUIOmniboxPopup",
    "WebUIOmniboxAimPopup",
    # This list replaces Playwright's, so it repeats those that concern these tests.
    "AvoidUnnecessaryBeforeUnloadCheckSync",
    "DestroyProfileOnBrowserClose",
    "HttpsUpgrades",
    "LensOverlay",
    "MediaRouter",
    "NetworkTimeServiceQuerying",
    "OptimizationHints",
    "PaintHolding",
    "Translate",
)

WITHOUT_WEBSOCKETS = "window.WebSocket = class extends WebSocket { constructor(url) { super(`${url}-refused`) } }"
"""A script after which the handshake of every WebSocket fails."""

_AXE = """async (options) => (await axe.run(document, {resultTypes: ["violations"], ...options})).violations
  .flatMap((rule) => rule.nodes.map((node) => `${rule.id}: ${node.html.slice(0, 160)}: ${node.failureSummary}`))"""
_OVERFLOWING = """[...document.querySelectorAll("html, main, .sheet-body")]
  .filter((box) => box.scrollWidth > box.clientWidth).map((box) => `${box.localName} is ${box.scrollWidth} px wide`)"""

expect.set_options(timeout=TIMEOUT_MS)


class Tab:
    """A browser tab on one server. `page` is Playwright's; `errors` collects console errors and foreign requests."""

    def __init__(self, page: Page, url: str) -> None:
        self.page = page
        self.url = url
        self.errors: list[str] = []
        self._allowed: list[str] = []
        page.on("console", self._on_console)
        page.on("pageerror", lambda error: self.errors.append(error.stack or error.message))
        page.on("request", lambda request: self._on_request(request.url))
        page.on("websocket", lambda socket: self._on_request(socket.url.replace("ws", "http", 1)))

    def open(self, address: str = "#/") -> Page:
        """Go to an address such as ``#/rules``."""
        self.page.goto(self.url + address)
        self.page.locator("main h1").first.wait_for()
        return self.page

    def allow(self, pattern: str) -> None:
        """Accept console errors that match. Chromium logs one for each refused request: ``allow("412")``."""
        self._allowed.append(pattern)

    def reach(self, target: Locator) -> None:
        """Press Tab until the element has the focus."""
        expect(target).to_be_visible()
        self.settle()  # the last step may still move the focus, or replace the element
        element = target.element_handle()
        for _ in range(MAX_TAB_STOPS):
            if element.evaluate("element => element === document.activeElement"):
                return
            self.page.keyboard.press("Tab")
        pytest.fail(f"the keyboard cannot reach {target}")

    def press(self, target: Locator, key: str = "Enter") -> None:
        """Tab to the element and press a key."""
        self.reach(target)
        self.page.keyboard.press(key)

    def type(self, target: Locator, text: str) -> None:
        """Tab to the field and replace its text."""
        self.press(target, "Control+a")
        self.page.keyboard.insert_text(text)

    def check(self, name: str = "page") -> None:
        """Assert that axe-core finds nothing and nothing scrolls sideways: light on a desktop, dark on a phone.

        With SCREENSHOTS=FOLDER in the environment, both views are saved there.
        """
        if not self.page.evaluate("'axe' in window"):
            self.page.evaluate((files("axe_playwright_python") / "axe.min.js").read_text(encoding="utf-8"))
        for view, size, scheme in (("phone", PHONE, "dark"), ("desktop", DESKTOP, "light")):
            self.page.set_viewport_size(size)
            self.page.emulate_media(color_scheme=scheme)
            self.settle()
            if folder := os.environ.get("SCREENSHOTS"):
                self._save(Path(folder, f"{name}-{view}.png"), size)
            findings = self.page.evaluate(_OVERFLOWING) + self.page.evaluate(_AXE, {"preload": False})
            assert not findings, f"{name} on a {view}:\n" + "\n".join(findings)

    def _save(self, file: Path, size: ViewportSize) -> None:
        """Save the whole page. It scrolls within the window, so the window has to grow."""
        hidden = self.page.locator("main, .sheet-body").last.evaluate(
            "box => (box.scrollTo(0, 0), box.scrollHeight - box.clientHeight)"
        )
        self.page.set_viewport_size({"width": size["width"], "height": min(size["height"] + hidden, MAX_HEIGHT)})
        self.settle()
        self.page.screenshot(path=file)
        self.page.set_viewport_size(size)

    def settle(self) -> None:
        """Wait until pending changes are drawn."""
        self.page.evaluate("async () => { for (let n = 0; n < 3; n++) await new Promise(requestAnimationFrame) }")

    def _on_console(self, message: ConsoleMessage) -> None:
        if message.type == "error" and not any(re.search(pattern, message.text) for pattern in self._allowed):
            self.errors.append(f"{message.text} ({message.location['url']})")

    def _on_request(self, url: str) -> None:
        if not url.startswith((self.url, "data:", "blob:")):
            self.errors.append(f"foreign request: {url}")


@contextmanager
def launch(host: str = "127.0.0.1") -> Iterator[Browser]:
    """The Chromium on the path, headless, and unable to reach any name or address but `host`."""
    args = ["--disable-gpu", "--disable-quic", f"--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE {host}"]
    args.append(f"--disable-features={','.join(DISABLED_FEATURES)}")
    with (
        sync_playwright() as playwright,
        playwright.chromium.launch(executable_path=shutil.which("chromium"), args=args) as browser,
    ):
        yield browser


@contextmanager
def new_tab(browser: Browser, url: str, **options: Any) -> Iterator[Tab]:
    """A tab with its own cookies and storage, which must end without errors."""
    defaults = {"viewport": DESKTOP, "locale": "en-GB", "timezone_id": "UTC", "reduced_motion": "reduce"}
    with browser.new_context(**defaults | options) as context:
        context.set_default_timeout(TIMEOUT_MS)
        opened = Tab(context.new_page(), url)
        yield opened
        assert not opened.errors, "\n".join(opened.errors)


@pytest.fixture(scope="module")
def chromium() -> Iterator[Browser]:
    """One browser per module: Playwright occupies the thread's event loop, which async tests elsewhere need."""
    with launch() as browser:
        yield browser


@pytest.fixture(scope="module")
def web(node: NodeProcess, tmp_path_factory: pytest.TempPathFactory) -> Iterator[WebProcess]:
    """``kv web`` on the module's node."""
    if not node.is_running:
        node.start()
    with WebProcess(node.address, folder=tmp_path_factory.mktemp("web")) as running:
        yield running


@pytest.fixture
def tab(chromium: Browser, web: WebProcess) -> Iterator[Tab]:
    with new_tab(chromium, web.url) as opened:
        yield opened
