"""What the manual promises for 1.x is true of the code."""

from __future__ import annotations

import re

from kvnode.codec import client_messages
from kvnode.core import messages
from tests.docs.sources import ROOT
from tests.support import offered

PAGE = (ROOT / "docs/reference/compatibility.md").read_text(encoding="utf-8")


def test_the_names_for_new_programs_are_offered() -> None:
    rows = re.findall(r"(?m)\| `(kv[\w.]+)` \| (.*) \|$", PAGE)
    advised = {f"name {module}:{name}" for module, names in rows for name in re.findall(r"\w+", names)}
    assert "name kvnode.client:connect" in advised
    assert advised - {line.partition("(")[0] for line in offered.listed()} == set()


def test_peers_and_clients_can_use_the_promised_protocol() -> None:
    (version,) = re.findall(r"Every 1\.x node speaks version (\d+)", PAGE)
    for side in (messages, client_messages):
        assert side.PROTOCOL_MIN <= int(version) <= side.PROTOCOL_MAX
