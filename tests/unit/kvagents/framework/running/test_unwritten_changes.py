"""The file of the changes that wait for a node. Its use is tested in tests/houses/test_reports.py."""

from __future__ import annotations

from datetime import UTC, datetime
from pathlib import Path as FilePath

from kvagents.framework.running.unwritten_changes import parse
from kvnode.core.path import Path


def at(second: int) -> datetime:
    return datetime(2027, 3, 1, 12, 1, second, tzinfo=UTC)


def test_a_file_of_version_1_still_opens() -> None:
    leak = Path(("home", "leak"))
    content = FilePath(__file__).with_name("unwritten-1.json").read_bytes()
    assert parse(content) == (at(40), [(leak, True, at(35)), (leak, False, at(38))])
