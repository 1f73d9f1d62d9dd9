"""Requests that wait in the socket of a server that hangs."""

from __future__ import annotations

import json
import signal
import time

import pytest

from kvagents.web.guard import MAX_WAITED_S
from tests.agents.web.server import WebProcess, place


@pytest.mark.slow
def test_a_write_that_has_waited_too_long_is_not_carried_out(node, tmp_path):
    with WebProcess(node.address, folder=tmp_path) as web:
        web.write({"hung.door": "closed"})
        writer, reader, target = web.connection(), web.connection(), f"/api/v1/{place('hung.door')}"
        web.process.send_signal(signal.SIGSTOP)
        try:
            writer.request("PUT", target, '"open"', {"Content-Type": "application/json"})
            reader.request("GET", target)
            time.sleep(MAX_WAITED_S + 0.2)  # the length of the hang
            web.process.send_signal(signal.SIGCONT)
            refusal = writer.getresponse()
            assert (refusal.status, json.load(refusal).get("code")) == (503, "overloaded")
            assert json.load(reader.getresponse())["value"] == "closed"
            assert web.read("hung.door") == "closed"

            writer.request("PUT", target, '"open"', {"Content-Type": "application/json"})
            assert writer.getresponse().status == 200
            assert web.read("hung.door") == "open"
        finally:
            web.process.send_signal(signal.SIGCONT)
            writer.close()
            reader.close()
