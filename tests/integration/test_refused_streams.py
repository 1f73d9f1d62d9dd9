"""Streams of a client that a real cluster no longer lets in, and of one that only has to wait."""

from __future__ import annotations

import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import AsyncExitStack, ExitStack, contextmanager
from pathlib import Path as FilePath
from typing import Any

import aiohttp
import anyio
import pytest

from kvnode.client import Change, Client, Options, Refused, Unavailable, connect, sync
from kvnode.node.logins import MAX_WAITING
from kvnode.security.logins import new_token
from kvnode.security.statements import GRANT, LOGIN, USER
from kvnode.security.trustset import TrustSet
from kvnode.testing.processes import NodeProcess, environment, free_port
from tests.harness.inprocess import WAIT_S, eventually
from tests.integration.test_rights import PASSWORD, secured
from tests.integration.test_secured_cluster import ADMIN_KEY, cluster

pytestmark = [pytest.mark.anyio, pytest.mark.integration]


@pytest.fixture
def anyio_backend() -> str:
    return "asyncio"


class Program:
    """A running ``kv`` whose output and errors go to one file."""

    def __init__(self, process: subprocess.Popen[bytes], output: FilePath) -> None:
        self.process = process
        self._output = output

    @property
    def said(self) -> str:
        return self._output.read_text()

    async def says(self, text: str) -> None:
        await eventually(lambda: text in self.said)

    async def exit_code(self) -> int:
        await eventually(lambda: self.process.poll() is not None)
        return self.process.returncode


@contextmanager
def running(folder: FilePath, *words: str) -> Iterator[Program]:
    output = folder / f"output-{len(list(folder.glob('output-*')))}"
    env = environment({"XDG_CONFIG_HOME": str(folder / "no-key"), "KV_HELPER": "0"})
    command = [sys.executable, "-m", "kvnode", *words]
    with (
        output.open("wb") as file,
        subprocess.Popen(command, env=env, stdin=subprocess.PIPE, stdout=file, stderr=file) as process,
    ):
        try:
            yield Program(process, output)
        finally:
            process.kill()


async def refusal_of(stream: Any) -> tuple[Refused, list[Any]]:
    """Read a stream to its end, and return the refusal with the items before it."""
    items: list[Any] = []

    async def read() -> None:
        while True:
            items.append(await anext(stream))

    with anyio.fail_after(WAIT_S), pytest.raises(Refused) as raised:
        await read()
    return raised.value, items


async def sign(kv: Client, trust: TrustSet, kind: str, name: str, value: Any) -> None:
    trust.sign(ADMIN_KEY, kind, name, value, 9)
    await kv.trust.put(trust)


async def until_streams(kv: Client, count: int) -> None:
    with anyio.fail_after(WAIT_S):
        while (await kv.status())["clients"]["streams"] < count:  # noqa: ASYNC110  # the node sends no notice
            await anyio.sleep(0.02)


async def test_a_lock_ends_every_stream_without_a_key(tmp_path: FilePath) -> None:
    trust, keys = cluster("a")
    async with AsyncExitStack() as stack:
        node = stack.enter_context(NodeProcess("a", tmp_path, socket=tmp_path / "a.sock"))
        owner = await stack.enter_async_context(connect(node.address))
        await owner.set("home.door", "shut")
        commands = [("watch", "home"), ("event", "watch"), ("wait", "home.window"), ("load", "-")]
        programs = [stack.enter_context(running(tmp_path, *words, "--node", node.listen)) for words in commands]
        loader = programs[-1].process.stdin
        assert loader is not None
        loader.write(b'{"path": "home.loaded", "value": 1}\n')
        loader.flush()
        await owner.wait_for("home.loaded", timeout=WAIT_S)
        await until_streams(owner, 3)

        nobody = f"127.0.0.1:{free_port()}"
        kv = await stack.enter_async_context(connect([node.listen, nobody], identity=None))
        streams = [await stack.enter_async_context(one) for one in (kv.watch(), kv.follow(["#"]), kv.events())]
        mirror = await stack.enter_async_context(kv.mirror("home"))
        blocking = stack.enter_context(sync.connect(node.listen, identity=None)).mirror("home")

        await owner.trust.secure(keys["a"], trust)

        for stream in (*streams, mirror):
            refusal, _ = await refusal_of(stream)
            assert refusal.code == "login_required"
            assert "this cluster is secured" in refusal.message
        await eventually(lambda: not blocking.is_current)
        for read in (lambda: next(blocking), lambda: blocking["home.door"], lambda: mirror.get("home.door")):
            with pytest.raises(Refused):
                read()
        with anyio.fail_after(WAIT_S):
            with pytest.raises(Refused):
                await kv.wait_for("home.window")
            with pytest.raises(Refused):
                async with kv.lock("home.job"):
                    pass
            with pytest.raises(Unavailable):  # as before a client has ever connected
                await kv.get("home.door")
        for program in programs:
            assert await program.exit_code() == 4, program.said
            assert "this cluster is secured" in program.said.splitlines()[-1]


