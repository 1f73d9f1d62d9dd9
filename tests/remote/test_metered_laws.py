"""The laws of replication in random clusters whose links are all metered."""

from __future__ import annotations

from dataclasses import replace

import pytest

from kvnode.core.messages import METERED
from kvnode.core.replica import Replica
from tests.harness.sim import host, run


def metered_replica(name, *, limits, **options):
    """The simulator waits for a few ordinary checks, so the rare ones are scaled down."""
    limits = replace(limits, metered_check_ms=2 * limits.check_ms)
    return Replica(name, limits=limits, features=(METERED,), **options)


@pytest.mark.proof
@pytest.mark.parametrize("seed", range(1, 101))
def test_the_laws_hold_without_heartbeats(seed, monkeypatch):
    monkeypatch.setattr(host, "Replica", metered_replica)
    assert not run(seed).broken
