"""Nothing that kvnode has switched on loses its owner, and what a safety rule has made safe stays safe."""

from __future__ import annotations

from unittest.mock import patch

import pytest

from kvagents.framework.planning.output_rules import NOTHING
from kvhouse.testing import play
from kvhouse.testing.generate_owners import generate
from kvhouse.testing.mirrors import Side, mirror
from kvhouse.testing.search import breaches

pytestmark = pytest.mark.slow

RULE = "agent.rules.house.it"
PLUG = "agent.mqtt.bus.home_out"
PAUSE = f"change {RULE} {{paused: '2027-03-01T12:10:00Z'}}"
ENDS = {
    "deleted": f"delete {RULE}",
    "disabled": f"change {RULE} {{enabled: false}}",
    "mistyped": f"change {RULE} {{if: temp <}}",
}
HEATING = "while: temp < 20, until: temp > 22, do: {out: true}, else: {out: false}"
THERMOSTATS = [
    HEATING,
    "while: temp > 20, do: {out: false}, else: {out: true}",
    "when: temp, do: {out: {expr: value < 20}}",
    "when: temp, do: [{if: temp < 20, then: {out: true}}, {if: temp > 22, then: {out: false}}]",
]
each_end = pytest.mark.parametrize("end", ENDS.values(), ids=ENDS)


def live(rule: str, story: str, *, out: str = "relay home.out on bus", more: str = ""):
    """Play a story in a house of 21 °C, which has just cooled down to 2 °C."""
    return play(f"""
        hosts pi
        device bus mqtt on pi
        device meter modbus on pi
        sensor home.temp on meter {{kind: temperature}}
        turn home.temp 21
        run 5 s
        {out}
        {more}
        entry {RULE} {{in: home, {rule}}}
        agent rules house on pi
        run 12 s
        turn home.temp 2
        run 6 s
        {story}
        check assurances
    """)


def heater_for(rule: str) -> str:
    """Unless its rule is active while it is on, only the fail-safe value tells a heater from a freezer."""
    return "relay home.out on bus" + ("" if rule == HEATING else " {fail_safe: false}")


def warnings(journal) -> list[str]:
    return [line for _, lines in journal.edits for line in lines if " stays " in line]


# -- rules that end --------------------------------------------------------------------------------------------------


@each_end
@pytest.mark.parametrize("down", ["", "stop", "kill"])
def test_a_rule_that_goes_switches_off_but_starts_nothing_sends_nothing_and_moves_no_door(end, down):
    steps = f"{down} rules/house\n{end}\nstart rules/house" if down else end
    journal = live(
        "while: temp < 20, do: {out: true}, else: {out: false, fan: true, gate_door: 0, event: {home.note: off}}",
        f"""
        expect real home.out = true
        {steps}
        within 30 s expect real home.out = false
        for 5 s expect real home.fan = false
        expect 0 writes to home.gate_door.position
        expect events at home.note = []
        """,
        more="relay home.fan on bus\ndoor home.gate_door.position on bus\nlisten to home.note",
    )
    assert warnings(journal) == []


@each_end
def test_a_sequence_that_goes_switches_off_and_begins_nothing(end):
    live(
        "when: temp, if: temp < 9, do: [{out: true}, 5 min, {out: false, iron: false, siren: true}]",
        f"""
        turn home.iron true
        expect real home.out = true
        {end}
        within 9 s expect real home.iron = false
        expect real home.out = false
        expect 0 writes to home.siren
        """,
        more="relay home.iron on bus\nrelay home.siren on bus",
    )


@pytest.mark.parametrize("rule", THERMOSTATS)
@pytest.mark.parametrize(("key", "bad", "good"), [("enabled", "false", "true"), ("if", "temp <", "temp < 99")])
def test_a_thermostat_that_comes_back_heats_again(rule, key, bad, good):
    live(
        rule,
        f"""
        expect real home.out = true
        change {RULE} {{{key}: {bad}}}
        within 9 s expect real home.out = false
        run 2 min
        change {RULE} {{{key}: {good}}}
        within 9 s expect real home.out = true
        turn home.temp 30
        within 9 s expect real home.out = false
        """,
        out=heater_for(rule),
    )


