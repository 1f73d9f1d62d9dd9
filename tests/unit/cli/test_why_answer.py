"""The first line of ``kv why``."""

from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest

from kvnode.cli.commands.why_answer import answer
from kvnode.cli.commands.why_cause import Cause
from kvnode.model.causes import Attribution, Reason
from kvnode.model.outcomes import Outcome, Result
from kvnode.model.quality import FRESH

ENDED = datetime(2027, 1, 4, 12, tzinfo=UTC)


@pytest.mark.parametrize(("after_s", "is_named"), [(-5, False), (5, True)])
def test_a_refusal_is_left_out_once_its_hold_has_ended(after_s, is_named):
    command = SimpleNamespace(value=100, time=ENDED + timedelta(seconds=after_s))
    result = Result(Outcome.OVERRULED, "the safety rule rules/storm holds it")
    cause = Cause(command, result=result, origin=Attribution(Reason.HOLD_ENDED, 100, ENDED, "eva"))
    said = answer(SimpleNamespace(value=100, time=ENDED), cause, ENDED, UTC)
    assert said.startswith("a hold ended")
    assert ("holds it" in said) == is_named


def test_a_late_report_is_dated_by_when_it_happened():
    version = SimpleNamespace(value=True, time=ENDED, author="mqtt/house [late 90.0 s]", principal=None, deleted=False)
    assert answer(version, Cause(verdict=FRESH), ENDED, UTC) == "mqtt/house reported it at 11:58:30 UTC"
