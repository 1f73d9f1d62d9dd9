"""The examples of tests/agents/web/examples.json as entries, for the judge."""

from __future__ import annotations

import json
from datetime import UTC, datetime, timedelta
from pathlib import Path as FilePath
from types import SimpleNamespace
from typing import Any

from kvnode.core.path import Path

EXAMPLES = json.loads((FilePath(__file__).parents[1] / "agents/web/examples.json").read_text(encoding="utf-8"))
NOW = datetime(2026, 1, 1, tzinfo=UTC)
SOURCE = {"agent": "a/b", "config": Path.parse("agent.a.b.bus.x"), "stale_after": None}


def ago(seconds: float) -> datetime:
    return NOW - timedelta(seconds=seconds)


def entries_of(case: dict[str, Any]) -> tuple[Any, Any, Any]:
    """The source entry, the write and the status of an example of ``verdicts``."""
    source = None if case.get("source", {}) is None else SOURCE | case.get("source", {})
    if "withdrawn" in case:
        source = {"withdrawn": case["withdrawn"], "since": NOW}
    written = None
    if case.get("age", 1) is not None:
        time, author = ago(case.get("age", 1)), case.get("author", "a/b")
        written = SimpleNamespace(time=time, author=author, until=None, expired="expired" in case)
    if case.get("status", {}) is None:
        return source, written, None
    down = (
        [{"path": Path.parse(case["down"][0]), "quality": case["down"][1], "reason": "cause"}] if "down" in case else []
    )
    status = {"state": "running", "every": 60, "seen": 1, "since": 999, "down": down} | case.get("status", {})
    return source, written, status | {key: ago(status[key]) for key in ("seen", "since")}
