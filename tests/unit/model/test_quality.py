"""A verdict holds for as long as the judge says."""

from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

from hypothesis import given
from hypothesis import strategies as st

from kvnode.core.path import Path
from kvnode.model.quality import AgentStatus, judge, next_change
from kvnode.model.sources import Source

NOW = datetime(2026, 1, 1, tzinfo=UTC)
TIMES = st.integers(-200, 50).map(lambda seconds: NOW + timedelta(seconds=seconds + 0.5))


@given(st.none() | st.integers(1, 300), st.none() | TIMES, TIMES, TIMES)
def test_time_alone_changes_no_verdict_before_the_next_change(stale_after_s, written_at, since, seen):
    source = Source("gpio/house", Path.parse("agent.gpio.house.door"), stale_after_s)
    written = written_at and SimpleNamespace(time=written_at, author="gpio/house", until=None, expired=False)
    status = AgentStatus.from_value({"state": "running", "since": since, "seen": seen, "every": 60, "down": []})
    seconds = (next_change(source, written, status, NOW) - NOW).total_seconds()
    verdicts = {judge(source, written, status, NOW + timedelta(seconds=at)) for at in range(int(seconds) + 1)}
    assert len(verdicts) == 1
    assert seconds > 0