@pytest.mark.parametrize(("edit", "seconds"), [(ENDS["deleted"], 9), (PAUSE, 120)])
def test_a_week_does_not_leave_its_heater_on(edit, seconds):
    live(
        "when: home.times, zone: UTC, do: {out: {expr: value}}",
        f"""
        expect real home.out = true
        {edit}
        within {seconds} s expect real home.out = false
        for 3 min expect real home.out = false
        """,
        more="entry @.about.home.times {kind: week}\nentry home.times mon 11:00 on, 12:02 off, 12:03 on, 13:00 off",
    )


def test_a_rule_is_ended_only_once():
    live(
        HEATING,
        f"""
        {ENDS["disabled"]}
        within 9 s expect real home.out = false
        turn home.out true
        entry agent.rules.house.other {{in: home, while: temp > 90, do: {{home.flag: true}}}}
        restart rules/house
        for 20 s expect real home.out = true
        """,
    )


def test_a_rename_in_two_writes_ends_nothing():
    live(HEATING, f"delete {RULE}\nentry {RULE}2 {{in: home, {HEATING}}}\nrun 20 s\nexpect 1 write to home.out")


@pytest.mark.parametrize(("rank", "writes"), [(-1, 3), (1, 1)])
def test_another_active_rule_takes_over_from_one_that_goes(rank, writes):
    live(
        "while: temp < 20, do: {out: 80}, else: {out: 0}",
        f"delete {RULE}\nrun 9 s\nexpect real home.out = 30\nexpect {writes} writes to home.out",
        out="setpoint home.out on bus",
        more=f"entry {RULE}2 {{in: home, rank: {rank}, while: temp < 50, do: {{out: 30}}}}",
    )


@pytest.mark.parametrize(
    ("deed", "value", "later"),
    [("set home.out 50", 50, 50), ("hold home.out 80 for 1 min", 80, 0), ("set home.out 80", 0, 0)],
)
def test_the_end_leaves_a_persons_other_value_and_a_hold(deed, value, later):
    live(
        "while: temp < 20, do: {out: 80}, else: {out: 0}",
        f"""
        {deed}
        delete {RULE}
        run 9 s
        expect real home.out = {value}
        run 1 min
        expect real home.out = {later}
        """,
        out="setpoint home.out on bus",
    )


def test_a_borrowed_value_is_given_back():
    live(
        "while: temp < 20, do: {out: 8}, else: {restore: out}",
        f"expect real home.out = 8\ndelete {RULE}\nwithin 9 s expect real home.out = 21",
        out="setpoint home.out on bus {unit: °C}\nturn home.out 21",
    )


# -- pauses ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("rule", THERMOSTATS)
def test_a_paused_thermostat_stops_heating_and_does_not_start_again(rule):
    live(
        rule,
        f"""
        {PAUSE}
        turn home.temp 3
        for 20 s expect real home.out = true
        turn home.temp 30
        within 9 s expect real home.out = false
        turn home.temp 2
        for 8 min expect real home.out = false
        run 2 min
        turn home.temp 1
        within 9 s expect real home.out = true
        """,
        out=heater_for(rule),
    )


def test_a_paused_rule_keeps_its_message_and_its_door_for_later():
    live(
        "while: temp < 20, linger: 30 s, do: {out: true}, else: {out: false, gate_door: 0, event: {home.note: 1}}",
        f"""
        {PAUSE}
        turn home.temp 30
        for 25 s expect real home.out = true
        within 15 s expect real home.out = false
        expect events at home.note = []
        run 10 min
        expect events at home.note = [1]
        expect 0 writes to home.gate_door.position
        """,
        more="door home.gate_door.position on bus\nlisten to home.note",
    )


def test_a_paused_sequence_ends_on_time_and_skips_what_would_begin():
    live(
        "when: temp, if: temp < 9, do: [{out: true}, 1 min, {out: false, next: true}, 1 min, {next: false}]",
        f"""
        {PAUSE}
        for 50 s expect real home.out = true
        within 10 s expect real home.out = false
        for 70 s expect real home.next = false
        """,
        more="relay home.next on bus",
    )


# -- outputs that go -------------------------------------------------------------------------------------------------

LOSSES = {"deleted": f"delete {PLUG}", "disabled": f"change {PLUG} {{enabled: false}}", "replaced": "replace home.out"}


