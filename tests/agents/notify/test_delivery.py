"""Delivery to servers on the loopback interface: aiosmtpd, an HTTP server, and in the proof ntfy itself."""

from __future__ import annotations

import json
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from email import message_from_bytes, policy
from pathlib import Path as FilePath
from typing import Any

import anyio
import httpx2
import pytest
from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult

from kvagents.framework.errors import Failed
from kvagents.framework.machine import Machine
from kvagents.framework.testing.http_server import LocalServer, Response
from kvagents.framework.toolbox.http_client import HttpClient
from kvagents.framework.toolbox.origins import parse_allowed
from kvagents.notify import phone_address
from kvagents.notify.delivery import deliver, secret_names
from kvagents.notify.mail import send_mail
from kvagents.notify.message import Deferred, Notification, Paused, Rejected, ShownButton
from kvagents.web.certificate import OWN, context_of
from kvnode.testing.processes import free_port
from tests.agents.notify.test_agent import T0, plan

MESSAGE = Notification(T0, "Tür offen 🚪\n.\nsecond line", "Küche & Bad", "high")


def send(entry: dict[str, Any], host: str, folder: FilePath, message: Notification = MESSAGE, **secret: Any) -> None:
    (folder / "secrets.yaml").touch(0o600)
    (folder / "secrets.yaml").write_text(json.dumps({host: secret}))
    machine = Machine(folder, options={"allow": parse_allowed(host)})
    (channel,) = plan(entry).bindings.values()

    async def run() -> None:
        async with HttpClient(machine, hidden=secret_names(channel.target)) as http:
            await deliver(channel.target, message, machine, http)

    anyio.run(run)


@pytest.mark.parametrize(
    ("method", "path", "refusal"),
    [
        ("webhook", "/hooks/MARK/json", "Cannot POST /hooks/MARK/json"),
        ("webhook", "/hooks/MARK/json", r'{"path": "\/hooks\/MARK\/json"}'),
        ("webhook", "/hooks/MARK/json", "no route for %2Fhooks%2FMARK%2Fjson"),
        ("webhook", "/hooks/MARKabcdefgh/json", "the hook MARKabcdefgh is not registered"),
        ("webhook", "/send?key=MARK", "wrong key MARK"),
        ("ntfy", "/MARK", "the topic MARK is reserved"),
    ],
)
def test_a_refusal_does_not_repeat_the_secret_address(tmp_path: FilePath, method: str, path: str, refusal: str) -> None:
    with LocalServer(lambda request: Response(refusal.encode(), 404)) as server, pytest.raises(Failed) as failure:
        send({method: server.url + path}, server.host, tmp_path)
    assert "***" in failure.value.message
    assert "MARK" not in failure.value.message


class Mailbox:
    def __init__(self) -> None:
        self.port = free_port()
        self.host = f"localhost:{self.port}"
        self.entry = {"mail": "a@home.invalid, b@home.invalid", "smtp": self.host}
        self.reply = "250 OK"
        self.greeting = ""
        self.mails: list[Any] = []

    async def handle_RCPT(self, server: Any, session: Any, envelope: Any, address: str, options: Any) -> str:
        self.greeting = session.host_name
        if address.startswith("later"):
            return "450 greylisted"
        return "550 unknown" if address.startswith("nobody") else envelope.rcpt_tos.append(address) or "250 OK"

    async def handle_DATA(self, server: Any, session: Any, envelope: Any) -> str:
        self.mails.append(message_from_bytes(envelope.content, policy=policy.default))
        return self.reply


@contextmanager
def mail_server(folder: FilePath, security: str) -> Iterator[Mailbox]:
    def login(*arguments: Any) -> AuthResult:
        return AuthResult(success=tuple(arguments[-1]) == (b"a@home.invalid", b"right"), handled=False)

    box, tls = Mailbox(), context_of(None, None, folder, is_needed=True)
    options = {
        "starttls": {"tls_context": tls, "auth_required": True},
        "tls": {"ssl_context": tls, "auth_require_tls": False},
    }.get(security, {})
    server = Controller(
        box, "127.0.0.1", box.port, ready_timeout=60, server_hostname="x", authenticator=login, **options
    )
    server.start()
    try:
        yield box
    finally:
        server.stop()


