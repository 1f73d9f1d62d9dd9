"""Uses the demo house in WebKit, through WebDriver. It runs in namespaces that end its programs with it."""

import json
import subprocess
from contextlib import closing, suppress
from http.client import HTTPConnection
from pathlib import Path

from tests.agents.web.server import demo_house
from tests.failover.lan import until
from tests.support.browser import WITHOUT_WEBSOCKETS

PORT = 4444
VIEWS = {"energy": ".flow", "heat": ".plant", "rules": "article", "inbox": ".version", "tree": ".row", "": ".tile"}
NOTE_ERRORS = """window.errors = [];
  console.error = (error) => errors.push(String(error));
  window.onerror = console.error;
  window.onunhandledrejection = (event) => console.error(event.reason)"""


def post(route, **body):
    with closing(HTTPConnection("127.0.0.1", PORT, timeout=120)) as connection:
        connection.request("POST", route, json.dumps(body))
        response = connection.getresponse()
        value = json.load(response)["value"]
    assert response.status == 200, value
    return value


class WebKit:
    def __init__(self):
        environment = ["env", "LC_ALL=C", "WEBKIT_DISABLE_COMPOSITING_MODE=1"]
        subprocess.Popen(["xvfb-run", "-a", *environment, "dbus-run-session", "WebKitWebDriver", f"--port={PORT}"])
        self._route = ""
        until(self._start_session, "WebKit")

    def _start_session(self):
        binary = next(Path("/usr/lib").glob("*/webkit*gtk-*/MiniBrowser"))
        wanted = {"webkitgtk:browserOptions": {"binary": str(binary), "args": ["--automation"]}}
        with suppress(ConnectionRefusedError):
            self._route = f"/session/{post('/session', capabilities={'alwaysMatch': wanted})['sessionId']}"
        return self._route

    def open(self, url):
        post(f"{self._route}/url", url=url)

    def run(self, script, *args):
        return post(f"{self._route}/execute/sync", script=script, args=args)

    def wait_for(self, selector):
        until(lambda: self.run("return !!document.querySelector(arguments[0])", selector), selector)

    def click(self, selector):
        self.wait_for(selector)
        self.run("document.querySelector(arguments[0]).scrollIntoView({block: 'center'})", selector)
        (element,) = post(f"{self._route}/element", using="css selector", value=selector).values()
        post(f"{self._route}/element/{element}/click")


def tour(browser, url):
    browser.open(url)
    browser.run(NOTE_ERRORS)
    for address, selector in VIEWS.items():
        browser.run("location.hash = arguments[0]", f"#/{address}")
        browser.wait_for(f"main {selector}")
    browser.wait_for("[data-answer=lights][data-colour]")
    browser.click('[data-device="home.heating.power"] a')
    browser.wait_for(".sheet canvas")
    browser.click(".sheet .done")
    browser.wait_for("main:not(:has(.sheet))")

    porch = '[data-device="home.porch.light"]'
    browser.click(f"{porch} input")
    browser.wait_for(f"{porch}.on")
    browser.run(f"{WITHOUT_WEBSOCKETS}; kvnode.live.giveUp()")
    until(lambda: browser.run("return kvnode.live.isCurrent && !document.querySelector('.outage')"), "the event stream")
    browser.click(f"{porch} input")
    browser.wait_for(f"{porch}:not(.on)")
    errors = browser.run("return errors")
    assert not errors, errors


if __name__ == "__main__":
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with demo_house() as address:
        tour(WebKit(), address)
