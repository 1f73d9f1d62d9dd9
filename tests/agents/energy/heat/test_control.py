"""Priorities, the choice of source, hygiene, missing inputs and the control laws."""

import math

import pytest

from kvagents.energy.heat.circuit import curve
from kvagents.energy.heat.saved import restore, save
from tests.agents.energy.heat.rigs import DAY, DIRECT, HOUR, MINUTE, Desk

SUPPLY = curve(21, 5, 55, -15)


def test_the_curve():
    assert [round(curve(21, outside, 75, -15), 1) for outside in (-15, 0, 10, 25)] == [75, 56.7, 42.7, 21]


def test_a_cold_room_raises_the_supply_and_an_unknown_one_leaves_the_curve():
    desk = Desk()
    desk.read["rooms"]["room"] = 20.5
    assert desk.run(HOUR).rooms.supply == pytest.approx(SUPPLY + 3 + 0.2, abs=0.01)
    desk.read["rooms"]["room"] = None
    assert desk.run().rooms.supply == SUPPLY
    assert desk.why("rooms")["problem"] == "no usable reading at home.living.temp"


@pytest.mark.parametrize(("room", "is_earlier"), [(20, True), (21, False)])
def test_preheating_learns_from_the_morning(room, is_earlier):
    desk = Desk()
    desk.local += 15.5 * HOUR - 10
    desk.read["rooms"]["room"] = 20.5
    assert desk.run().rooms.target == 20.5
    assert desk.rooms.supply == curve(20.5, 5, 55, -15) + 3
    desk.local += 2 * HOUR
    desk.read["rooms"]["room"] = room
    assert (desk.run().rooms.slope < 0.25) is is_earlier


def test_a_heat_pump_skips_the_setback_in_a_frost():
    targets = []
    for desk in (Desk(), Desk(pellet=None)):
        desk.local, desk.inputs.outside = desk.local + 10 * HOUR, -8
        targets.append(round(desk.run(20).rooms.target))
    assert targets == [19, 21]


@pytest.mark.parametrize(("mode", "target"), [("day", 21), ("night", 19), ("away", 16), ("off", 8)])
def test_modes_set_the_target_and_keep_frost_protection(mode, target):
    desk = Desk().buffer(20)
    desk.inputs.mode, desk.read["buffer"]["water"], desk.read["rooms"]["room"] = mode, 30, 7.9
    assert desk.jobs()[0] == "frost"
    assert desk.rooms.target == target
    desk.read["rooms"]["room"] = 22
    assert desk.jobs()[0] == ("idle" if mode in ("away", "off") else "water")


def test_hot_water_comes_before_rooms():
    desk = Desk().buffer(30)
    desk.until("pump", "run")
    desk.read["pump"]["out"] = 55
    for top, job in ((53, "rooms"), (52.9, "water"), (54.9, "water"), (55, "rooms")):
        desk.read["buffer"]["water"] = top
        assert desk.jobs()[0] == job
        assert (desk.set["pump"]["water"], desk.set["pump"]["load"]) == ((True, 90) if job == "water" else (False, 100))


def test_a_heat_pump_does_not_flush_the_hot_water_with_a_cool_outlet():
    desk = Desk().buffer(30)
    desk.read["buffer"]["water"] = 50
    desk.until("pump", "run")
    for readings, minutes, is_open in (
        ({"out": 49}, 1, False),
        ({"out": 50}, 1, True),
        ({"out": 49}, 1, True),
        ({"ice": True}, 1, False),
        ({"ice": False}, 19, False),
        ({}, 1, True),
    ):
        desk.read["pump"] |= readings
        assert desk.run(minutes * MINUTE).set["pump"]["water"] is is_open


@pytest.mark.parametrize(("planned", "start", "stop"), [(None, 1.2, 4.5), ("now", 5.2, 8.5), ("later", 0, 4.5)])
def test_the_buffer_has_two_points_which_the_plan_moves(planned, start, stop):
    desk = Desk().run()
    desk.inputs.planned = planned
    jobs = [desk.buffer(SUPPLY + above).jobs()[0] for above in (start + 0.1, start - 0.1, stop - 0.1, stop + 0.1)]
    assert jobs == ["idle", "rooms", "rooms", "idle"]


def test_pellets_fill_the_buffer():
    desk = Desk(pump=None).buffer(30)
    desk.until("pellet", "run")
    assert desk.buffer(64.9).jobs() + desk.buffer(65).jobs() == ["fill", "idle"]


