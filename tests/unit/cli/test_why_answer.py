"""The first line of ``kv why``."""

from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest

from kvnode.cli.commands.why_answer import answer
from kvnode.cli.commands.why_cause import Cause
from kvnode.model.causes import Attribution, Reason
from kvnode.model.outcomes import Outcome, Result, in_words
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


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("rules/house.hall", "the rule house.hall"),
        ("the safety rule rules/house.fire holds it", "the safety rule house.fire holds it"),
        ("a command by rules/house.hall has replaced it", "a command by the rule house.hall has replaced it"),
        ("the agent rules/house is not running", "the agent rules/house is not running"),
        ("no answer from http://hub/rules/1", "no answer from http://hub/rules/1"),
    ],
)
def test_a_rule_is_named_without_its_prefix(text, words):
    assert in_words(text) == words
    assert str(Result(Outcome.OVERRULED, text)) == f"overruled: {words}"
