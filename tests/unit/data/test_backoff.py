"""Exponential back-off."""

from __future__ import annotations

from kvnode.data.system.backoff import backoff_s


def test_delays_double_up_to_the_longest_and_never_overflow():
    assert [backoff_s(retries, 0.5, 3) for retries in (0, 1, 2, 3, 10**9)] == [0.5, 1, 2, 3, 3]
