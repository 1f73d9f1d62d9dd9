"""A client with only a login checks the cluster before it sends it."""

# ruff: noqa: ASYNC240  # the files are tiny

from __future__ import annotations

import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from kvnode.client import Unavailable, connect, known_clusters, parse_address
from kvnode.node.logins import Logins
from kvnode.security.identity import Identity
from kvnode.security.keys import PrivateKey
from kvnode.security.logins import new_token
from kvnode.security.statements import LOGIN, NODE, USER
from kvnode.security.trustset import TrustSet, add_admin, new_set
from kvnode.testing.processes import free_port
from tests.unit.building.test_service import config, running

pytestmark = pytest.mark.anyio

FIXTURE = Path(__file__).parents[2] / "fixtures/known-clusters-1"
OURS, OTHER, ADMIN = (PrivateKey.from_number(number) for number in (41, 43, 42))
SECRET, RECORD = new_token()
"""It names no cluster, so a client treats it as a password, and a node checks it faster."""
TOKEN, TOKEN_RECORD = new_token(OURS.id)


@pytest.fixture
def file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(known_clusters, "config_home", lambda environ: tmp_path / "config")
    return tmp_path / "config/kvnode/known-clusters"


@pytest.fixture
def received(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """The secrets that have reached a node."""
    secrets = []
    check = Logins.check

    async def note(self: Logins, name: str, secret: str, address: str) -> object:
        secrets.append(secret)
        return await check(self, name, secret, address)

    monkeypatch.setattr(Logins, "check", note)
    return secrets


def set_of_cluster(owner: PrivateKey, node: PrivateKey) -> TrustSet:
    trust = new_set(owner, 1)
    add_admin(trust, owner, ADMIN, "test", 2)
    trust.sign(ADMIN, NODE, "a", {"key": node.public}, 3)
    trust.sign(ADMIN, USER, "eva", {}, 3)
    trust.sign(ADMIN, LOGIN, "eva.password", RECORD, 3)
    trust.sign(ADMIN, LOGIN, "eva.script", TOKEN_RECORD, 3)
    return trust


@asynccontextmanager
async def node_of(owner: PrivateKey, folder: Path, port: int = 0, *, is_member: bool = True) -> AsyncIterator[str]:
    key = PrivateKey.generate()
    data = folder / key.id.hex()
    Identity.create(data, key, set_of_cluster(owner, key if is_member else PrivateKey.generate()))
    async with running(config(store="sqlite", data=str(data), listen=f"127.0.0.1:{port}")) as address:
        yield str(address)


async def log_in(address: str | list[str], secret: str = SECRET) -> None:
    async with connect(address, login=("eva", secret)) as kv:
        assert kv.user == "eva"


async def test_a_token_goes_only_to_a_member_of_its_cluster(tmp_path: Path, file: Path, received: list[str]) -> None:
    async with node_of(OTHER, tmp_path) as other, node_of(OURS, tmp_path, is_member=False) as copy:
        with pytest.raises(Unavailable, match="make a new token"):
            await log_in(other, TOKEN)
        with pytest.raises(Unavailable, match="not a node of the cluster"):
            await log_in(copy, TOKEN)
        assert not received
        async with node_of(OURS, tmp_path) as ours:
            await log_in([other, ours], TOKEN)
    assert received == [TOKEN]
    assert not file.exists()


async def test_a_password_goes_only_to_the_first_cluster(tmp_path: Path, file: Path, received: list[str]) -> None:
    port = free_port()
    async with node_of(OURS, tmp_path, port) as address:
        await log_in(address)
    async with node_of(OTHER, tmp_path) as fallback:
        with pytest.raises(Unavailable, match="not sent the password"):
            await log_in([address, fallback])
    async with node_of(OTHER, tmp_path, port):
        with pytest.raises(Unavailable, match=f"delete the lines with {OURS.id.hex()} from {file}"):
            await log_in(address)
        assert received == [SECRET]
        file.write_text("# edited")
        await log_in(address)
    assert file.read_text() == f"# edited\n{address} {OTHER.id.hex()}\n"


async def test_a_cluster_that_refuses_the_login_is_not_remembered(tmp_path: Path, file: Path) -> None:
    async with node_of(OTHER, tmp_path) as address:
        with pytest.raises(Unavailable, match="not known here"):
            await log_in(address, "x" * 2000)
    assert not file.exists()


async def test_without_a_writable_home_the_process_remembers(
    tmp_path: Path, file: Path, caplog: pytest.LogCaptureFixture
) -> None:
    (tmp_path / "config").touch()
    port = free_port()
    async with node_of(OURS, tmp_path, port) as address:
        await log_in(address)
        await log_in(address)
    assert caplog.text.count("use a token") == 1
    async with node_of(OTHER, tmp_path, port):
        with pytest.raises(Unavailable, match="restart this program"):
            await log_in(address)


def test_stored_clusters_and_tokens_are_read(file: Path) -> None:
    shutil.copytree(FIXTURE, file.parent)
    token = (FIXTURE / "token").read_text().strip()
    for secret, address, cluster in (("", "attic.lan:27590", OURS), ("", "[::1]:27590", OTHER), (token, "b:1", OURS)):
        expected = known_clusters.ExpectedCluster(secret, {})
        expected.check(cluster.id, parse_address(address), [])
        with pytest.raises(Unavailable):
            expected.check(ADMIN.id, parse_address(address), [])
