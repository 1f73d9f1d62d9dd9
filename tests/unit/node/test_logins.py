"""A client that logs in to a secured node with a token."""

from __future__ import annotations

import errno
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from unittest.mock import Mock

import pytest

from kvnode.client import Client, Refused, StoreUnavailable, connect
from kvnode.codec import client_messages as p
from kvnode.codec.greeting import MAX_GREETING_BYTES
from kvnode.security.identity import Identity
from kvnode.security.logins import new_token
from kvnode.security.statements import GRANT, LOGIN, USER
from kvnode.security.trustset import TrustSet
from tests.harness.inprocess import WAIT_S
from tests.integration.test_secured_cluster import ADMIN_KEY, cluster
from tests.unit.building.test_service import config, running

pytestmark = pytest.mark.anyio


@asynccontextmanager
async def logged_in(folder: Path) -> AsyncIterator[tuple[Client, TrustSet]]:
    trust, keys = cluster("a")
    token, login = new_token()
    trust.sign(ADMIN_KEY, USER, "eva", {}, 5)
    trust.sign(ADMIN_KEY, LOGIN, "eva.sensor", login, 5)
    trust.sign(ADMIN_KEY, GRANT, "eva", {"rules": [[["home.#"], [], mode] for mode in ("read", "write")]}, 5)
    Identity.create(folder, keys["a"], trust)
    async with (
        running(config(store="sqlite", data=str(folder))) as address,
        connect(str(address), login=("eva", token)) as kv,
    ):
        yield kv, trust


async def test_the_size_limit_of_the_greeting_ends_with_the_login(tmp_path: Path) -> None:
    async with logged_in(tmp_path) as (kv, _):
        value = bytes(2 * MAX_GREETING_BYTES)
        await kv.set("home.photo", value)
        assert (await kv.get("home.photo")).value == value


async def test_an_invalid_path_outside_the_grant_is_refused(tmp_path: Path) -> None:
    async with logged_in(tmp_path) as (kv, _):
        with pytest.raises(Refused) as caught:
            await kv._session.call(p.SendEvent(kv._session.next_id(), ("a\0",), b"\x01", None), WAIT_S)
        assert caught.value.code == "bad_path"


async def test_a_trust_set_that_cannot_be_saved_is_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async with logged_in(tmp_path) as (kv, trust):
        monkeypatch.setattr(Identity, "_write", Mock(side_effect=OSError(errno.ENOSPC, "No space left on device")))
        with pytest.raises(StoreUnavailable, match="No space left"):
            await kv.trust.put([trust.sign(ADMIN_KEY, USER, "tom", {}, 6)])