def test_without_a_buffer_the_outlet_swings_around_the_supply():
    desk = Desk(**DIRECT)
    for above, is_on in ((-7.9, False), (-8.1, True), (7.9, True), (8.1, False)):
        desk.read["gas"]["out"] = SUPPLY + above
        assert desk.run(4 * MINUTE).set["gas"]["on"] is is_on
    desk.inputs.mode = "off"
    desk.inputs.test = "gas"
    desk.until("gas", "run")
    assert desk.set["rooms"]["pump"], "the boiler needs it, although the rooms do not"


def test_the_hottest_circuit_sets_the_demand_and_each_mixes_its_own():
    desk = Desk(floor={"type": "circuit", "at": "home.floor", "max": 35})
    desk.read["rooms"] |= {"supply": SUPPLY, "return": 2 * SUPPLY - 50}
    assert desk.run().controller.supply == SUPPLY
    assert desk.set["floor"]["mixer"] < desk.set["rooms"]["mixer"] == 50
    desk.read["rooms"]["supply"] -= 2
    assert desk.run(5 * MINUTE).set["rooms"]["mixer"] == 50 + 2 + 10


def test_the_boiler_leads_in_the_cold_for_at_least_three_hours():
    desk = Desk()
    for forecast, seconds, lead in (
        (-2.9, 10, "pump"),
        (-3.1, 10, "pellet"),
        (9, 3 * HOUR - 10, "pellet"),
        (0.9, MINUTE, "pellet"),
        (1.1, 10, "pump"),
    ):
        desk.inputs.forecast = forecast
        assert desk.run(seconds).controller.lead.source.name == lead
    assert desk.why("pellet")["reason"] == (
        "not needed while pump heats; outside 5.0 °C on average, forecast 1.1 °C; the boiler heats below 1 °C"
    )


@pytest.mark.parametrize(("broken", "other", "outside"), [("pump", "pellet", 5), ("pellet", "pump", -5)])
def test_after_two_errors_the_other_source_takes_over_for_six_hours(broken, other, outside):
    desk = Desk().buffer(30)
    desk.inputs.outside = outside
    desk.read[broken] |= {"flow": 0, "power": 0, "out": 35}
    desk.until(other, "wait_time")
    assert desk.sources[broken].errors == 2
    desk.now += 6 * HOUR - 30
    assert desk.run().controller.lead.source.name == other
    assert desk.run().controller.lead.source.name == broken


@pytest.mark.parametrize(("part", "readings"), [("rooms", {"room": 20}), ("buffer", {"water": 40})])
def test_the_boiler_helps_after_90_minutes_of_too_little_heat(part, readings):
    desk = Desk().buffer(30)
    desk.read[part] |= readings
    assert desk.until("pellet", "wait_time") == 90 * MINUTE
    assert desk.set["pump"]["on"]


def test_the_heat_pump_does_not_start_into_hot_water():
    desk = Desk()
    desk.inputs.test = "pump"
    assert [desk.buffer(temp).jobs()[0] for temp in (54.1, 54)] == ["hot", "test"]


def test_the_boiler_disinfects_from_eleven_on_the_last_day():
    desk = Desk()
    desk.local += 5 * DAY
    assert desk.jobs() == ["idle", "standby"]
    desk.local += 23 * HOUR - 30
    assert desk.jobs() + desk.jobs() == ["idle", "standby", "idle", "hygiene"]
    desk.read["buffer"]["water"] = 60
    assert desk.run(29 * MINUTE).jobs()[1] == "hygiene"
    assert desk.run(MINUTE).jobs()[1] == "standby"


@pytest.mark.parametrize(("hygiene", "is_overdue"), [("7d", True), (None, False)])
def test_hygiene_that_no_source_can_reach_is_reported(hygiene, is_overdue):
    desk = Desk(pellet=None, water={"hygiene": hygiene})
    desk.local += 8 * DAY
    assert desk.jobs() == ["idle"]
    assert ("no source has a max of 65" in desk.why("water")["problem"]) is is_overdue


def test_an_unknown_outside_temperature_is_its_mean_or_zero():
    for desk, assumed in ((Desk().run(), 5), (Desk(), 0)):
        desk.inputs.outside = None
        assert desk.run().rooms.supply == curve(21, assumed, 55, -15)


