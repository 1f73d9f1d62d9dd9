"""Names: looked up once for all who ask, within a limit, and never waited for at the end."""

from __future__ import annotations

import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from typing import Any

import anyio
import pytest

from kvnode.testing.processes import COMMAND_TIMEOUT_S, environment
from kvnode.transport import names
from kvnode.transport.names import Unresolved, resolve, silence
from tests.harness.inprocess import WAIT_S, eventually

pytestmark = pytest.mark.anyio


class NameServer:
    """Answers once it is told to; `asked` has every question."""

    def __init__(self) -> None:
        self.asked: list[str] = []
        self.answers = threading.Event()

    def __call__(self, host: str, port: None, **options: Any) -> list[tuple[Any, ...]]:
        self.asked.append(host)
        assert self.answers.wait(WAIT_S)
        if host == "nowhere.lan":
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
        v6 = ("fe80::1", 0, 0, 2)
        return [(socket.AF_INET6, 1, 6, "", v6), (socket.AF_INET, 1, 6, "", ("10.0.0.1", 0))]


@pytest.fixture
def server() -> Iterator[NameServer]:
    found = NameServer()
    yield found
    found.answers.set()


async def test_an_address_needs_no_name_server(server: NameServer) -> None:
    for host in ("127.0.0.1", "::1", "fe80::1%eth0"):
        assert await resolve(host, look_up=server) == (host,)
    assert server.asked == []


async def test_who_asks_for_the_same_name_shares_the_answer(server: NameServer) -> None:
    found = []

    async def ask() -> None:
        found.append(await resolve("b.lan", look_up=server))

    async with anyio.create_task_group() as tasks:
        for _ in range(5):
            tasks.start_soon(ask)
        await anyio.wait_all_tasks_blocked()
        server.answers.set()
    assert found == [("fe80::1%2", "10.0.0.1")] * 5
    assert server.asked == ["b.lan"]


async def test_a_silent_name_server_holds_up_its_name_only(server: NameServer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(names, "LOOKUP_TIMEOUT_S", 0.01)
    for number in range(50):
        with pytest.raises(Unresolved, match="does not resolve: no answer from the name server"):
            await resolve(f"n{number}.lan", look_up=server)
    assert silence("n7.lan", 1.5) == "the name n7.lan does not resolve: no answer from the name server within 1.5 s"
    monkeypatch.undo()
    assert "127.0.0.1" in await resolve("localhost")
    assert silence("localhost", 10) == "no answer within 10 s"


async def test_an_answer_that_comes_late_serves_the_next_attempt(server: NameServer) -> None:
    with anyio.move_on_after(0.01):
        await resolve("b.lan", look_up=server)
    server.answers.set()
    await eventually(lambda: "name server" not in silence("b.lan", 1))
    assert await resolve("b.lan", look_up=server) == ("fe80::1%2", "10.0.0.1")
    assert server.asked == ["b.lan"]


async def test_a_name_that_does_not_exist_is_asked_for_again(server: NameServer) -> None:
    server.answers.set()
    for _ in range(2):
        with pytest.raises(socket.gaierror):
            await resolve("nowhere.lan", look_up=server)
    assert len(server.asked) == 2
    with pytest.raises(socket.gaierror):
        await resolve("x" * 70 + ".lan")


async def test_names_are_looked_up_in_bounded_number(server: NameServer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(names, "MAX_LOOKUPS", 2)
    monkeypatch.setattr(names, "LOOKUP_TIMEOUT_S", 0.01)
    for host in ("a.lan", "b.lan"):
        with pytest.raises(Unresolved):
            await resolve(host, look_up=server)
    with pytest.raises(OSError, match="2 names are already waiting for the name server"):
        await resolve("c.lan", look_up=server)


_SILENT = """
import socket, threading, anyio
socket.getaddrinfo = lambda *arguments, **options: threading.Event().wait()
from kvnode.transport.address import Address
from kvnode.transport import names
from kvnode.transport.connection import DialFailed, ListenFailed
from kvnode.transport.tcp import TcpTransport

async def main():
    try:
        async with TcpTransport(dial_timeout_s=0.1).dial(Address("tcp", "b.lan", 1)):
            pass
    except DialFailed as err:
        print(err)
    names.LOOKUP_TIMEOUT_S = 0.1
    try:
        await TcpTransport().listen(Address("tcp", "b.lan", 1))
    except ListenFailed as err:
        print(err)

anyio.run(main, backend="BACKEND")
"""


@pytest.mark.slow
@pytest.mark.parametrize("backend", ["asyncio", "trio"])
def test_a_process_ends_though_the_name_server_is_silent(backend: str) -> None:
    done = subprocess.run(
        [sys.executable, "-c", _SILENT.replace("BACKEND", backend)],
        env=environment(),
        capture_output=True,
        text=True,
        timeout=COMMAND_TIMEOUT_S,
        check=True,
    )
    line = "b.lan:1: the name b.lan does not resolve: no answer from the name server within 0.1 s\n"
    assert (done.stdout, done.stderr) == (2 * line, "")
