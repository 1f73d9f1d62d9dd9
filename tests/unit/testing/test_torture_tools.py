"""The checker's laws for the tools, on short histories."""

from __future__ import annotations

import json
from typing import Any

import pytest

from tests.harness.torture.checker import check
from tests.harness.torture.history import (
    Added,
    BecameCurrent,
    Copied,
    Counted,
    Fault,
    Held,
    Listed,
    Record,
    Resumed,
    Retired,
    Shown,
    Stored,
    Updated,
)

COUNTER, MAP, PATH = "tools.count.n0", "tools.map.n0", "tools.mirror.a.n1"
ADDITIONS = [Added(1, "a", COUNTER, digit, outcome) for digit, outcome in enumerate(("ok", "info", "fail"))]


def counted(total: str) -> list[Record]:
    return [*ADDITIONS, Counted(2, "a", COUNTER, total, final=True)]


def resumed(*values: int | None, **how: Any) -> list[Record]:
    return [Resumed(1, "a", ((PATH, value),), **how) for value in values]


def shown(*values: int | None) -> list[Record]:
    """Let a broker show values. The writes of 1 and 2 were acknowledged."""
    messages = [Shown(1, "broker", PATH, value, is_message=True) for value in values]
    return [Stored(0, PATH, 1), Stored(0, PATH, 2), *messages]


def held(start: int, token: int) -> list[Record]:
    return [Held(10, 0, "a", "lock", 5), Held(20, start, "a", "lock", token)]


def listed(left: int, right: int, *items: str, total: int = 1_000_000) -> list[Record]:
    rows = {"a.x.amount": left, "sum.x": total, "z.x.amount": right} | {f"{side}.x.item": 1 for side in items}
    return [Listed(1, "a", "listing", tuple((f"tools.transfer.{path}", value) for path, value in rows.items()))]


def read(start: int, total: str) -> Record:
    return Counted(start + 1, "a", COUNTER, total, start=start)


STORED = Added(2, "a", COUNTER, 0, "ok", is_on_disk=True)
CASES: dict[str, tuple[list[Record], dict[str, Any], str | None]] = {
    "an unanswered addition counts": (counted("11"), {}, None),
    "an unanswered addition does not count": (counted("1"), {}, None),
    "an addition is lost": (counted("10"), {}, "counter"),
    "an addition counts twice": (counted("2"), {}, "counter"),
    "a refused addition counts": (counted("101"), {}, "counter"),
    "a counter is refused": ([Counted(1, "a", COUNTER, "", "ambiguous")], {}, "counter"),
    "a counter grows": ([], {f"{COUNTER}.a~{run}": 1 for run in range(4)}, "counter"),
    "a ledger balances": (listed(1, 999_999, "z"), {}, None),
    "a ledger has not arrived": ([Listed(1, "a", "dump", ())], {}, None),
    "a listing joins two amounts": (listed(1, 999_998, "z"), {}, "torn"),
    "a listing lacks the item": (listed(1, 999_999), {}, "torn"),
    "a listing has the item twice": (listed(1, 999_999, "a", "z"), {}, "torn"),
    "a listing has a wrong sum": (listed(1, 999_999, "z", total=7), {}, "torn"),
    "a node that is behind has half a batch": (
        [Listed(1, "a", "dump", (("tools.transfer.a.x.amount", 1),), is_behind=True)],
        {},
        None,
    ),
    "a sum is whole": ([Listed(1, "a", "sums", (("tools.transfer.sum.x", 1_000_000),))], {}, None),
    "a sum is torn": ([Listed(1, "a", "sums", (("tools.transfer.sum.x", 999_999),))], {}, "torn"),
    "a fold shows twice": ([read(3, "2")], {}, "counter"),
    "a fold hides a stored addition": ([STORED, Fault(3, "start", "a"), read(4, "0")], {}, "counter"),
    "a read begins before the addition": ([STORED, read(1, "0")], {}, None),
    "a restore takes an addition": ([STORED, Fault(3, "restore", "a"), read(4, "0")], {}, None),
    "a fold hides what was shown": ([read(1, "10"), read(4, "0")], {}, "counter"),
    "a kill takes what was shown": ([read(1, "10"), Fault(3, "start", "a"), read(4, "0")], {}, None),
    "an update is kept": ([Updated(1, "a", MAP, "k", "ok")], {MAP: {"k": 1}}, None),
    "an update is lost": ([Updated(1, "a", MAP, "k", "ok")], {MAP: {}}, "update"),
    "holders take turns": (held(11, 6), {}, None),
    "holders overlap": (held(9, 6), {}, "lock"),
    "a token shrinks": (held(11, 4), {}, "lock"),
    "a delete is reported": ([Retired(0, PATH), *resumed(1, 1, 2, None)], {}, None),
    "a delete is invented": (resumed(1, None), {}, "state file"),
    "a deleted value returns": ([Retired(0, PATH), *resumed(1, None, 1)], {}, "state file"),
    "a value goes back": (resumed(2, 1), {}, "state file"),
    "a value goes back on request": ([*resumed(2), *resumed(1, allows_older=True), *resumed(1)], {}, None),
    "a failure changes the file": ([Resumed(1, "a", code="behind", is_file_changed=True)], {}, "state file"),
    "the copy ends wrong": (resumed(1, final=True), {PATH: 2}, "state file"),
    "a reader follows": ([Retired(0, PATH), *shown(1, 2, None), Copied(2, "broker")], {}, None),
    "a reader drops an unacknowledged write": (shown(2, 3, 2), {}, None),
    "a reader goes back": (shown(2, 1), {}, "broker"),
    "a reader empties": (shown(1, None), {}, "broker"),
    "a reader revives a value": ([Retired(0, PATH), Stored(0, PATH, None), *shown(2, None, 2)], {}, "broker"),
    "a message is repeated": (shown(1, 1), {}, "broker"),
    "a reader ends wrong": ([*shown(1), Copied(2, "broker")], {PATH: 2}, "broker"),
    "alone, and says so": ([BecameCurrent(1, "a", is_cut=True, is_alone=True, has_probe=False)], {}, None),
    "alone in silence": ([BecameCurrent(1, "a", is_cut=True, is_alone=False, has_probe=False)], {}, "current"),
    "current on old data": ([BecameCurrent(1, "a", is_cut=False, is_alone=True, has_probe=False)], {}, "current"),
}


@pytest.mark.parametrize(("records", "final", "law"), CASES.values(), ids=CASES)
def test_history(records: list[Record], final: dict[str, Any], law: str | None) -> None:
    rows = [{"path": path, "versions": [{"dot": "a~1:1", "value": value}]} for path, value in final.items()]
    violations = check(records, {"a": "\n".join(map(json.dumps, rows))}, {})
    assert {violation.law for violation in violations} == ({law} if law else set())
