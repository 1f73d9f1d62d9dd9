"""Commands on a real, secured node: grants, recovery, and users with limited rights."""

from __future__ import annotations

from pathlib import Path

import anyio
import msgspec
import pytest

from kvnode.client import sync
from kvnode.codec import client_messages as p
from kvnode.codec.client import decode_answer, framed
from kvnode.codec.framing import FrameDecoder
from kvnode.testing.processes import NodeProcess
from tests.harness.inprocess import WAIT_S
from tests.support.secured_agents import SecuredHouse
from tests.support.secured_agents import secured as secured

pytestmark = pytest.mark.integration


def guest_acts_as(house: SecuredHouse, name: str) -> bool:
    async def log_in() -> bool:
        auth, decoder = p.Auth("as", msgspec.msgpack.encode([name])), FrameDecoder()
        with anyio.fail_after(WAIT_S):
            async with await anyio.connect_unix(house.address("guest").removeprefix("unix:")) as stream:
                await stream.send(framed(p.ClientHello(p.PROTOCOL_MIN, p.PROTOCOL_MAX, auth=auth)))
                async for data in stream:
                    for frame in decoder.feed(data):
                        answer = decode_answer(frame)
                        return isinstance(answer, p.ServerHello) and answer.principal == name
        return False

    return anyio.run(log_in)


def test_a_user_acts_as_another_only_while_that_is_granted(secured: SecuredHouse) -> None:
    secured.kv("user", "add", "eva", "--group", "family")
    secured.kv("user", "add", "tom")
    assert not guest_acts_as(secured, "eva")
    assert secured.kv("grant", "guest", "as", "family").out == "guest may act as family\n"
    secured.kv("grant", "guest", "read", "home.#")
    assert guest_acts_as(secured, "eva")
    assert not guest_acts_as(secured, "tom")

    secured.kv("grant", "guest", "as", "tom")
    assert secured.kv("revoke", "guest", "as", "family").out == "guest has 1 rule left, and may act as tom\n"
    assert not guest_acts_as(secured, "eva")
    assert guest_acts_as(secured, "tom")
    secured.kv("revoke", "guest", "as", "family", code=1)
    secured.kv("revoke", "guest")
    assert not guest_acts_as(secured, "tom")

    secured.kv("grant", "family", "as", "tom", code=1)
    secured.kv("grant", "guest", "as", "family", "--except", "eva", code=2)
    secured.kv("grant", "guest", "as", "home.#", code=2)


def test_patterns_in_grants_are_normalized_like_paths(secured: SecuredHouse) -> None:
    kitchen = "home.ku\u0308che"
    secured.kv("grant", "guest", "write", "home.#", "--except", kitchen)
    secured.kv("set", kitchen, "1", user="guest", code=4)
    secured.kv("grant", "guest", "write", kitchen)
    secured.kv("set", kitchen, "1", user="guest")
    secured.kv("revoke", "guest", "write", kitchen)
    secured.kv("set", kitchen, "1", user="guest", code=4)


def test_why_works_for_a_user_who_may_not_read_the_rule(secured: SecuredHouse) -> None:
    with sync.connect(secured.address("admin"), author="rules/house.hall") as client:
        client.set("home.lamp", True)
    secured.kv("grant", "guest", "read", "home.#")
    assert "rule      house.hall" in secured.kv("why", "home.lamp", user="guest").out


def test_a_refused_recovery_can_be_repeated(kv_here, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    folder = tmp_path / "kvnode/admin"
    monkeypatch.setattr(
        "kvnode.cli.commands.cluster_admin.read_secret", lambda _: (folder / "recovery-code").read_text().strip()
    )
    with NodeProcess("a", tmp_path, socket=tmp_path / "a.sock") as node:
        assert kv_here("cluster", "provision", node.address).code == 0
        (folder / "key.pem").unlink()
        members = (folder / "trust").rename(tmp_path / "members")
        recover = ("cluster", "recover", "--node", node.address)
        assert kv_here(*recover, "--members", str(members)).code == 2, "the node is already secured"
        assert kv_here(*recover).code == 0