@pytest.mark.parametrize(("kind", "name"), [(LOGIN, "eva.sensor"), (USER, "eva")])
async def test_a_withdrawn_login_ends_its_streams(tmp_path: FilePath, kind: str, name: str) -> None:
    async with (
        secured(tmp_path) as (node, kv, trust, token),
        connect(node.listen, login=("eva", token)) as eva,
        eva.mirror("home") as mirror,
    ):

        async def withdraw_during_lease() -> None:
            async with eva.lease("home.lamp", True, ttl=1):
                await sign(kv, trust, kind, name, None)
                await anyio.sleep_forever()

        with anyio.fail_after(WAIT_S), pytest.raises(Refused):
            await withdraw_during_lease()
        refusal, _ = await refusal_of(mirror)
        assert refusal.message == f"{node.listen}: the login was withdrawn"


async def test_the_end_of_a_visit_ends_its_streams(tmp_path: FilePath) -> None:
    async with (
        secured(tmp_path) as (node, kv, trust, token),
        connect(node.listen, login=("eva", token)) as eva,
        eva.watch("home") as changes,
    ):
        await sign(kv, trust, USER, "eva", {"guest": {"rooms": [], "until": int(time.time()) + 2}})
        refusal, _ = await refusal_of(changes)
        assert refusal.code == "login_required"


async def test_a_refusal_arrives_although_the_node_delays_it(tmp_path: FilePath) -> None:
    async with secured(tmp_path) as (node, _, _, _):
        with pytest.raises(Unavailable, match="not known"):
            async with connect(node.listen, login=("eva", "wrong")):
                pass
        hasty = Options(hello_timeout=0.4)  # less than the pause after one failure
        async with connect(node.listen, login=("eva", "wrong"), patient=True, options=hasty) as eva:
            await eventually(lambda: eva.trust.is_refused)


async def test_a_crowd_of_right_passwords_is_not_refused(tmp_path: FilePath) -> None:
    codes: list[str] = []

    async def log_in(address: str) -> None:
        try:
            async with connect(address, login=("eva", PASSWORD)):
                pass
        except Unavailable as error:
            codes.extend(error.fields.get("codes", ()))
            tasks.cancel_scope.cancel()

    async with secured(tmp_path) as (node, _, _, _), anyio.create_task_group() as tasks:
        for _ in range(2 * MAX_WAITING):
            tasks.start_soon(log_in, node.listen)
    assert "login_required" not in codes


