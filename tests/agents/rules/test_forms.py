"""Selections, repeat, random, times from values, and restore."""

from __future__ import annotations

from datetime import timedelta

import pytest

from kvnode.core.path import Path
from kvnode.model.sources import Source
from tests.agents.rules.house import House, at, plan, problems

ROOMS = {
    "home.bath": {"area": "Upstairs"},
    "home.bath.lamp": "light",
    "home.bath.window": {"kind": "open", "name": "Skylight"},
    "home.den.lamp": "light",
    "home.den.lamp.brightness": "brightness",
    "home.den.window": "open",
    "home.den.door": "lock",
}


def device(path, kind, *, is_set=True, **more):
    command = Path.parse(f"{path}.set") if is_set else None
    return Source("knx/house", Path.parse("agent.knx.house.x"), kind=kind, set=command, **more)


@pytest.mark.parametrize(
    ("target", "rooms"),
    [
        ("home.+.lamp", "bath den"),
        ("light in home", "bath den"),
        ("light in home.den", "den"),
        ("light in upstairs", "bath"),
    ],
)
def test_a_selection_as_target(target, rooms):
    home = House({"off": {"at": "01:00", "do": {target: "off"}}}, about=ROOMS)
    home.until("02:00")
    assert home.log() == [f"01:00:00 home.{room}.lamp = False" for room in rooms.split()]


def test_a_selection_leaves_out_readings_and_settings():
    sources = {
        "home.a.lamp": device("home.a.lamp", "light"),
        "home.b.lamp": device("home.b.lamp", "light", is_set=False),
        "home.c.lamp": device("home.c.lamp", "light", category="setting"),
    }
    (rule,) = plan({"off": {"at": "01:00", "do": {"light in home": False}}}, sources=sources).bindings.values()
    assert [str(write.command) for write in rule.writes] == ["home.a.lamp.set"]


def test_a_whole_room_is_not_unlocked_by_off():
    found = plan({"off": {"at": "01:00", "do": {"home.den.+": "off"}}}, about=ROOMS)
    assert "matches several kinds (light, lock, open)" in found.problems[0].message
    assert [rule.writes for rule in found.bindings.values()] == [()]


def test_a_selection_that_finds_nothing_is_reported():
    assert problems({"off": {"at": "01:00", "do": {"light in Attic": False}}}, about=ROOMS) == [
        "agent.rules.house.off.do: light in Attic matches no value that can be set"
    ]


def test_names_of_the_matching_values():
    message = {"event": {"home.notify": {"template": "{{ open }}"}}}
    rule = {"use": {"open": "names open in home"}, "at": "every 1 h", "if": "open", "do": message}
    home = House({"tell": rule}, about=ROOMS, bath__window=False, den__window=False, den__lamp=True)
    home.set("01:30", "home.den.window", True)
    home.set("02:30", "home.bath.window", True)
    home.set("03:30", "home.den.window", True, problem="lost")
    home.until("04:00")
    assert home.log() == [
        "02:00:00 home.notify ! den window",
        "03:00:00 home.notify ! den window, Skylight",
        "04:00:00 home.notify ! den window (lost), Skylight",
    ]


def test_where_filters_and_the_mean_of_directions_is_north():
    use = {"cold": "count home.+.temp where value < 18", "wind": "mean wind_direction in home"}
    rule = {"use": use, "compute": {"home.cold": "cold", "home.wind": "wind"}}
    about = {"home.a.vane": "wind_direction", "home.b.vane": "wind_direction"}
    home = House({"both": rule}, about=about, a__temp=17, b__temp=21, a__vane=350, b__vane=10)
    assert home.log() == ["00:00:00 home.cold = 1", "00:00:00 home.wind = 0.0"]


REMIND = {"in": "home", "while": "window", "repeat": "10 min", "do": {"event": {"home.notify": "open"}}}


def test_a_state_repeats_across_a_restart_and_a_dropout():
    home = House({"remind": REMIND}, window=True)
    home.until("00:15")
    home.restart()
    home.set("00:29:59", "home.window", True, problem="lost")
    home.set("00:30:01", "home.window", True)
    home.set("00:45", "home.window", False)
    home.until("02:00")
    assert [line[:8] for line in home.log()] == ["00:00:00", "00:10:00", "00:20:00", "00:30:01", "00:40:00"]


DIM = {
    "in": "home",
    "when": "held",
    "if": "value",
    "repeat": 1,
    "until": "not held",
    "do": {"level": {"expr": "level - 10"}},
}


def test_a_change_repeats_until_its_end():
    home = House({"dim": DIM}, held=False, level=100)
    home.set("01:00", "home.held", True)
    home.set("01:00:02", "home.held", False)
    home.until("02:00")
    assert home.log() == [f"01:00:0{second} home.level = {90 - 10 * second}" for second in range(3)]


def test_repetitions_do_not_come_back_after_an_outage():
    home = House({"dim": DIM}, held=False, level=100)
    home.set("01:00", "home.held", True)
    home.set("01:00", "home.held", True, problem="lost")
    home.set("01:10", "home.held", True)
    home.set("02:00", "home.held", False)
    home.set("03:00", "home.held", True)
    home.restart(off_until=at("04:00"))
    home.until("05:00")
    assert home.log() == ["01:00:00 home.level = 90", "03:00:00 home.level = 80"]


