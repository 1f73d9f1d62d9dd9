"""The programs of a usual house do not load the large libraries that they have no use for."""

from __future__ import annotations

import subprocess
import sys

import pytest

from kvnode.testing.processes import environment

PLAN = """
import sys
from kvagents.framework.planning.config import Config
from kvagents.framework.running import registry
from kvnode.core.path import Path

for kind, entry in {
    "series": {"pattern": "home.#"},
    "mqtt": {"topic": "lamp", "field": "state", "table": {"ON": True}, "dest": "home.lamp"},
}.items():
    root = Path(("agent", kind, "house"))
    plan = registry.load(kind).plan(Config(root, {root / "one": entry}))
    assert plan.bindings and not plan.problems, plan
print(*sys.modules)
"""


@pytest.mark.integration
def test_usual_entries_need_neither_the_schema_validator_nor_an_http_client() -> None:
    loaded = subprocess.check_output([sys.executable, "-c", PLAN], env=environment(), text=True).split()
    assert {"jsonschema", "httpx2"}.isdisjoint(loaded)