@pytest.mark.parametrize("loss", LOSSES.values(), ids=LOSSES)
@pytest.mark.parametrize(
    ("out", "rule", "deed", "value"),
    [
        ("relay home.out on bus", HEATING, "", "false"),
        (
            "relay home.out on bus {fail_safe: false}",
            "while: temp > 99, do: {out: false}",
            "set home.out true",
            "false",
        ),
        ("setpoint home.out on bus", "while: temp < 20, do: {out: 80}, else: {out: 10}", "", "10"),
        ("relay home.out on bus", "when: temp, if: temp < 9, do: {out: true}", "", "false"),
        ("relay home.out on bus", "level: safety, while: temp < 5, do: {out: true}", "", "false"),
        ("relay home.out on bus", "while: temp > 99, do: {out: false}", "set home.out true", "true"),
        ("relay home.out on bus", "while: temp < 20, do: {out: false}, else: {out: true}", "", "false"),
        ("relay home.out on bus {fail_safe: true}", "level: safety, while: temp < 5, do: {out: false}", "", "false"),
    ],
)
def test_a_device_gets_its_last_value_before_it_loses_its_output(loss, out, rule, deed, value):
    old = "former.home.out" if loss.startswith("replace") else "home.out"
    expectation = f"expect real {old} = {value}"
    journal = live(rule, f"{deed}\n{loss}\nwithin 3 s {expectation}\nfor 9 s {expectation}", out=out)
    assert any("stays on at the old address" in line for line in warnings(journal)) == (value == "true")


def test_a_step_with_a_rest_value_stays_one_step():
    journal = live(
        "while: temp < 20, do: {home.out.brightness: 20}, else: {home.out: false, home.out.brightness: 60}",
        "turn home.temp 30\nrun 20 s\nexpect real home.out = false",
        out="relay home.out on bus {kind: light}\nsetpoint home.out.brightness on bus {kind: brightness}",
    )
    assert [write.value for write in journal.channels["home.out.brightness"].writes] == [20]


def test_an_edit_that_keeps_the_address_switches_nothing_and_nor_does_a_stop():
    live(
        HEATING,
        f"""
        change {PLUG} {{command_age: 30}}
        run 9 s
        shut down pi
        run 5 min
        expect 1 write to home.out
        mend
        run 1 min
        expect 1 write to home.out
        """,
    )


def test_a_rule_sets_an_output_again_that_was_disabled():
    live(
        HEATING,
        f"""
        {LOSSES["disabled"]}
        within 5 s expect real home.out = false
        run 2 min
        change {PLUG} {{enabled: true}}
        within 15 s expect real home.out = true
        """,
    )


# -- controllers -----------------------------------------------------------------------------------------------------


def control(story: str, attributes: str = "{}") -> None:
    play(f"""
        hosts pi
        device bus mqtt on pi
        device meter modbus on pi
        sensor home.temp on meter {{kind: temperature}}
        setpoint home.valve on bus {attributes}
        entry agent.pid.house.floor {{input: home.temp, goal: 21, output: home.valve, kp: 20, min: 5}}
        agent pid house on pi
        within 30 s expect real home.valve = 100
        {story}
    """)


@pytest.mark.parametrize(("attributes", "rest"), [("{}", 5), ("{fail_safe: 40}", 40)])
@pytest.mark.parametrize(
    ("fault", "seconds"),
    [
        ("power off meter", 30),
        ("delete agent.pid.house.floor", 2),
        ("kill pid/house", 35),
        ("kill pid/house\nkill mqtt/bus\nrun 1 min\nstart mqtt/bus", 65),
    ],
)
def test_a_valve_without_its_loop_goes_to_min_or_to_its_fail_safe_value(attributes, rest, fault, seconds):
    control(f"{fault}\nwithin {seconds} s expect real home.valve = {rest}", attributes)


def test_a_stop_or_restart_leaves_the_valve_as_it_is():
    control("""
        restart pid/house
        for 40 s expect real home.valve = 100
        shut down pi
        for 5 min expect real home.valve = 100
        mend
        for 2 min expect real home.valve = 100
    """)


def test_a_value_that_a_person_sets_after_the_loop_is_not_rested():
    control("kill pid/house\nset home.valve 60\nrun 1 min\nrestart mqtt/bus\nfor 1 min expect real home.valve = 60")


