"""No operation takes noticeably more calls than are on record, and no program loads noticeably more modules."""

from __future__ import annotations

import pytest

from bench import guard


@pytest.mark.slow
def test_calls_for_each_operation_and_modules_of_each_program() -> None:
    found, record = guard.counts(), guard.on_record()
    assert found.keys() == record.keys()
    assert guard.too_many(found, record) == {}, "python -m bench.guard shows more; see bench/guard.py"


def test_what_takes_more_is_told_beyond_the_slack_only() -> None:
    record = {"put": 100.0, "get": 50.0}
    assert guard.too_many({"put": 105, "get": 53}, record) == {"get": "53, on record are 50"}


def test_calls_are_counted_in_python_and_in_c_and_only_inside() -> None:
    def own() -> int:
        return len("text")

    def counted(times: int) -> int:
        calls = guard.Calls()
        with calls.counted():
            for _ in range(times):
                own()
        own()
        return calls.count

    assert counted(10) - counted(0) == 20
