"""The reason that a run records, which ``kv why``, the trace, the logbook and the page show."""

import pytest

from tests.agents.rules.house import ROOT, House

PORCH = {"in": "home", "do": {"lamp": True}, "else": {"lamp": False}}


@pytest.mark.parametrize(
    ("cause", "began", "ended"),
    [
        ({"while": "dark"}, "while dark", "dark is false"),
        ({"while": "dark", "linger": "5 min"}, "while dark", "dark is false"),
        ({"while": "dark", "until": "lux > 50"}, "while dark", "lux > 50 is true"),
        ({"during": "05:00..07:00"}, "during 05:00..07:00", "it is not 05:00..07:00"),
    ],
)
def test_else_says_what_has_ended_the_rule(cause: dict[str, str], began: str, ended: str) -> None:
    home = House({"porch": PORCH | cause}, "06:00", dark=True, lux=0)
    home.set("07:00", "home.dark", False)
    home.set("07:01", "home.lux", 100)
    home.until("08:00")
    runs = home.engine.state(ROOT / "porch").runs
    assert [(run.did, run.why) for run in runs] == [("else", ended), ("do", began)]


def test_so_does_the_rest_of_else_after_a_lost_sensor() -> None:
    rule = PORCH | {"while": "dark", "else": {"event": {"home.notify": "Day"}}}
    home = House({"porch": rule}, "06:00", dark=True)
    home.set("07:00", "home.dark", True, problem="lost")
    home.set("08:00", "home.dark", False)
    assert home.engine.state(ROOT / "porch").runs[0].why == "dark is false"


def test_a_helper_that_the_condition_needs_is_missed_whatever_triggers_the_rule():
    alarm = {"when": "home.door", "if": "value and not home.guests", "do": {"home.siren": True}}
    house = House({"alarm": alarm}, about={"home.guests": "switch"}, door=False)
    for clock, is_open in (("01:00", True), ("01:01", False)):
        house.set(clock, "home.door", is_open)
        assert "home.guests is missing" in house.engine.errors()[ROOT / ("alarm",)].message
    house.set("01:02", "home.guests", False)
    assert house.engine.errors()[ROOT / ("alarm",)] is None
