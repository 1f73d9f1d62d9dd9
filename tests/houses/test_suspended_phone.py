"""What the phone hears after its host has slept."""

from __future__ import annotations

import pytest

from kvhouse.testing import play

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(("step", "named"), [("", []), ("kill rules/house", ["rules.house"])])
def test_only_an_agent_that_has_stopped_is_reported(step: str, named: list[str]) -> None:
    journal = play(f"""
        hosts pi
        device bus modbus on pi
        relay home.lamp on bus
        contact home.motion on bus
        rule home.lamp follows home.motion
        agent rules house on pi
        device phone notify on pi
        inbox home.notify on phone
        run 2 min
        {step}
        suspend pi
        run 1 h
        wake pi
        run 5 min
    """)
    assert [str(message.value).partition(":")[0] for message in journal.channels["home.notify"].writes] == named