@pytest.mark.slow
@pytest.mark.parametrize("security", ["starttls", "tls"])
def test_mail_needs_a_valid_certificate_and_the_right_password(tmp_path: FilePath, security: str):
    with mail_server(tmp_path, security) as box:
        entry, ca = box.entry | {"security": security}, str(tmp_path / OWN)
        with pytest.raises(Failed, match="certificate verify failed"):
            send(entry, box.host, tmp_path, password="right")
        with pytest.raises(Failed, match="refused the user or password"):
            send(entry, box.host, tmp_path, password="wrong", ca=ca)
        send(entry, box.host, tmp_path, password="right", ca=ca)
    (mail,) = box.mails
    assert (mail["Subject"], mail["To"]) == (MESSAGE.title, box.entry["mail"])
    assert mail.get_content().splitlines() == MESSAGE.text.splitlines()


def test_mail_is_not_sent_in_the_clear_or_to_a_server_that_is_not_allowed(tmp_path: FilePath):
    with mail_server(tmp_path, "none") as box:
        with pytest.raises(Failed, match="STARTTLS"):
            send(box.entry, box.host, tmp_path)
        with pytest.raises(Failed, match="would be sent unencrypted"):
            send(box.entry | {"security": "none"}, box.host, tmp_path, password="right")
        with pytest.raises(Failed, match=f"--allow {box.host}"):
            send(box.entry | {"security": "none"}, "", tmp_path)
    assert box.mails == []


@pytest.mark.parametrize("text", ["a\r\nX-Extra: 1", "=?utf-8?q?a=0D=0AX-Extra:_1?="])
def test_a_text_cannot_add_a_mail_header(tmp_path: FilePath, text: str):
    with mail_server(tmp_path, "none") as box:
        send(box.entry | {"security": "none"}, box.host, tmp_path, Notification(T0, text))
    assert "X-Extra" not in box.mails[0]


@pytest.mark.parametrize(
    ("reply", "to", "is_final"),
    [
        ("451 later", "a@b", False),
        ("554 spam", "a@b", True),
        ("250 OK", "nobody@b", False),
        ("250 OK", "a@b,nobody@b", True),
    ],
)
def test_which_mail_is_retried(tmp_path: FilePath, reply: str, to: str, is_final: bool):
    with mail_server(tmp_path, "none") as box:
        box.reply = reply
        with pytest.raises(Failed) as caught:
            send(box.entry | {"security": "none", "mail": to}, box.host, tmp_path)
    assert isinstance(caught.value, Rejected) is is_final


@pytest.mark.parametrize(("status", "is_final"), [(400, True), (403, False), (429, False), (503, False)])
def test_which_requests_are_retried(tmp_path: FilePath, status: int, is_final: bool):
    with LocalServer(lambda _: Response(status=status)) as server, pytest.raises(Failed) as caught:
        send({"webhook": server.url}, server.host, tmp_path)
    assert isinstance(caught.value, Rejected) is is_final


def test_mail_greets_with_an_address_or_a_full_name_and_names_deferred_recipients(tmp_path: FilePath):
    with mail_server(tmp_path, "none") as box:
        entry = box.entry | {"security": "none", "mail": "a@b,later@b,nobody@b"}
        with pytest.raises(Deferred) as caught:
            send(entry, box.host, tmp_path)
        assert (caught.value.recipients, box.greeting) == (("later@b",), "[127.0.0.1]")
        send(entry | {"helo": "house.example"}, box.host, tmp_path, Notification(T0, "only one", to=("a@b",)))
        assert box.greeting == "house.example"


