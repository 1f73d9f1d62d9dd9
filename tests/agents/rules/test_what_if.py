"""What rules do when something is not as usual: each case in docs/reference/rules.md, in virtual time."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest

from kvagents.rules.engine.loop_guard import MAX_CHAIN, MAX_RUNS_A_MINUTE
from kvagents.rules.model.fact import Fact
from kvagents.rules.model.state import SUSPENSION
from kvagents.rules.simulation.virtual import VirtualHouse
from kvnode.core.path import Path
from kvnode.model.sources import Source
from tests.agents.rules.house import ROOT, House, at, plan, problems

HALL = {"in": "home.hall", "while": "motion", "linger": "5 min", "do": {"lamp": True}, "else": {"lamp": False}}
LAMP, MOTION = Path.parse("home.hall.lamp"), "home.hall.motion"


# -- restarts ------------------------------------------------------------------------------------------------


def test_a_timer_goes_on_over_a_restart():
    home = House({"hall": HALL}, hall__motion=False)
    home.set("20:00", MOTION, True)
    home.set("20:10", MOTION, False)
    home.until("20:12")
    home.restart(at("20:13"))
    home.until("21:00")
    assert home.log() == ["20:00:00 home.hall.lamp = True", "20:15:00 home.hall.lamp = False"]


def test_what_changed_during_a_restart_counts_from_then():
    home = House({"hall": HALL}, hall__motion=False)
    home.set("20:00", MOTION, True)
    home.restart(at("20:12"), {Path.parse(MOTION): Fact(False, at("20:10"))})
    home.until("21:00")
    assert home.log() == ["20:00:00 home.hall.lamp = True", "20:15:00 home.hall.lamp = False"]


def test_a_timer_that_ended_meanwhile_acts_now():
    home = House({"hall": HALL}, hall__motion=False)
    home.set("20:00", MOTION, True)
    home.set("20:10", MOTION, False)
    home.restart(at("22:00"))
    assert home.log() == ["20:00:00 home.hall.lamp = True", "22:00:00 home.hall.lamp = False"]


def test_a_restart_alone_changes_nothing():
    home = House({"hall": HALL}, hall__motion=False)
    home.set("20:00", MOTION, True)
    home.log()
    home.restart(at("20:01"))
    home.until("20:30")
    assert home.log() == []


def test_a_run_goes_on_after_a_crash():
    garden = {"in": "home.garden", "at": "06:00", "do": [{"valve": True}, "20 min", {"valve": False}]}
    home = House({"garden": garden})
    home.until("06:05")
    home.restart(at("06:06"))
    home.until("12:00")
    assert home.log() == ["06:00:00 home.garden.valve = True", "06:20:00 home.garden.valve = False"]


@pytest.mark.parametrize(("back", "does"), [("07:09", ["07:09:00 home.bed.blind = 0"]), ("07:11", [])])
def test_a_missed_time_is_made_up_for_within_ten_minutes(back: str, does: list[str]):
    home = House({"blinds": {"in": "home.bed", "at": "07:00", "do": {"blind": 0}}}, "06:00")
    home.restart(at(back))
    home.until("12:00")
    assert home.log() == does
    code = None if does else "missed"
    assert [error and error[0] for error in home.engine.errors().values()] == [code]


# -- new rules -----------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("motion", "does"), [(True, ["00:00:00 home.hall.lamp = True"]), (False, [])])
def test_a_new_rule_acts_if_its_condition_holds(motion: bool, does: list[str]):
    assert House({"hall": HALL}, hall__motion=motion).log() == does


def test_a_new_rule_does_not_make_up_for_times_before_it():
    home = House({"blinds": {"in": "home.bed", "at": "07:00", "do": {"blind": 0}}}, "07:05")
    home.until("23:00")
    assert home.log() == []


# -- inputs that cannot be trusted ---------------------------------------------------------------------------


def test_without_an_input_nothing_starts_and_people_see_why():
    home = House({"hall": HALL | {"while": "motion and lux < 20"}}, hall__motion=True)
    home.until("10:00")
    assert home.log() == []
    assert home.engine.errors()[ROOT / ("hall",)] == ("input", "home.hall.lux is missing")
    home.set("11:00", "home.hall.lux", 7)
    assert home.log() == ["11:00:00 home.hall.lamp = True"]
    assert home.engine.errors()[ROOT / ("hall",)] is None


@pytest.mark.parametrize(("linger", "off"), [("5 min", "10:05"), ("1 s", "10:01")])
def test_an_active_rule_ends_when_its_sensor_dies(linger: str, off: str):
    home = House({"hall": HALL | {"linger": linger}}, hall__motion=True)
    home.set("10:00", MOTION, True, problem="stale")
    home.until("12:00")
    assert home.log() == ["00:00:00 home.hall.lamp = True", f"{off}:00 home.hall.lamp = False"]


def test_frost_protection_stays():
    home = House({"hall": HALL | {"stale": "keep"}}, hall__motion=True)
    home.set("10:00", MOTION, True, problem="lost")
    home.until("12:00")
    assert home.log() == ["00:00:00 home.hall.lamp = True"]


def test_a_device_that_returns_presses_no_button():
    button = {"in": "home.desk", "when": "button", "do": {"lamp": True}}
    home = House({"button": button}, desk__button=False)
    home.set("10:00", "home.desk.button", False, problem="lost")
    home.set("11:00", "home.desk.button", False)
    assert home.log() == []
    home.set("12:00", "home.desk.button", True)
    assert home.log() == ["12:00:00 home.desk.lamp = True"]


def test_a_button_that_says_the_same_again_was_pressed_again():
    button = {"in": "home.desk", "when": "button", "if": "value == 'short'", "do": {"lamp": {"expr": "not lamp"}}}
    home = House({"button": button}, desk__button="short", desk__lamp=False)
    home.set("10:00", "home.desk.button", "short", is_event=True)
    home.set("10:01", "home.desk.button", "short", is_event=True)
    home.set("10:02", "home.desk.button", "short")  # a heartbeat
    home.send(Path.parse("home.desk.button"), "short")
    assert [line[-4:] for line in home.log()] == ["True", "alse", "True"]


# -- several rules, and people -------------------------------------------------------------------------------

EVENING = {"in": "home.hall", "during": "18:00..23:00", "do": {"lamp": 30}, "else": {"lamp": 0}}
ALARM = {"in": "home.hall", "while": "smoke", "rank": 9, "do": {"lamp": 100}, "else": {"lamp": 50}}
CLEANING = {"in": "home.hall", "at": "22:00", "do": {"lamp": 70}}


def test_the_higher_rank_counts_and_then_the_other_value_returns():
    home = House({"evening": EVENING, "alarm": ALARM}, hall__smoke=False)
    home.set("20:00", "home.hall.smoke", True)
    home.set("20:05", "home.hall.smoke", False)
    assert home.log() == [
        f"{time}:00 home.hall.lamp = {v}" for time, v in (("18:00", 30), ("20:00", 100), ("20:05", 30))
    ]


def test_a_rule_that_begins_or_ends_below_another_waits():
    home = House({"evening": EVENING, "alarm": ALARM, "cleaning": CLEANING}, hall__smoke=False)
    home.set("17:00", "home.hall.smoke", True)
    home.set("19:00", "home.hall.smoke", False)
    home.set("21:00", "home.hall.smoke", True)
    home.set("22:30", "home.hall.smoke", False)
    home.set("22:45", "home.hall.smoke", True)
    home.set("23:30", "home.hall.smoke", False)
    assert [line.replace(":00 home.hall.lamp = ", " ") for line in home.log()] == [
        "17:00 100",
        "19:00 30",
        "21:00 100",
        "22:30 70",
        "22:45 100",
        "23:30 50",
    ]


def test_ranks_count_over_a_restart():
    home = House({"evening": EVENING, "alarm": ALARM}, "18:30", hall__smoke=True)
    home.restart(at("20:00"))
    home.set("20:05", "home.hall.smoke", False)
    assert home.log()[-1] == "20:05:00 home.hall.lamp = 30"


def test_what_a_hand_did_stands_until_the_next_edge():
    home = House({"hall": HALL}, hall__motion=True)
    home.set("10:00", str(LAMP), False)
    home.set("10:10", MOTION, False)
    home.set("11:00", MOTION, True)
    assert home.log() == [f"{time} home.hall.lamp = {on}" for time, on in
                          (("00:00:00", True), ("10:15:00", False), ("11:00:00", True))]  # fmt: skip


def test_hands_keep_a_rule_away_for_longer():
    home = House({"hall": HALL | {"hands": "2 h"}}, hall__motion=False)
    home.set("10:00", str(LAMP), True)
    home.set("10:30", MOTION, True)
    home.set("10:40", MOTION, False)
    home.until("11:50")
    home.restart()
    home.until("13:00")
    assert home.log() == ["12:00:00 home.hall.lamp = False"]


def lamp_with_hands():
    sources = {"home.hall.lamp": Source("knx/house", ROOT, set=Path.parse("home.hall.lamp.set"))}
    home = VirtualHouse(at("00:00"), {Path.parse(MOTION): False, LAMP: False})
    home.begin(plan({"hall": HALL | {"hands": "1 h"}}, sources=sources).bindings.values())
    record(home)
    home.advance(at("10:00"))
    home.tell(LAMP, True, author="knx/house")
    return home


def record(home, **decision):
    home.engine.on_record(Path.parse("@.commands.knx.house.home.hall.lamp.set"), {"choice": None, **decision})


@pytest.mark.parametrize(("is_manual_change", "acts_at"), [(True, "11:00"), (False, "10:10")])
def test_a_change_at_the_device_is_a_hand_if_its_agent_says_so(is_manual_change, acts_at):
    home = lamp_with_hands()
    if is_manual_change:
        record(home, choice="c1", by="device", since=at("10:00"))
    home.advance(at("10:10"))
    home.tell(Path.parse(MOTION), True)
    home.advance(at("12:00"))
    assert [(done.time, done.value) for done in home.done] == [(at(acts_at), True)]
    assert home.value(Path.parse("home.hall.lamp.set")) is True


def test_a_release_ends_the_time_for_hands():
    home = lamp_with_hands()
    record(home, choice="c1", by="device", since=at("10:00"))
    home.tell(Path.parse(MOTION), True)
    home.advance(at("10:20"))
    record(home, since=at("10:20"))
    home.tell(LAMP, True, author="knx/house")
    home.advance(at("12:00"))
    assert [(done.time, done.value) for done in home.done] == [(at("10:20"), True)]


# -- circles -------------------------------------------------------------------------------------------------


def test_circles_are_refused_by_the_check():
    there = {"while": "home", "use": {"home": "a"}, "do": {"x.b": True}, "else": {"x.b": False}}
    back = {"while": "home", "use": {"home": "x.b"}, "do": {"x.a": False}, "else": {"x.a": True}}
    found = problems({"there": there | {"use": {"home": "x.a"}}, "back": back})
    assert found == ["agent.rules.house.back: the rule is part of a loop: there -> back -> there"]


def test_a_lamp_that_switches_itself_off_is_no_circle():
    rule = {"in": "home.hall", "while": "lamp", "for": "1 h", "do": {"lamp": False}}
    assert problems({"off": rule}) == []
    home = House({"off": rule}, hall__lamp=False)
    home.set("10:00", str(LAMP), True)
    home.until("15:00")
    assert home.log() == ["11:00:00 home.hall.lamp = False"]


def test_a_circle_through_another_agents_rules_is_stopped():
    up = {"in": "home.x", "when": "a", "do": {"b": {"expr": "value + 1"}}}
    home = House({"up": up}, x__a=0)
    for number in range(1, 2 * MAX_RUNS_A_MINUTE):
        home.tell(Path.parse("home.x.a"), number, author="rules/other.down")
    assert len(home.done) == MAX_RUNS_A_MINUTE
    (error,) = home.engine.errors().values()
    assert error is not None
    assert error[0] == "loop"
    assert "up" in error[1]
    home.done.clear()
    home.advance(home.now + SUSPENSION + timedelta(minutes=1))
    home.tell(Path.parse("home.x.a"), -5)
    assert [done.value for done in home.done] == [-4]


def test_a_suspended_rule_drops_the_rest_of_a_burst():
    home = House({"door": {"in": "home", "when": "bell", "do": [{"opener": True}, "3 s", {"opener": False}]}})
    for _ in range(MAX_RUNS_A_MINUTE + 2):
        home.engine.on_event(Path.parse("home.bell"), True, home.now, "rules/other.ring")
    home.until("00:05")
    assert home.value(Path.parse("home.opener")) is False


def test_the_loop_limit_does_not_keep_a_rule_on_that_has_lost_its_claim():
    home = House({"hall": HALL | {"linger": 0, "alone": True}}, hall__motion=True)
    for _ in range(MAX_RUNS_A_MINUTE // 2):
        home.set("10:00", MOTION, False)
        home.set("10:00", MOTION, True)
    home.engine.give_up(ROOT / ("hall",), home.now)
    assert [act.writes for act in home.engine.remove(ROOT / ("hall",), home.now)] == [{LAMP: False}]


def test_a_chain_of_rules_has_an_end():
    names = [f"r{number}" for number in range(MAX_CHAIN + 2)]
    rules = {
        name: {"in": "home.x", "when": f"v{number}", "do": {f"v{number + 1}": {"expr": "value"}}}
        for number, name in enumerate(names)
    }
    home = House(rules, **{f"x__v{number}": 0 for number in range(len(names) + 1)})
    home.set("10:00", "home.x.v0", 1)
    assert len(home.done) == MAX_CHAIN
    assert home.engine.errors()[ROOT / ("r8",)] == (
        "loop",
        "r1 -> r2 -> r3 -> r4 -> r5 -> r6 -> r7 -> r8 triggered one another: r8 is suspended for 10 minutes",
    )


def test_a_chain_of_state_rules_has_an_end():
    rules = {f"r{n}": {"in": "home", "while": f"v{n}", "do": {f"v{n + 1}": True}} for n in range(MAX_CHAIN + 1)}
    home = House(rules, **{f"v{n}": False for n in range(MAX_CHAIN + 2)})
    home.set("10:00", "home.v0", True)
    assert len(home.done) == MAX_CHAIN
    assert home.engine.errors()[ROOT / (f"r{MAX_CHAIN}",)][0] == "loop"


# -- clocks --------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("day", [datetime(2026, 3, 28, 12, tzinfo=UTC), datetime(2026, 10, 24, 12, tzinfo=UTC)])
def test_half_past_two_comes_once_when_clocks_are_changed(day: datetime):
    home = VirtualHouse(day)
    home.begin(plan({"night": {"at": "02:30", "do": {"x.y": 1}}}).bindings.values())
    home.advance(day + timedelta(days=1))
    assert len(home.done) == 1


def test_a_pause_ends():
    until = at("12:00").astimezone(UTC).isoformat()
    home = House({"hall": HALL | {"paused": until}}, hall__motion=False)
    home.set("10:00", MOTION, True)
    home.until("13:00")
    assert home.log() == ["12:00:00 home.hall.lamp = True"]


@pytest.mark.parametrize("end", ["07:05", "12:00"])
def test_a_time_during_a_pause_is_neither_run_late_nor_reported(end: str):
    home = House({"blinds": {"at": "07:00", "do": {"home.blind": 0}, "paused": at(end).isoformat()}})
    home.until("13:00")
    assert (home.log(), home.engine.errors()[ROOT / ("blinds",)]) == ([], None)
    home.advance(at("08:00", day=5))
    assert home.log() == ["07:00:00 home.blind = 0"]


def test_a_state_rule_starts_when_the_clock_makes_its_if_true():
    home = House({"hall": HALL | {"if": "hour >= 18"}}, "17:00", hall__motion=True)
    home.until("19:00")
    assert home.log() == ["18:00:00 home.hall.lamp = True"]


def test_the_trace_says_why_a_trigger_was_skipped():
    home = House({"garden": {"in": "home", "at": "06:00", "if": "rain < 3", "do": {"valve": True}}}, rain=8)
    home.set("12:00", "home.rain", 0)
    skipped = home.engine.explain(ROOT / ("garden",), home.now)["skipped"]
    assert (skipped["time"], skipped["why"]) == (at("06:00"), "rain < 3 is false")
    assert skipped["inputs"]["rain"]["value"] == 8


def test_the_very_first_press_of_a_button_counts():
    home = House({"button": {"in": "home", "when": "button", "do": {"lamp": True}}})
    home.set("10:00", "home.button", "short", is_event=True)
    assert home.log() == ["10:00:00 home.lamp = True"]


@pytest.mark.parametrize(
    ("rule", "complaint"),
    [
        ({"when": "a.b", "do": {"event": {"a.b": 1}}}, "part of a loop"),
        ({"when": "a.b", "do": [None, {"a.c": 1}]}, "or a delay"),
        ({"at": [], "do": {"a.c": 1}}, "the list of times is empty"),
        (HALL | {"for": 1e18}, "longer than a year"),
    ],
)
def test_the_check_refuses(rule: dict[str, object], complaint: str):
    (found,) = problems({"hall": HALL, "wrong": rule})
    assert complaint in found


def test_attributes_that_no_rule_inherits_are_not_ignored():
    assert "rank: is not inherited" in problems({"alarms": {"in": "home", "rank": 9}})[0]
    assert "needs its own entry" in problems({}, house=HALL)[0]
