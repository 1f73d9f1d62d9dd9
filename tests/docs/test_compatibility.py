"""What the manual promises is true of the code."""

from __future__ import annotations

import re
from importlib import import_module

from kvnode.codec import client_messages
from kvnode.core import messages
from tests.docs.sources import ROOT

PAGE = (ROOT / "docs/reference/compatibility.md").read_text(encoding="utf-8")


def test_the_names_for_new_programs_exist() -> None:
    rows = re.findall(r"(?m)\| `(kv[\w.]+)` \| (.*) \|$", PAGE)
    advised = [(module, name) for module, names in rows for name in re.findall(r"\w+", names)]
    assert ("kvnode.client", "connect") in advised
    assert [(module, name) for module, name in advised if not hasattr(import_module(module), name)] == []


def test_peers_and_clients_can_use_the_promised_protocol() -> None:
    (version,) = re.findall(r"Every node speaks version (\d+)", PAGE)
    for side in (messages, client_messages):
        assert side.PROTOCOL_MIN <= int(version) <= side.PROTOCOL_MAX
