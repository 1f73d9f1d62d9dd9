"""Probes of real sockets."""

from __future__ import annotations

import socket

import anyio
import pytest

from kvnode.node.lead import witnesses


@pytest.mark.anyio
@pytest.mark.parametrize("listens", [True, False])
async def test_a_host_that_is_late_itself_does_not_blame_the_witness(listens: bool, monkeypatch: pytest.MonkeyPatch):
    has_answered = False
    with socket.socket() as witness:
        witness.bind(("127.0.0.1", 0))
        if listens:
            witness.listen()
        monkeypatch.setattr(witnesses, "DISCARD_PORT", witness.getsockname()[1])
        monkeypatch.setattr(witnesses, "_is_here", lambda local, remote: False)
        with anyio.move_on_after(0):
            has_answered = await witnesses.Lan(list).answers("127.0.0.1")
    assert has_answered