def burn(story: str) -> None:
    play(f"""
        hosts pi
        device plc modbus on pi
        relay home.boiler.on on plc
        relay home.rooms.pump on plc
        entry home.outside -5
        entry home.boiler.out 22
        entry agent.heat.house {{dest: home.heating, outside: home.outside, zone: UTC}}
        entry agent.heat.house.rooms {{type: circuit, at: home.rooms, paths: {{set.pump: home.rooms.pump}}}}
        entry agent.heat.house.boiler {{type: boiler, at: home.boiler, max_age: 1h, paths: {{set.on: home.boiler.on}}}}
        agent heat house on pi
        within 60 s expect real home.boiler.on = true
        {story}
    """)


@pytest.mark.parametrize(
    ("loss", "seconds"),
    [
        ("change agent.heat.house {enabled: false}", 3),
        ("stop heat/house", 35),
        ("kill heat/house", 35),
        ("kill node@pi", 35),
    ],
)
def test_without_its_controller_the_burner_goes_out_and_the_pump_runs(loss, seconds):
    burn(f"{loss}\nwithin {seconds} s expect real home.boiler.on = false\nexpect real home.rooms.pump = true")


def test_a_stop_of_the_house_leaves_the_burner_as_it_is():
    burn("shut down pi\nfor 2 min expect real home.boiler.on = true")


@pytest.mark.parametrize(
    "attempt",
    [
        "try hold home.boiler.on true for 1 h",
        "try set home.boiler.on true",
        "agent rules house on pi\nentry agent.rules.house.it {while: home.outside < 0, do: {home.boiler.on: true}}",
        "agent rules house on pi\n"
        "entry agent.rules.house.it {level: safety, while: home.outside < 0, do: {home.boiler.on: true}}",
    ],
)
def test_nothing_lights_a_burner_against_its_guard(attempt):
    burn(f"""
        entry home.boiler.out 99
        within 9 s expect real home.boiler.on = false
        {attempt}
        for 2 min expect real home.boiler.on = false
    """)


@pytest.mark.parametrize("wait", ["9 s", "2 min"])
def test_the_guard_ends_a_hold_that_it_has_let_through(wait):
    burn(f"""
        hold home.boiler.on true for 1 h
        for {wait} expect real home.boiler.on = true
        entry home.boiler.out 99
        within 9 s expect real home.boiler.on = false
        entry home.boiler.out 80
        for 1 min expect real home.boiler.on = false
    """)


# -- safety rules ----------------------------------------------------------------------------------------------------

LEAK = "level: safety, while: leak, do: {out: false}"
STORM = "level: safety, while: temp < 5, do: {out: 0}"


def leak(rule: str, story: str, before: str = "set home.out true"):
    return live(
        rule,
        f"{before}\nturn home.leak true\nwithin 5 s expect real home.out = false\nrun 2 s\n{story}",
        more="alarm home.leak on bus\nrun 2 s\nturn home.leak false",
    )


@pytest.mark.parametrize(
    "before",
    [
        "set home.out true",
        "hold home.out true for 1 h",
        f"entry {RULE}2 {{in: home, while: temp < 20, do: {{out: true}}}}\nwithin 5 s expect real home.out = true",
    ],
)
@pytest.mark.parametrize("dries", ["{}", "stop mqtt/bus\n{}\nstart mqtt/bus"])
def test_the_main_stays_shut_until_somebody_opens_it(before, dries):
    leak(
        LEAK,
        f"""
        {dries.format("turn home.leak false")}
        for 40 s expect real home.out = false
        restart mqtt/bus
        for 20 s expect real home.out = false
        set home.out true
        expect real home.out = true
        """,
        before,
    )


def test_restore_asks_for_the_return():
    leak(f"{LEAK}, else: {{restore: out}}", "turn home.leak false\nwithin 5 s expect real home.out = true")


@pytest.mark.parametrize(("other", "value"), [("temp > 99", "false"), ("temp < 99", "true")])
def test_a_shut_valve_stays_shut_unless_a_rule_is_active(other, value):
    live(
        "level: safety, while: temp < 5, do: {water_main: false}",
        f"expect real home.water_main = false\nturn home.temp 21\nrun 20 s\nexpect real home.water_main = {value}",
        out="relay home.water_main on bus {kind: switch}\nturn home.water_main true",
        more=f"entry {RULE}2 {{in: home, while: {other}, do: {{water_main: true}}}}",
    )