def test_the_coldest_layer_replaces_an_unknown_or_stuck_one():
    desk = Desk().run(2 * HOUR)
    desk.read["buffer"] |= {"water": 56, "mid": None, "low": 45}
    assert desk.run().controller.layers == [56, 50, 45, 45]
    assert desk.run(2 * HOUR + 10).controller.layers == [56, 45, 45, 45]
    assert "ignored: heat" in desk.why("buffer")["problem"]


def test_without_buffer_sensors_the_boiler_goes_by_its_inlet_and_tries_hourly():
    desk = Desk()
    desk.read["buffer"] = dict.fromkeys(desk.read["buffer"])
    assert desk.run(70 * MINUTE).set["pellet"]["on"]
    desk.read["pellet"] |= {"in": 68, "power": 0}
    assert desk.until("pellet", "down") == 10
    assert desk.until("pellet", "wait_time") == HOUR


def test_a_source_switched_on_by_hand_is_left_alone_but_cooled_and_guarded():
    desk = Desk().run()
    desk.read["pellet"]["on"] = True
    assert desk.run(50).set["pellet"]["on"] is False
    assert desk.run().set["pellet"] == {"pump": 100}
    for readings, written in (
        ({"out": 90}, {"pump": 100, "on": False}),
        ({"on": False, "power": 0, "out": 70}, {"pump": 100}),
        ({"out": 50}, {"pump": 0}),
    ):
        desk.read["pellet"] |= readings
        assert desk.run().set["pellet"] == written
    assert "on" not in desk.run(2 * HOUR - 40).set["pellet"]
    assert "on" in desk.run().set["pellet"]


def test_devices_switched_off_by_hand_are_left_alone():
    desk = Desk().buffer(30)
    desk.read["pump"]["on"] = desk.read["rooms"]["pump"] = False
    assert desk.run(2 * MINUTE).jobs() == ["manual", "rooms"]
    assert "pump" not in desk.set["rooms"]
    assert desk.why("rooms")["problem"] == (
        "was told to be on, but read off, so it counts as switched by hand, left alone until 14:01; "
        "if nobody did that, check its relay"
    )


def test_sg_ready_follows_the_plan_within_its_limits():
    desk = Desk(**DIRECT | {"gas": None, "sg": {"type": "sg_ready", "at": "home.sg"}})
    for planned, minutes, state in (("now", 10, 3), ("later", 9, 3), ("later", 120, 1), ("later", 30, 2)):
        desk.inputs.planned = planned
        written = desk.run(minutes * MINUTE).set["sg"]
        assert written == {"state": state, "contact1": state == 1, "contact2": state == 3}
    desk.now += 6 * HOUR
    for room, state in ((None, "normal"), (20, "normal"), (21, "blocked")):
        desk.read["rooms"]["room"] = room
        assert desk.run().why("sg")["state"] == state


def test_what_was_learned_survives_a_restart():
    old, new = Desk().run(), Desk()
    old.rooms.integral, old.rooms.slope, old.controller.water.disinfected = 2.5, 0.4, old.local - DAY
    old.sources["pump"].stop(-100, "no flow")
    restore(new.controller, save(old.controller))
    assert save(new.run().controller) == save(old.controller)


@pytest.mark.parametrize("junk", [None, "text", [1], math.nan, 1e14, -1e14, {}])
def test_damaged_saved_state_does_not_stop_the_heating(junk):
    def spoil(value):
        return {key: spoil(one) for key, one in value.items()} if isinstance(value, dict) else junk

    desk = Desk(pellet=None).buffer(25)
    restore(desk.controller, junk)
    restore(desk.controller, spoil(save(desk.controller)))
    assert desk.until("pump", "run") < 61 * MINUTE


def test_the_old_controllers_switching_in_a_trial_is_no_manual_change():
    desk = Desk()
    desk.read["pump"]["on"] = desk.read["rooms"]["pump"] = True
    desk.read["rooms"]["room"] = 20.5
    desk.inputs.on_trial = frozenset({"pump", "pellet", "rooms"})
    desk.run(2 * HOUR)
    assert [row["problem"] for row in desk.why()["parts"] if row["problem"]] == []
    assert desk.rooms.integral == 0
    desk.inputs.on_trial = frozenset()
    assert desk.buffer(25).until("pump", "run") < 5 * MINUTE
