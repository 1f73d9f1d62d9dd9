"""The clients, each used as people use it.

``read`` returns the value that a client shows. ``command`` returns None if the client was told that the command is
carried out, and otherwise the refusal that it got.
"""

from __future__ import annotations

import json
import queue
import re
import ssl
import subprocess
import sys
import urllib.error
import urllib.request
from collections.abc import Callable
from functools import partial
from typing import Any, Protocol

from kvnode.client import KvError, Outcome, sync
from kvnode.client.identity import identity_in
from tests.failover.lan import ADDRESS, until
from tests.family.things import modes, rows
from tests.family.things.rows import ROWS, Row
from tests.family.things.world import World, mqtt_client, payload_of, value_in
from tests.family.views import ABSENT
from tests.support.browser import Tab, expect

WAIT_S = 45
NO_CONTROL = "it offers no control"
_CARRIED_OUT = ("done", "sent", "adjusted")


class Client(Protocol):
    name: str

    def read(self, row: Row) -> Any: ...

    def command(self, row: Row, value: Any) -> str | None: ...


def path_for(client: Client, row: Row) -> str:
    return row.paths.get(client.name, row.path)


def refusal_in(result: dict[str, Any]) -> str | None:
    return None if result["outcome"] in _CARRIED_OUT else f"{result['outcome']}: {result.get('message')}"


class Outcomes:
    """Tells when the agents have answered a command that is about to be sent, for clients that do not wait for that."""

    def __init__(self, world: World, row: Row) -> None:
        self._tree = world.tree
        self._before = {output: self._tree.point(output).command for output in row.outputs}

    def _is_answered(self, output: str) -> bool:
        point = self._tree.point(output)
        before = self._before[output]
        is_new = point.command is not None and (before is None or point.command.dot != before.dot)
        return is_new and point.result.outcome is not Outcome.PENDING

    def refusal(self, status: Callable[[], dict[str, Any]]) -> str | None:
        """Wait until the `status` that a client sees has the agents' answer, and return the refusal in it."""
        if not self._before:
            return None
        until(lambda: all(map(self._is_answered, self._before)), "the answer of the agent", WAIT_S)
        result = self._tree.point(next(iter(self._before))).result
        outcomes = _CARRIED_OUT if result.is_carried_out else (result.outcome,)
        until(lambda: status().get("outcome") in outcomes, f"the outcome {result}", WAIT_S)
        return refusal_in(status())


class Kv:
    """``kv`` in the user's own account on the host, with their key."""

    name = rows.KV

    def __init__(self, world: World, user: str) -> None:
        folder = world.home.folder / user
        keys = folder / "kvnode/me"
        keys.mkdir(parents=True)
        world.home.kv("user", "invite", user, "--file", keys / "invitation")
        identity_in(keys)  # unpacks the invitation
        places = dict.fromkeys(("HOME", "XDG_STATE_HOME", "XDG_CONFIG_HOME", "XDG_RUNTIME_DIR"), str(folder))
        self._env = world.home.admin.env | places | {"KV_NODE": "127.0.0.1:27590"}
        self._enter = world.home.admin.enter

    def _run(self, *words: object) -> subprocess.CompletedProcess[str]:
        command = [*self._enter, sys.executable, "-m", "kvnode", *map(str, words)]
        return subprocess.run(command, env=self._env, capture_output=True, text=True, input="", check=False)

    def read(self, row: Row) -> Any:
        done = self._run("get", row.point if row.mode else row.path, "--format", "json")
        return value_in(done.stdout or done.stderr)

    def command(self, row: Row, value: Any) -> str | None:
        done = self._run("set", path_for(self, row), payload_of(value), "--timeout", WAIT_S)
        return done.stderr if done.returncode else None


class Python:
    name = rows.PYTHON

    def __init__(self, client: sync.SyncClient) -> None:
        self._client = client

    def read(self, row: Row) -> Any:
        reading = self._client.point(row.point if row.mode else row.path).reading
        return ABSENT if reading is None else reading.value

    def command(self, row: Row, value: Any) -> str | None:
        try:
            return refusal_in(self._client.command(path_for(self, row), value, timeout=WAIT_S).row())
        except KvError as error:
            return str(error)