@each_end
@pytest.mark.parametrize("otherwise", ["", ", else: {out: false}", ", else: {restore: out}", ", else: {out: true}"])
def test_no_edit_opens_the_main_during_a_leak(end, otherwise):
    leak(
        LEAK + otherwise,
        f"""
        {end}
        for 30 s expect real home.out = false
        expect @.commands.mqtt.bus.home.out.set has {{afterwards: {"false" if end == ENDS["mistyped"] else "null"}}}
        """,
    )


@pytest.mark.parametrize(
    "edit",
    [
        ENDS["deleted"],
        f"stop rules/house\n{ENDS['deleted']}\nstart rules/house",
        f"change {RULE} {{do: {{home.flag: true}}, else: {{home.flag: false}}}}",
    ],
)
def test_no_edit_extends_the_awning_during_a_storm(edit):
    live(
        STORM + ", else: {out: 100}",
        f"{edit}\nfor 40 s expect real home.out = 0\nset home.out 50\nexpect real home.out = 50",
        out="setpoint home.out on bus\nturn home.out 70",
    )


def test_the_awning_returns_after_the_storm():
    story = "expect real home.out = 0\nturn home.temp 21\nwithin 9 s expect real home.out = 70"
    live(STORM, story, out="setpoint home.out on bus\nturn home.out 70")


@each_end
def test_a_heater_against_frost_does_not_outlast_its_rule(end):
    rule = "level: safety, while: temp < 5, do: {out: true}"
    live(rule, f"expect real home.out = true\n{end}\nwithin 9 s expect real home.out = false")


# -- renewals --------------------------------------------------------------------------------------------------------

RENEWED = "relay home.out on bus {fail_safe: false, renew_within: 10}"


@pytest.mark.parametrize(
    "rule",
    [
        HEATING,
        "while: temp > 20, do: {out: false}, else: {out: true}",
        "when: temp, if: temp < 9, do: [{out: true}, 1 h, {out: false}]",
    ],
)
def test_a_rule_renews_its_command_for_as_long_as_it_lives(rule):
    live(
        rule,
        """
        for 1 min expect real home.out = true
        set home.out true
        for 30 s expect real home.out = true
        kill rules/house
        within 11 s expect real home.out = false
        start rules/house
        within 30 s expect real home.out = true
        for 30 s expect real home.out = true
        """,
        out=RENEWED,
    )


@pytest.mark.parametrize("deed", ["set home.out false", "turn home.out false", "turn home.temp 30"])
def test_no_renewal_undoes_a_person_or_outlasts_the_rule(deed):
    journal = live(HEATING, f"run 20 s\n{deed}\nrun 6 s\nfor 1 min expect real home.out = false", out=RENEWED)
    assert sum(not write.value for write in journal.channels["home.out"].writes) <= 2


def test_a_single_command_is_not_renewed():
    rule = "when: temp, if: temp < 9, do: {out: true}"
    live(rule, "expect real home.out = true\nwithin 11 s expect real home.out = false", out=RENEWED)


# -- the law ---------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("seed", [2, 4])
def test_random_houses_leave_nothing_on(seed):
    assert breaches(generate(seed), seed) == []


@pytest.mark.parametrize("seed", [1, 3])
def test_their_mirror_images_leave_nothing_off_in_silence(seed):
    assert breaches(mirror(generate(seed), Side.BOTH), seed) == []


@pytest.mark.parametrize(
    ("target", "result", "edit"),
    [
        ("kvagents.framework.toolbox.partings.last_value", None, ENDS["deleted"]),
        ("kvagents.framework.driving.fail_safe.parting_value", NOTHING, LOSSES["replaced"]),
    ],
)
def test_the_law_finds_a_heater_that_is_left_on(target, result, edit):
    story = f"home.out rests at false\n{edit}\nturn home.temp 30\nrun 20 s\ncheck owners"
    live(HEATING, story)
    with patch(target, return_value=result), pytest.raises(AssertionError, match="without an owner"):
        live(HEATING, story)
