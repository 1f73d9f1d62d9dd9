"""Logins that the web servers of several hosts share."""

from __future__ import annotations

import pytest

from kvagents.web.remembered import Remembered
from tests.support.virtual_node import VirtualNode, anyio_backend

__all__ = ["anyio_backend"]


@pytest.mark.anyio
async def test_a_login_and_a_logout_hold_on_every_host():
    node = VirtualNode()
    async with node.connect() as kv:
        attic, cellar = Remembered(kv=kv), Remembered(kv=kv)
        await attic.add("cookie", "eva", "her password")
        assert "her password" not in repr(node.entries)
        await cellar.refresh("cookie")
        assert cellar.find("cookie") == ("eva", "her password")
        await cellar.forget("cookie")
        await attic.refresh("cookie")
        assert attic.find("cookie") is None