@pytest.mark.anyio
async def test_a_mail_that_was_given_up_does_not_leave_when_the_cable_is_back(
    tmp_path: FilePath, monkeypatch: pytest.MonkeyPatch
):
    has_begun, has_cable, has_ended = (threading.Event() for _ in range(3))

    def without_cable(*arguments: Any) -> None:
        has_begun.set()
        has_cable.wait(60)
        try:
            send_mail(*arguments)
        finally:
            has_ended.set()

    monkeypatch.setattr("kvagents.notify.delivery.send_mail", without_cable)
    with mail_server(tmp_path, "none") as box:
        (channel,) = plan(box.entry | {"security": "none"}).bindings.values()
        machine = Machine(tmp_path, options={"allow": parse_allowed(box.host)})
        async with HttpClient(machine) as http, anyio.create_task_group() as tasks:
            tasks.start_soon(deliver, channel.target, MESSAGE, machine, http)
            assert await anyio.to_thread.run_sync(has_begun.wait, 60)
            tasks.cancel_scope.cancel()
        has_cable.set()
        assert await anyio.to_thread.run_sync(has_ended.wait, 60)
    assert box.mails == []


def test_presets_send_the_types_that_their_services_document(tmp_path: FilePath):
    message, key = Notification(T0, "ü" * 1500, "<b>", "urgent"), "u" * 30
    receipts = iter([{"ok": True, "result": {"message_id": 1}}, {"status": 1, "request": "r"}, {"id": 1}])
    with LocalServer(lambda _: Response(next(receipts))) as server:
        for entry in ({"telegram": "-100"}, {"pushover": key}, {"gotify": f"{server.url}/push/"}):
            send(entry | {"server": server.url}, server.host, tmp_path, message, token="12:ab")
    emergency = {"priority": 2, "retry": 60, "expire": 3600}
    assert [(one.path, json.loads(one.body)) for one in server.requests] == [
        ("/bot12:ab/sendMessage", {"chat_id": -100, "text": f"<b>\n{message.text}", "disable_notification": False}),
        ("/1/messages.json", {"token": "12:ab", "user": key, "title": "<b>", "message": "ü" * 1024, **emergency}),
        ("/push/message", {"title": "<b>", "message": message.text, "priority": 10}),
    ]
    assert server.requests[-1].headers["x-gotify-key"] == "12:ab"


@pytest.mark.parametrize(
    ("entry", "status", "body", "pause_s"),
    [
        ({"telegram": 5}, 429, b'{"ok":false,"parameters":{"retry_after":35}}', 35),
        ({"telegram": 5}, 400, b'{"ok":false,"description":"Bad Request: chat not found"}', 300),
        ({"pushover": "u" * 30}, 400, b'{"user":"invalid","status":0}', 300),
        ({"pushover": "u" * 30}, 200, b'{"info":"no active devices to send to","status":1}', 300),
        ({"pushover": "u" * 30}, 403, b"", 300),
        ({"pushover": "u" * 30}, 429, b'{"status":0}', 300),
        ({"pushover": "u" * 30}, 500, b"", 5),
    ],
)
def test_a_message_waits_as_long_as_the_service_asks(
    tmp_path: FilePath, entry: dict[str, Any], status: int, body: bytes, pause_s: int
):
    with LocalServer(lambda _: Response(body, status=status)) as server, pytest.raises(Paused) as caught:
        send(entry | {"server": server.url}, server.host, tmp_path, token="12:ab")
    assert caught.value.pause_s == pause_s


@pytest.mark.parametrize(
    ("method", "answer"),
    [
        ("ntfy", b"<html>Please log in</html>"),
        ("gotify", b""),
        ("telegram", {"ok": False}),
        ("pushover", {"status": 0}),
        ("webhook", {"ok": False, "error": "channel_not_found"}),
    ],
)
def test_status_200_alone_does_not_count_as_sent(tmp_path: FilePath, method: str, answer: Any):
    receivers = {"telegram": 5, "pushover": "u" * 30}
    with LocalServer(lambda _: Response(answer)) as server:
        entry = {method: receivers.get(method, f"{server.url}/house"), "server": server.url}
        with pytest.raises(Failed) as caught:
            send(entry, server.host, tmp_path, token="12:ab")
    assert caught.value.code == "undelivered"
    assert not isinstance(caught.value, Rejected)