@pytest.mark.parametrize(
    ("rule", "message"),
    [
        ({"when": "held", "repeat": 1}, "repeat: it would never end"),
        ({"while": "held", "repeat": 0}, "repeat: must be at least 100 ms"),
        ({"while": "held", "random": "5 min"}, "random: allowed only with at or during"),
        ({"at": "every 1 h", "random": "5 min"}, "random: it shifts only fixed and solar times"),
        ({"at": "sunst"}, "at: 'sunst' is not a time of day"),
        ({"at": "home.den.lamp"}, "at: home.den.lamp is not a time"),
    ],
)
def test_refusals(rule, message):
    (problem,) = problems({"x": {"in": "home", "do": {"a": 1}, **rule}}, about=ROOMS)
    assert message in problem


def test_random_times_differ_by_day_and_not_by_instance():
    rule = {"in": "home", "during": "19:00..22:00", "random": "30 min", "do": {"lamp": True}, "else": {"lamp": False}}
    steady, restarted = House({"away": rule}), House({"away": rule})
    for _ in range(24 * 5):
        for home in (steady, restarted):
            home.advance(home.now + timedelta(hours=1))
        restarted.restart()
    times = [line[:8] for line in steady.log()]
    assert times == [line[:8] for line in restarted.log()]
    assert len(set(times)) == 10
    assert all("18:30" <= time <= "19:30" for time in times[::2])
    assert all("21:30" <= time <= "22:30" for time in times[1::2])


def test_a_time_from_a_value():
    rule = {"in": "home", "at": "alarm - 20 min", "do": {"lamp": True}}
    home = House({"wake": rule}, about={"home.alarm": "time_of_day"}, alarm="06:30")
    home.set("06:00", "home.alarm", "7:00")
    home.set("06:39", "home.alarm", "7:00", problem="stale")
    home.set("08:00", "home.alarm", "08:15")  # its time has passed
    home.set("09:00", "home.alarm", at("10:00"))
    home.advance(at("12:00", day=5))
    assert home.log() == ["06:40:00 home.lamp = True", "09:40:00 home.lamp = True"]
    assert list(home.engine.errors().values()) == [None]
    home.tell(Path.parse("home.alarm"), "soon")
    assert list(home.engine.errors().values()) == [("no_time", "home.alarm has no time, such as 06:30")]


FLASH = {
    "in": "home.den",
    "when": "bell",
    "do": [{"lamp": "on", "home.den.lamp.brightness": 100}, "5 s", {"restore": "lamp"}],
}


def test_restore_puts_back_a_device_with_its_parts():
    home = House({"flash": FLASH}, about=ROOMS, den__bell=0, den__lamp=True, den__lamp__brightness=30)
    home.set("01:00", "home.den.bell", 1)
    home.set("01:00:03", "home.den.bell", 2)  # must not take the flash for the earlier state
    home.restart()
    home.until("02:00")
    assert home.log()[-2:] == ["01:00:08 home.den.lamp = True", "01:00:08 home.den.lamp.brightness = 30"]


def test_restore_does_not_light_a_lamp_that_was_off():
    home = House({"flash": FLASH}, about=ROOMS, den__bell=0, den__lamp=False, den__lamp__brightness=30)
    home.set("01:00", "home.den.bell", 1)
    home.until("02:00")
    assert home.log()[2:] == ["01:00:05 home.den.lamp = False"]


def test_a_value_may_still_be_called_restore():
    home = House({"x": {"in": "home", "while": "true", "do": {"restore": True}}})
    assert home.log() == ["00:00:00 home.restore = True"]


def test_a_lamp_that_was_switched_by_hand_keeps_its_brightness_too():
    rule = {"in": "home.den", "while": "motion", "hands": "1 h", "do": {"lamp": True, "home.den.lamp.brightness": 10}}
    home = House({"light": rule}, about=ROOMS, den__motion=False)
    home.set("01:00", "home.den.lamp", False)
    home.set("01:10", "home.den.motion", True)
    assert home.log() == []


def test_the_date():
    home = House({"x": {"compute": {"home.date": "month_of_year * 100 + day_of_month"}}})
    assert home.log() == ["00:00:00 home.date = 604"]


FOR_A_WHILE = {"in": "home", "when": "press", "do": [{"valve": True}, "{{ minutes }} min", {"valve": False}]}


def test_a_computed_delay_keeps_the_length_that_it_began_with():
    home = House({"water": FOR_A_WHILE}, press=0, minutes=20, valve=False)
    home.set("01:00", "home.press", 1)
    home.set("01:05", "home.minutes", 2)
    home.set("02:00", "home.press", 2)
    home.until("03:00")
    assert [line[:5] for line in home.log()] == ["01:00", "01:20", "02:00", "02:02"]


@pytest.mark.parametrize("values", [{}, {"minutes": "long"}])
def test_a_delay_without_a_result_cancels_the_run(values):
    home = House({"water": FOR_A_WHILE}, press=0, valve=False, **values)
    home.set("01:00", "home.press", 1)
    assert home.log() == ["01:00:00 home.valve = False"]
    assert "a delay is unknown" in str(home.engine.errors())


def test_a_computed_delay_limits_a_wait():
    steps = ["{{ minutes / 2 }} min or until full", "1 min", {"valve": False}]
    home = House({"water": FOR_A_WHILE | {"do": steps}}, press=0, minutes=20, full=False)
    home.set("01:00", "home.press", 1)
    home.set("02:00", "home.press", 2)
    home.set("02:03", "home.full", True)
    home.until("03:00")
    assert [line[:5] for line in home.log()] == ["01:11", "02:04"]


def test_a_template_shows_the_local_time():
    message = {"template": "Rang on {{ %a %-d %B }} at {{%H:%M}}"}
    home = House({"bell": {"when": "home.press", "do": {"event": {"home.notify": message}}}}, press=0)
    home.set("07:05", "home.press", 1)
    assert home.log() == ["07:05:00 home.notify ! Rang on Thu 4 June at 07:05"]