class Http:
    name = rows.HTTP

    def __init__(self, login: str) -> None:
        self._headers = {"Authorization": f"Bearer {login}", "Content-Type": "application/json"}
        context = ssl.create_default_context()
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE  # the house has signed its own certificate
        handlers = urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context)
        self._opener = urllib.request.build_opener(*handlers)

    def _ask(self, route: str, body: bytes | None = None) -> Any:
        request = urllib.request.Request(f"https://{ADDRESS}:27580/api/v1/{route}", body, self._headers)
        with self._opener.open(request) as answer:
            return json.load(answer)

    def read(self, row: Row) -> Any:
        return self._ask(f"points/{row.point if row.mode else row.path}").get("value", ABSENT)

    def command(self, row: Row, value: Any) -> str | None:
        try:
            return refusal_in(self._ask(f"commands/{path_for(self, row)}?wait={WAIT_S}s", json.dumps(value).encode()))
        except urllib.error.HTTPError as error:
            return error.read().decode()


class Mqtt:
    """An MQTT 5 client. A refusal is in the acknowledgement, or in the status below ``$kv/``."""

    name = rows.MQTT

    def __init__(self, world: World, user: str) -> None:
        self._world = world
        self._heard: dict[str, Any] = {}
        self._answers: queue.Queue[Any] = queue.Queue()
        self._client = mqtt_client(world.home, user, "panel")
        self._client.on_message = lambda _, __, message: self._heard.update({message.topic: value_in(message.payload)})
        self._client.on_publish = lambda _, __, ___, reason, ____: self._answers.put(reason)
        self._client.subscribe([("kv/home/#", 1), ("$kv/home/#", 1)])

    def read(self, row: Row) -> Any:
        return self._heard.get(_topic(row.point), ABSENT)

    def command(self, row: Row, value: Any) -> str | None:
        outcomes = Outcomes(self._world, row)
        self._client.publish(_topic(path_for(self, row)), payload_of(value), qos=1)
        reason = self._answers.get(timeout=WAIT_S)
        if reason.is_failure:
            return str(reason)
        return outcomes.refusal(lambda: self._heard[f"${_topic(row.point)}"])


def _topic(path: str) -> str:
    return "kv/" + path.replace(".", "/")


class Page:
    """A phone. It reads a thing's tile, and operates the controls in its details."""

    name = rows.PAGE

    def __init__(self, world: World, login: str) -> None:
        self._on_phone = world.home.page.another_phone(login)

    def read(self, row: Row) -> Any:
        text = " ".join(self._on_phone(partial(_words_of, row)).lower().split())
        shown = [value for value, words in zip(row.values, row.words, strict=True) if re.search(rf"\b{words}\b", text)]
        return shown[0] if len(shown) == 1 else text

    def command(self, row: Row, value: Any) -> str | None:
        return self._on_phone(partial(_operate, row, value))


_WITHOUT_A_TILE = ("gateway", "scene", "week", "remote", "person")


def _tile_of(row: Row) -> str:
    is_part = row in (rows.DIMMED_GROUP, rows.STOPPED_GROUP)
    return f'[data-device="{row.path.rpartition(".")[0] if is_part else row.path}"]'


def _words_of(row: Row, tab: Tab) -> str:
    if row.sort in _WITHOUT_A_TILE:
        return tab.open(f"#/value/{row.point}").locator(".hero .big").inner_text()
    return tab.open("#/").locator(f"{_tile_of(row)} .status").first.text_content()


def _operate(row: Row, value: Any, tab: Tab) -> str | None:
    tab.allow("400|403|409|422|502")
    page = tab.open("#/")
    if row.sort in _WITHOUT_A_TILE:
        tab.open(f"#/value/{row.point}")
    else:
        page.locator(f"{_tile_of(row)} a").first.click()
    expect(page.locator(".hero")).to_be_visible()
    if not row.is_event:
        expect(page.locator(".hero .dot.fresh")).to_be_visible()
    if rows.PAGE in row.refused and not page.locator(".hero").locator("button, input, select").count():
        return NO_CONTROL
    is_write = re.compile(r"(POST|PUT) \S+/(commands|entries|weeks)/")
    with page.expect_response(lambda answer: is_write.match(f"{answer.request.method} {answer.url}")) as sent:
        _use_control(row, value, page)
    if sent.value.ok:
        return None
    expect(page.locator(".toasts")).not_to_be_empty()
    return sent.value.text()