def test_a_webhook_gets_json(tmp_path: FilePath):
    with LocalServer(lambda _: Response(status=204)) as server:
        send({"webhook": server.url}, server.host, tmp_path)
        send({"webhook": server.url, "field": "text"}, server.host, tmp_path)
    assert [json.loads(request.body) for request in server.requests] == [
        {"title": MESSAGE.title, "message": MESSAGE.text, "priority": "high", "time": "2026-03-01T12:00:00.000Z"},
        {"text": f"{MESSAGE.title}\n{MESSAGE.text}"},
    ]


def test_secrets_are_filled_into_the_topic_but_not_into_a_title(tmp_path: FilePath):
    with LocalServer(lambda _: Response({"id": "a1", "event": "message"})) as server:
        message = Notification(T0, "text", "{secret:token}")
        send({"ntfy": server.url + "/{secret:topic}"}, server.host, tmp_path, message, topic="t", token="tk_1")
    (request,) = server.requests
    assert (request.path, request.headers["authorization"], request.body) == ("/t", "Bearer tk_1", b"text")
    assert "tk_1" not in request.query["title"]


@pytest.mark.proof
@pytest.mark.needs("ntfy")
def test_a_real_ntfy_server_shows_what_was_sent(tmp_path: FilePath):
    host = f"127.0.0.1:{free_port()}"
    messages = [
        MESSAGE,
        Notification.of({"message": "ü" * 9000, "priority": "urgent"}, T0),
        Notification.of({"a": 1}, T0),
    ]
    command = ["ntfy", "serve", "--listen-http", host, "--visitor-message-daily-limit", "3"]
    with subprocess.Popen(command) as server, httpx2.Client(transport=httpx2.HTTPTransport(retries=7)) as http:
        try:
            http.get(f"http://{host}/v1/health")
            for message in messages:
                send({"ntfy": f"http://{host}/house"}, host, tmp_path, message)
            with pytest.raises(Failed, match="429"):
                send({"ntfy": f"http://{host}/house"}, host, tmp_path)
            got = [json.loads(line) for line in http.get(f"http://{host}/house/json?poll=1").text.splitlines()]
        finally:
            server.kill()
    assert [(one["message"], one.get("title", "")) for one in got] == [(one.text, one.title) for one in messages]
    assert [one.get("priority", 3) for one in got] == [4, 5, 3]


@pytest.mark.parametrize(
    ("listens_at", "more", "expected"),
    [
        ("00000000", {}, "http://192.0.2.5:{port}"),
        ("0100007F", {}, "http://127.0.0.1:{port}"),
        ("0100007F", {"server": "https://ntfy.invalid/"}, "https://ntfy.invalid"),
    ],
)
def test_buttons_post_to_where_phones_reach_a_local_ntfy(tmp_path: FilePath, monkeypatch, listens_at, more, expected):
    monkeypatch.setattr(phone_address, "SOCKET_TABLES", [tmp_path / "tcp"])
    monkeypatch.setattr(phone_address, "lan_address", lambda: "192.0.2.5")
    question = Notification(T0, "Close it?", buttons=(ShownButton("Yes", "token"),))
    with LocalServer(lambda _: Response({"id": "a1", "event": "message"})) as server:
        (tmp_path / "tcp").write_text(
            f"sl local remote st\n0: {listens_at}:{server.server_port:04X} 00000000:0000 0A\n"
        )
        send({"ntfy": f"{server.url}/family", **more}, server.host, tmp_path, question)
    (button,) = json.loads(server.requests[0].query["actions"])
    assert button["url"] == expected.format(port=server.server_port) + "/family-answers"
