"""Only an admin can name a new server without ``--allow``."""

from __future__ import annotations

import shutil
from pathlib import Path
from types import SimpleNamespace

import pytest

from kvagents.framework import Failed, Machine
from kvagents.notify.access import ALLOWED, FILE, Access
from kvagents.notify.config import Webhook
from kvnode.client import Client, connect
from kvnode.data.system.private_files import write_private
from tests.harness.served import served_client
from tests.support.live_agent import secured_node

pytestmark = pytest.mark.anyio


def access_of(kv: Client | None, folder: Path) -> Access:
    return Access(Webhook("https://chat.invalid/house"), SimpleNamespace(kv=kv, machine=Machine(folder)))


@pytest.mark.integration
async def test_the_list_counts_only_while_an_operator_has_written_it_last(tmp_path: Path) -> None:
    with secured_node(tmp_path, "notify/house", ("write", "@.allowed.#")) as (node, address):
        async with connect(node.address) as admin, connect(address) as other:
            access = access_of(other, tmp_path)
            await admin.set(ALLOWED, ["chat.invalid"])
            await access.check()
            await other.set(ALLOWED, ["chat.invalid"])
            with pytest.raises(Failed, match="not allowed"):
                await access.check()


async def test_a_cluster_without_users_has_no_admin(tmp_path: Path) -> None:
    async with served_client() as (_, kv):
        await kv.set(ALLOWED, ["chat.invalid"])
        with pytest.raises(Failed, match="not allowed"):
            await access_of(kv, tmp_path).check()


def test_a_stored_login_counts_until_the_secrets_file_has_another(tmp_path: Path) -> None:
    shutil.copy(Path(__file__).parents[2] / "fixtures/house-entries" / FILE, tmp_path)
    machine = access_of(None, tmp_path).machine
    assert machine.secret("chat.invalid") == {"token": "entered"}
    write_private(tmp_path / "secrets.yaml", b"chat.invalid: {token: written}")
    assert machine.secret("chat.invalid") == {"token": "written"}