def _use_control(row: Row, value: Any, page: Any) -> None:
    hero = page.locator(".hero")
    step = "Raise" if value == row.values[1] else "Lower"
    if row == rows.STOPPED_GROUP:
        hero.get_by_role("button", name="Stop").click()
    elif row == rows.DIMMED_GROUP:
        hero.get_by_role("slider").fill(str(value))
    elif row.is_event:
        hero.get_by_role("button", name=row.name).click()
    elif row.sort == "week":
        page.get_by_role("button", name="Monday", exact=True).click()
        page.get_by_role("button", name=step).click()
        page.get_by_role("button", name="Save").click()
    elif isinstance(value, bool):
        hero.get_by_role("switch").click()
    elif isinstance(value, str):
        hero.get_by_role("combobox").select_option(value)
    elif row.values == (0, 100):
        hero.get_by_role("button", name=re.compile("^(Up|Open):" if value else "^(Down|Close):")).click()
    else:
        dials = hero.locator(".dial" if row.sort == "climate" else ".control")
        expect(dials).to_have_count(2 if row.mode == "auto" else 1)
        dial = dials.last if row.point.endswith("high") else dials.first
        dial.get_by_role("button", name=step).click()
    if (row.sort, value) in (("lock", False), ("door", 100), ("relay door", 100)):
        page.locator("dialog.question").get_by_role("button", name=re.compile("Unlock|Open")).click()


class AppleHome:
    name = rows.APPLE

    def __init__(self, world: World) -> None:
        self._app = world.home.apple_home

    def read(self, row: Row) -> Any:
        if row.apple is None:
            return row.name if row.name in self._app.accessories() else ABSENT
        shown = self._app.read(row.name, row.apple[0])
        return dict(zip(row.apple_values or row.values, row.values, strict=False)).get(shown, shown)

    def command(self, row: Row, value: Any) -> str | None:
        if row.apple is None:
            return NO_CONTROL
        until(lambda: self._app.read(row.name, row.apple[0]) != ABSENT, f"{row.name} in Apple Home")
        written = (row.apple_values or row.values)[row.values.index(value)]
        failures = self._app.write(row.name, **{row.apple[1]: written})
        return f"status {failures}" if failures else None


class Siri(AppleHome):
    """It writes the mode auto along with each temperature."""

    def command(self, row: Row, value: Any) -> str | None:
        mode = ("off", "heat", "cool", "auto").index(row.mode)
        until(lambda: self._app.read(row.name, "HEATING_COOLING_TARGET") == mode, f"{row.mode} in Apple Home")
        failures = self._app.write(row.name, HEATING_COOLING_TARGET=3, TEMPERATURE_TARGET=value)
        return f"status {failures}" if failures else None


def _setting_rule(row: Row, value: Any) -> dict[str, Any]:
    return {"when": _button(row, value), "do": {row.paths.get(rows.RULE, row.path): value}}


def _button(row: Row, value: Any) -> str:
    return f"home.probe.{row.key}_{row.values.index(value)}"


def add_rules(world: World) -> None:
    """Add a rule that copies each thing's value, and one for each command."""
    button = {"kind": "button", "role": "setting"}
    values: dict[str, Any] = {}
    rules = {}
    for row in (*ROWS, rows.DIMMED_GROUP, rows.STOPPED_GROUP, modes.ROW):
        values[f"look.{row.key}"] = button
        if not row.is_event:
            values[f"seen.{row.key}"] = {}
            copy = {f"seen.{row.key}": {"expr": "thing"}}
            rules[f"read_{row.key}"] = {"use": {"thing": row.point}, "when": f"look.{row.key}", "do": copy}
        if rows.RULE in row.refused:
            continue
        for number, value in enumerate(row.values):
            values[_button(row, value)] = button
            rules[f"set_{row.key}_{number}"] = _setting_rule(row, value)
    world.apply("probes", values=values, rules=rules)
    until(lambda: "home.probe.holiday_1" in world.home.kv("get", "@.status.agent.rules.house"), "the rules")


class Rule:
    """Rules that the user starts with a button. ``kv plan`` refuses a rule, and the point shows the outcome."""

    name = rows.RULE

    def __init__(self, world: World, client: sync.SyncClient) -> None:
        self._world = world
        self._client = client

    def read(self, row: Row) -> Any:
        self._world.tree.set(f"look.{row.key}", True)
        reading = self._world.tree.point(f"seen.{row.key}").reading
        if reading is None:
            return ABSENT
        return f"mon 06:00 {reading.value:g}" if row.sort == "week" else reading.value

    def command(self, row: Row, value: Any) -> str | None:
        if rows.RULE in row.refused:
            rule = _setting_rule(row, value) | {"when": f"look.{row.key}"}
            return self._world.home.refusal_of(json.dumps({"rules": {"refused": rule}}))
        outcomes = Outcomes(self._world, row)
        try:
            self._client.set(_button(row, value), True)
        except KvError as error:
            return str(error)
        return outcomes.refusal(lambda: self._client.point(row.outputs[0]).result.row())
