"""Each direction of "never wrong in silence" catches a bug."""

from __future__ import annotations

import pytest

from kvhouse.testing import silence_laws
from kvhouse.testing.search import breaches
from tests.houses.test_planted_bugs import DRIVING, Bug, plant, returns

STORY = """
hosts attic
device bus modbus on attic
contact home.motion on bus
relay home.lamp on bus
rule home.lamp follows home.motion
agent rules house on attic
run 20 s
bus refuses
turn home.motion true
run 90 s
check laws
"""


async def finds_nothing(client):
    for finding in ():
        yield finding


BUGS = {
    "a refused write opens no error": Bug(
        0, "wrong_is_reported", {f"{DRIVING}.command_errors.CommandErrors._open": returns(None)}
    ),
    "the doctor overlooks open errors": Bug(
        0, "wrong_is_reported", {"kvhouse.testing.observe.open_error_findings": lambda _: finds_nothing}
    ),
    "a rule reports an input that it has": Bug(
        0,
        "sound_is_quiet",
        {
            "kvagents.rules.runtime.member.Member.report": lambda _: (
                lambda rule, _: rule.link.failed(rule.rule.path, "input", "lost")
            )
        },
    ),
}


def test_each_law_has_a_bug() -> None:
    assert {bug.law for bug in BUGS.values()} == {law.__name__ for law in silence_laws.LAWS}


@pytest.mark.slow
def test_the_laws_hold() -> None:
    assert breaches(STORY) == []


@pytest.mark.slow
@pytest.mark.parametrize("bug", BUGS.values(), ids=BUGS)
def test_a_law_catches_the_bug(bug: Bug, monkeypatch: pytest.MonkeyPatch) -> None:
    plant(bug, monkeypatch)
    assert bug.law in [broken.law for broken in breaches(STORY)]
