"""Rules that set one value need no ranks: equals have an order, and ``restore`` borrows."""

from __future__ import annotations

from typing import Any

import pytest

from kvagents.rules.checking.meaning import meaning_of
from kvnode.core.path import Path
from tests.agents.rules.house import ROOT, House, plan


def state(cause: dict[str, Any], value: Any, then: Any = None) -> dict[str, Any]:
    return {"in": "home", **cause, "do": {"goal": value}, **({} if then is None else {"else": then})}


WINDOW = state({"while": "window"}, 12, {"restore": "goal"})
DOOR = state({"while": "door"}, 10, {"restore": "goal"})
NIGHT = state({"during": "22:00..23:00"}, 17, {"goal": 20})
SETBACK = state({"at": "22:00"}, 17)
GUEST = state({"while": "guest"}, 23, {"goal": 19})
PARTY = state({"while": "party"}, 18)
FLASH = {"in": "home", "when": "bell", "do": [{"goal": 5}, "10 min", {"restore": "goal"}]}


def goals(rules: dict[str, Any], *script: str, restarts: bool = False) -> list[Any]:
    """Play lines such as ``21:50 window``, which toggles it, and return the goal after each."""
    home = House(rules, "21:00", goal=21, window=False, door=False, guest=False, party=False, bell=False)
    found = []
    for line in script:
        clock, *words = line.split()
        home.until(clock)
        if words:
            value = int(words[1]) if words[1:] else not home.value(Path(("home", words[0])))
            home.set(clock, f"home.{words[0]}", value)
        found.append(home.value(Path(("home", "goal"))))
        if restarts:
            home.restart()
    return found


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize(
    ("rules", "script", "expected"),
    [
        ([GUEST, NIGHT], ["21:50 guest", "22:10", "22:20 guest", "23:10"], [23, 23, 17, 20]),
        ([GUEST, NIGHT], ["22:10 guest", "23:10"], [23, 23]),
        ([GUEST, PARTY], ["21:10 guest", "21:20 party", "21:30 party", "21:40 guest"], [23, 18, 23, 19]),
        ([GUEST, PARTY], ["21:10 party", "21:20 guest", "21:30 party"], [18, 23, 23]),
        ([WINDOW, SETBACK], ["21:50 window", "22:10", "22:20 window"], [12, 12, 17]),
        ([WINDOW, NIGHT], ["21:50 window", "22:10", "22:20 window", "23:10"], [12, 12, 17, 20]),
        ([WINDOW, NIGHT], ["22:50 window", "23:10", "23:20 window"], [12, 12, 20]),
        ([WINDOW, NIGHT], ["22:10 goal 19", "22:20 window", "22:30 window", "23:10"], [19, 12, 19, 20]),
        ([WINDOW, GUEST], ["21:10 window", "21:20 guest", "21:30 window"], [12, 12, 23]),
        ([WINDOW, GUEST | {"rank": 1}], ["21:10 window", "21:20 guest", "21:30 guest"], [12, 23, 12]),
        ([WINDOW, DOOR], ["21:10 window", "21:20 door", "21:30 door", "21:40 window"], [12, 10, 12, 21]),
        ([WINDOW, DOOR], ["21:10 window", "21:20 door", "21:30 window", "21:40 door"], [12, 10, 10, 21]),
        ([WINDOW, DOOR, SETBACK], ["21:50 window", "22:10 door", "22:20 window", "22:30 door"], [12, 10, 10, 17]),
        ([WINDOW, DOOR, SETBACK], ["21:40 window", "21:50 door", "22:20 door", "22:30 window"], [12, 10, 12, 17]),
        ([WINDOW, GUEST, NIGHT], ["22:10 guest", "22:20 window", "22:30 guest", "22:40 window"], [23, 12, 12, 17]),
    ],
)
def test_who_prevails(rules: list[Any], script: list[str], expected: list[int], restarts: bool) -> None:
    for named in (dict(zip("abc", rules, strict=False)), dict(zip("cba", rules, strict=False))):
        assert goals(named, *script, restarts=restarts) == expected


@pytest.mark.parametrize("other", [NIGHT, SETBACK])
def test_a_run_that_ends_with_restore_borrows_too(other: dict[str, Any]) -> None:
    assert goals({"flash": FLASH, "other": other}, "21:55 bell", "22:01", "22:06") == [5, 5, 17]


def test_the_trace_says_for_which_rule_a_value_waits() -> None:
    home = House({"window": WINDOW, "night": NIGHT}, "21:00", goal=21, window=True)
    night = ROOT / ("night",)
    home.until("22:10")
    assert home.engine.state(night).runs[0].value()["held"] == {"home.goal": "window"}
    assert home.engine.explain(night, home.now)["held"] == {"home.goal": "window"}
    home.set("22:20", "home.window", False)
    assert home.engine.explain(night, home.now)["held"] == {}


def test_the_plan_shows_the_order_and_where_it_is_a_guess() -> None:
    def last_line(**rules: Any) -> str:
        return list(meaning_of(plan(rules).bindings[ROOT / ("night",)]))[-1]

    assert last_line(night=NIGHT, guest=GUEST, window=WINDOW) == "home.goal follows window, then guest, then night"
    assert last_line(night=NIGHT, guest=GUEST, party=PARTY) == (
        "home.goal follows whichever of guest, party began last, then night "
        "(a guess: give the more important rule a rank)"
    )