@pytest.mark.parametrize("is_away", [False, True])
async def test_a_withdrawn_right_ends_only_the_streams_that_needed_it(tmp_path: FilePath, is_away: bool) -> None:
    async with secured(tmp_path) as (node, kv, trust, token), AsyncExitStack() as stack:
        await sign(kv, trust, GRANT, "eva", {"rules": [[["home.#", "safe.#"], [], "read"]]})
        eva = await stack.enter_async_context(connect(node.listen, login=("eva", token)))
        wanted = (eva.watch("safe"), eva.follow(["safe.+"], events=False), eva.events("safe"))
        lost = [await stack.enter_async_context(stream) for stream in wanted]
        never_allowed = await stack.enter_async_context(eva.watch("garden"))
        home = await stack.enter_async_context(eva.mirror("home"))
        await kv.send("safe.bell", True)
        for stream in lost:
            await anext(stream)

        trust.sign(ADMIN_KEY, GRANT, "eva", {"rules": [[["#"], ["safe", "garden"], "read"]]}, 9)
        if is_away:  # a change of this field makes the client connect again
            trust.sign(ADMIN_KEY, USER, "eva", {"guest": {"rooms": [], "until": 2**33}}, 9)
        await kv.trust.put(trust)

        for stream in lost:
            refusal, items = await refusal_of(stream)
            assert (refusal.code, refusal.message[:27]) == ("denied", "you may no longer read safe")
            assert not [item for item in items if isinstance(item, Change)]  # nothing seems to be deleted
        await kv.set("home.lamp", True)
        assert (await anext(home)).value is True
        await eventually(lambda: never_allowed.is_current)


async def test_a_node_that_lacks_a_new_login_ends_no_stream(tmp_path: FilePath, caplog: Any) -> None:
    trust, keys = cluster("a", "b")
    token, login = new_token()
    with ExitStack() as stack:
        a, b = (stack.enter_context(NodeProcess(name, tmp_path, socket=tmp_path / f"{name}.sock")) for name in "ab")
        async with connect(a.address) as at_a, connect(b.address) as at_b:
            await at_b.trust.secure(keys["b"], trust)
            trust.sign(ADMIN_KEY, USER, "eva", {"operator": True}, 5)
            trust.sign(ADMIN_KEY, LOGIN, "eva.script", login, 5)
            await at_a.trust.secure(keys["a"], trust)
            async with (
                connect([a.listen, b.listen], login=("eva", token)) as eva,
                eva.mirror("home", wait_s=0, allow_older=True) as home,
            ):
                a.kill()
                await eventually(lambda: "waiting for another node" in caplog.text)
                await at_b.trust.put(trust)
                await at_b.set("home.door", "open")
                with anyio.fail_after(WAIT_S):
                    assert (await anext(home)).value == "open"


async def test_an_agent_that_is_locked_out_says_so_and_keeps_running(tmp_path: FilePath) -> None:
    trust, keys = cluster("a")
    with NodeProcess("a", tmp_path, socket=tmp_path / "a.sock") as node:
        words = ("agent", "run", "job", "house", "--node", node.listen, "--data", str(tmp_path / "job"))
        with running(tmp_path, *words) as agent:
            await agent.says('"configured"')
            async with connect(node.address) as owner:
                await owner.trust.secure(keys["a"], trust)
            await agent.says("the cluster refuses this program")
            await agent.says("to get one, run kv agent install job house")
            assert agent.process.poll() is None


async def test_the_streams_of_the_web_server_end_with_the_reason(tmp_path: FilePath) -> None:
    port = free_port()
    api = f"http://127.0.0.1:{port}/api/v1"
    async with secured(tmp_path) as (node, kv, trust, token), AsyncExitStack() as stack:
        place = ("--listen", f"127.0.0.1:{port}", "--data", str(tmp_path / "web"))
        server = stack.enter_context(running(tmp_path, "web", *place, "--node", node.address))
        await server.says(str(port))
        http = await stack.enter_async_context(aiohttp.ClientSession(headers={"Authorization": f"Bearer eva:{token}"}))
        plain = await stack.enter_async_context(http.get(f"{api}/watch?path=home"))
        steered = await stack.enter_async_context(http.get(f"{api}/watch?steered=true"))
        socket = await stack.enter_async_context(http.ws_connect(f"{api}/socket"))
        await socket.receive()

        await sign(kv, trust, LOGIN, "eva.sensor", None)

        with anyio.fail_after(WAIT_S):
            last_events = [(await response.text()).split("\n\n")[-2] for response in (plain, steered)]
            messages = [message.json() async for message in socket]
        assert last_events[0].startswith("event: problem\n")
        assert all('"code":"login_required"' in event for event in last_events)
        assert messages[-1]["problem"]["code"] == "login_required"
        assert socket.close_code == aiohttp.WSCloseCode.POLICY_VIOLATION
