"""A secured house under ``kv up`` asks through the real ntfy server, through Telegram, and on the page."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import httpx2
import pytest

from kvagents.framework.testing.http_server import LocalServer
from kvnode.testing.processes import free_port
from tests.agents.notify.telegram import TOKEN, Telegram, buttons_of
from tests.support.houses import RealHouse, real_house
from tests.support.nodes import wait_for

__all__ = ["real_house"]
pytestmark = pytest.mark.integration

HOUSE = """
values:
  home.garage: {kind: open, initial: closed}
  home.closed: {kind: count, initial: 0, adults: true}
rules:
  garage:
    while: home.garage
    do:
      - event: {home.notify: {message: The garage is open., actions: [Close, "Laß {secret:token}, ja;"]}}
      - 10 min or until answered
      - {if: answer == 'Close', then: {home.closed: {expr: home.closed + 1}}}
"""
OTHER = "Laß {secret:token}, ja;"


def write_house(house: RealHouse, channels: dict[str, Any], server: str, secret: dict[str, str]) -> None:
    house.write(HOUSE + f"agents: {json.dumps(channels)}\n")
    file = house.folder / "house.yaml"
    file.write_text(file.read_text().replace("  house:\n", f'  house:\n    notify: {{allow: "{server}"}}\n', 1))
    (house.folder / "secrets.yaml").touch(0o600)
    house.write(json.dumps({"notify": {server: secret}}), "secrets.yaml")


def open_garage(house: RealHouse) -> None:
    for value in ("closed", "open"):
        house.kv("set", "home.garage", value)


def test_telegram_and_the_page(real_house: RealHouse):
    house, telegram = real_house, Telegram()

    def press(message: dict[str, Any], data: str, name: str) -> str:
        query = telegram.press(message, data, name)
        wait_for(lambda: query in telegram.notices, "the notice")
        return telegram.notices[query]

    with LocalServer(telegram) as server:
        channels = {f"notify.house.chat{chat}": {"telegram": chat, "server": server.url} for chat in (1, 2)}
        write_house(house, channels, server.host, {"token": TOKEN})
        with house.up():
            open_garage(house)
            wait_for(lambda: len(telegram.messages) == 2, "both messages")
            first, second = telegram.messages
            own, foreign = buttons_of(second), buttons_of(first)
            assert list(own) == ["Close", OTHER]
            assert (
                press(second, "Close", "Eva") == press(second, foreign["Close"], "Eva") == "This question has expired."
            )
            house.kv("web", "invite", "ben", "--child")
            assert press(second, own["Close"], "Ben") == "Only an adult can answer this question."
            assert press(second, own["Close"], "Eva") == "Close"
            assert press(first, foreign["Close"], "Tom") == "Eva has answered already."
            house.until("home.closed", 1)
            assert "after Eva answered Close via Telegram" in house.kv("why", "home.closed").splitlines()[0]
            wait_for(lambda: not buttons_of(first) and not buttons_of(second), "the removal of the buttons")

            link = house.kv("web", "invite", "mia", "--url", house.url)
            login = ("mia", link.partition("#login=mia:")[2].split()[0])
            open_garage(house)
            wait_for(lambda: len(telegram.messages) == 4, "the second question")
            with httpx2.Client(base_url=f"{house.url}api/v1/", auth=login, trust_env=False) as page:
                rows = page.get("entries", params={"path": "@.inbox"}).json()["rows"]
                (entry,) = (row["path"] for row in rows if "answer" not in row["value"])
                replies = [page.post(f"answers/{entry}", json={"action": "Close"}) for _ in range(2)]
            assert [reply.status_code for reply in replies] == [200, 409]
            house.until("home.closed", 2)
            assert "after mia answered Close via the page" in house.kv("why", "home.closed")

            house.kv("notify", "send", "Dinner?", "--action", "Yes", "--action", "No")
            wait_for(lambda: len(telegram.messages) == 6, "the question from the command line")
            assert press(telegram.messages[-1], buttons_of(telegram.messages[-1])["No"], "Ben") == "No"
            assert (telegram.conflicts, house.kv("--format", "jsonl", "errors", "list")) == (0, "")
        telegram.hang_up()


@contextmanager
def ntfy_server(folder: Path, host: str) -> Iterator[str]:
    """Run ntfy with logins, as the manual sets it up, and provide the token of the house."""
    (folder / "ntfy.yml").write_text(
        f'listen-http: "{host}"\nauth-file: {folder}/users.db\nauth-default-access: deny-all\nweb-root: disable\n'
    )
    environment = {"NTFY_CONFIG_FILE": str(folder / "ntfy.yml"), "NTFY_PASSWORD": "house"}

    def ntfy(*words: str) -> str:
        done = subprocess.run(["env", *map("=".join, environment.items()), "ntfy", *words], capture_output=True)
        assert done.returncode == 0, done.stderr
        return (done.stdout + done.stderr).decode()

    with subprocess.Popen(["ntfy", "serve", "--config", folder / "ntfy.yml"]) as server:
        try:
            with httpx2.Client(transport=httpx2.HTTPTransport(retries=8)) as http:
                http.get(f"http://{host}/v1/health")
            ntfy("user", "add", "house")
            ntfy("access", "house", "family*", "read-write")
            ntfy("access", "everyone", "family-answers", "write-only")
            yield next(word for word in ntfy("token", "add", "house").split() if word.startswith("tk_"))
        finally:
            server.kill()


@pytest.mark.proof
@pytest.mark.needs("ntfy")
def test_the_real_ntfy_and_a_restart(real_house: RealHouse):
    house, host = real_house, f"127.0.0.1:{free_port()}"
    with ntfy_server(house.root, host) as token, httpx2.Client(trust_env=False) as phone:

        def buttons(count: int) -> list[dict[str, Any]]:
            url, login = f"http://{host}/family/json", {"Authorization": f"Bearer {token}"}
            with phone.stream("GET", url, params={"since": "all"}, headers=login, timeout=60) as stream:
                messages = (item for item in map(json.loads, stream.iter_lines()) if "actions" in item)
                last = [next(messages) for _ in range(count)][-1]
            assert token not in str(last)
            return last["actions"]

        def confirmations() -> list[str]:
            reply = phone.get(f"http://{host}/family/json?poll=1", headers={"Authorization": f"Bearer {token}"})
            items = map(json.loads, reply.text.splitlines())
            return [item["message"].splitlines()[0] for item in items if item["message"].startswith("✓")]

        def press(button: dict[str, Any], body: str | None = None) -> None:
            phone.request(
                button.get("method", "POST"), button["url"], content=body or button["body"]
            ).raise_for_status()

        channels = {"notify.house.eva": {"ntfy": f"http://{host}/{{secret:topic}}", "server": f"http://{host}"}}
        write_house(house, channels, host, {"token": token, "topic": "family"})
        with house.up():
            open_garage(house)
            close, other = buttons(1)
            assert [close["label"], other["label"]] == ["Close", OTHER]
            press(close, "Close")
            press(other)
            press(close)
            house.until("@.rules.house.garage", lambda state: "progress" not in state)
            assert house.kv("get", "home.closed") == "0"
            open_garage(house)
            close, other = buttons(2)
        press(close)
        press(close)
        with house.up():
            house.until("home.closed", 1)
            assert "after eva answered Close via ntfy" in house.kv("why", "home.closed").splitlines()[0]
            open_garage(house)
            press(buttons(3)[1])
            house.until("@.rules.house.garage", lambda state: "progress" not in state)
            assert house.kv("get", "home.closed") == "1"
            wait_for(lambda: confirmations() == [f"✓ {OTHER}", "✓ Close", f"✓ {OTHER}"], "one confirmation each")
            assert house.kv("--format", "jsonl", "errors", "list") == ""
