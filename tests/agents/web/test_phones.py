"""The listener for phones stays open across restarts."""

import shutil
from pathlib import Path
from unittest.mock import Mock

import anyio
import pytest
from aiohttp import web

from kvagents.web import phones
from kvagents.web.tls_site import listening_socket

FIXTURE = Path(__file__).parent / "saved/serves-phones"


@pytest.mark.anyio
async def test_a_saved_mark_opens_the_listener(tmp_path, monkeypatch):
    monkeypatch.setattr(phones, "listening_socket", lambda host, port: listening_socket("127.0.0.1", 0))
    async with anyio.create_task_group() as tasks:
        listener = phones.Phones(tmp_path, Mock(), lambda **_: web.Application(), tasks)
        await listener.resume(8000)
        assert listener.url is None
        shutil.copy(FIXTURE, tmp_path)
        await listener.resume(8000)
        assert listener.url.endswith(":8001/")
        await listener.close()
    assert not (tmp_path / FIXTURE.name).exists()
