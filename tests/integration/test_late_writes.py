"""A write that the network delivers after its program has given up is not carried out.

TCP retransmits the oldest segment first, so the write can arrive well before the cancellation that follows it.
"""

from __future__ import annotations

import select
import socket
import threading
import time
from contextlib import contextmanager

import anyio
import pytest

from kvnode.client import Options, Unavailable, connect
from kvnode.client.sync import connect as connect_blocking
from kvnode.client.time_limits import time_limit
from kvnode.codec import client_messages as p
from kvnode.codec.client import decode_answer
from kvnode.codec.framing import FrameDecoder, frame
from kvnode.testing.processes import NodeProcess, run_kv

pytestmark = [pytest.mark.integration, pytest.mark.slow]

IMPATIENT = Options(grace=0.2)
FURTHER_DELAY_S = 1.5
"""A deadline is late by the time that the hello took, which may be a second on a busy machine."""


class Relay:
    """Passes one connection on to a node, up to the request with the word "unlocked", which it holds back."""

    def __init__(self, listener, node):
        self.address = f"127.0.0.1:{listener.getsockname()[1]}"
        self._listener = listener
        self._node = node
        self._held = None
        self._thread = threading.Thread(target=self._relay, daemon=True)
        self._thread.start()

    def _relay(self):
        decoder = FrameDecoder()
        with self._listener.accept()[0] as client:
            while data := (source := select.select([client, self._node], [], [])[0][0]).recv(1 << 16):
                if source is self._node:
                    client.sendall(data)
                    continue
                for payload in decoder.feed(data):
                    if b"unlocked" in payload:
                        self._held = payload
                    elif self._held is None:
                        self._node.sendall(frame(payload))

    def deliver(self):
        """Deliver the request some time after the client has gone, and return the node's answer."""
        self._thread.join()
        time.sleep(FURTHER_DELAY_S)
        self._node.sendall(frame(self._held))
        return decode_answer(FrameDecoder().feed(self._node.recv(1 << 16))[0])


@contextmanager
def relay_to(node):
    host, _, port = node.listen.rpartition(":")
    with socket.create_server(("127.0.0.1", 0)) as listener, socket.create_connection((host, port)) as upstream:
        yield Relay(listener, upstream)


def with_kv_set(address):
    assert run_kv("set", "door", "unlocked", "--node", address, "--timeout", "1", check=False).returncode


def with_the_blocking_client(address):
    with connect_blocking(address, options=IMPATIENT) as kv, pytest.raises(Unavailable):
        kv.set("door", "unlocked", timeout=0.1)


def as_an_event(address):
    async def send():
        async with connect(address, options=IMPATIENT) as kv:
            with time_limit(1), pytest.raises(Unavailable):
                await kv.send("door", "unlocked")

    anyio.run(send)


@pytest.mark.parametrize("give_up", [with_kv_set, with_the_blocking_client, as_an_event])
def test_a_late_write_is_refused(give_up, tmp_path):
    with NodeProcess("attic", tmp_path) as node, relay_to(node) as relay:
        node.kv("set", "door", "shut")
        give_up(relay.address)
        answer = relay.deliver()
        assert isinstance(answer, p.Fail)
        assert answer.code == "overloaded"
        assert "shut" in node.kv("get", "door").stdout
