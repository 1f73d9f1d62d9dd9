"""A node has a file descriptor for every connection that its settings allow."""

from __future__ import annotations

import resource

import pytest

from kvnode.data.system.descriptors import SPARE, have_descriptors


@pytest.fixture
def limits(monkeypatch: pytest.MonkeyPatch) -> dict[int, tuple[int, int]]:
    """Those of this process, for a look only."""
    found = {resource.RLIMIT_NOFILE: (1_024, 4_096)}
    monkeypatch.setattr(resource, "getrlimit", found.__getitem__)
    monkeypatch.setattr(resource, "setrlimit", found.__setitem__)
    return found


def test_the_limit_is_raised_as_far_as_needed(
    limits: dict[int, tuple[int, int]], caplog: pytest.LogCaptureFixture
) -> None:
    have_descriptors(100)
    assert limits[resource.RLIMIT_NOFILE] == (1_024, 4_096)
    have_descriptors(1_024)
    assert limits[resource.RLIMIT_NOFILE] == (1_024 + SPARE, 4_096)
    assert not caplog.records


def test_a_system_that_allows_less_is_logged(
    limits: dict[int, tuple[int, int]], caplog: pytest.LogCaptureFixture
) -> None:
    have_descriptors(10_000)
    assert limits[resource.RLIMIT_NOFILE] == (4_096, 4_096)
    assert "limits.max_connections" in caplog.text
