"""An edit starts nothing. It may switch off, and what stays is named before and after."""

from __future__ import annotations

from unittest.mock import patch

import pytest

from kvhouse.testing import ending_laws, play
from kvhouse.testing.generate_endings import generate
from kvhouse.testing.search import breaches
from tests.houses.test_owners import ENDS, RULE, each_end, leak, live

pytestmark = pytest.mark.slow

GUARD = "while: temp < 20, do: {out: false}, else: {out: true}"
FREEZER = "while: temp > 20, do: {out: false}, else: {out: true}"
HEATER = "while: temp < 20, do: {out: true}, else: {out: false}"
COOLER = "while: temp > 20, do: {out: true}, else: {out: false}"
PAUSE = f"change {RULE} {{paused: '2027-03-01T12:03:00Z'}}"
RELAY = "relay home.out on bus"
NUMBER = "setpoint home.out on bus"
DEGREES = NUMBER + " {unit: °C}"
LEFT = "expect error left at rules.house.left.home.out"
QUIET = "expect no errors but not_configured"
BYSTANDER = f"entry {RULE}_too {{in: home, while: temp > 90, do: {{home.flag: true}}}}"


def said(journal) -> list[str]:
    """What the plans have said of the outputs."""
    return [line.partition(", so ")[2] for _, lines in journal.edits for line in lines if ", so " in line]


def from_to(first, second) -> str:
    return f"while: temp < 20, do: {{out: {first}}}, else: {{out: {second}}}"


# -- rules that end --------------------------------------------------------------------------------------------------

STORIES = {
    "heater": (RELAY, HEATER, "false", "goes off"),
    "pump": (RELAY, GUARD, "false", "stays off"),
    "freezer": (RELAY, FREEZER, "true", "stays on"),
    "inlet that must shut": (RELAY + " {fail_safe: false}", FREEZER, "false", "goes off"),
    "pump that must run": (RELAY + " {fail_safe: true}", HEATER, "true", "stays on"),
    "pump that may rest": (RELAY + " {fail_safe: true}", GUARD, "false", "stays off"),
    "sump pump that is off by else": (RELAY + " {fail_safe: true}", COOLER, "false", "stays off"),
    "airing": (DEGREES, from_to(12, 21), "21", "goes to 21"),
    "cooling": (DEGREES, from_to(30, 24), "24", "goes to 24"),
    "raised wallbox": (NUMBER, from_to(16, 6), "6", "goes to 6"),
    "limited wallbox": (NUMBER, from_to(6, 16), "6", "stays at 6"),
    "battery": (NUMBER, from_to(-30, 10), "-30", "stays at -30"),
    "rule that runs alone": (RELAY + "\nhosts shed", GUARD + ", alone: true", "false", "stays off"),
}


@pytest.mark.parametrize(
    ("name", "end"),
    [
        pytest.param(name, end, id=f"{name}-{how}", marks=[] if (at + place) % 3 == 0 else [pytest.mark.proof])
        for at, name in enumerate(STORIES)
        for place, (how, end) in enumerate(ENDS.items())
    ],
)
def test_an_output_goes_off_or_stays_and_is_named(name, end):
    out, rule, value, words = STORIES[name]
    stays = words.startswith("stays")
    journal = live(
        rule,
        f"""
        home.out loses its rule unfinished
        {end}
        run 9 s
        turn home.temp 30
        for 20 s expect real home.out = {value}
        {LEFT if stays else ""}
        look
        check endings
        """,
        out=out,
    )
    assert said(journal) == [f"home.out {words}"]


def test_the_plan_names_an_output_that_is_removed_while_its_rule_keeps_it_off():
    journal = live(GUARD, "delete agent.mqtt.bus.home_out\nfor 10 s expect real home.out = false", out=RELAY)
    assert said(journal) == ["home.out stays off"]


def test_a_trial_undoes_a_pause_of_a_device():
    play("""
        hosts pi
        device bus mqtt on pi
        contact home.cause on bus
        relay home.freezer on bus
        entry agent.rules.house.pause {in: home, when: cause, if: value, do: [{freezer: false}, 30 s, {freezer: true}]}
        run 6 s
        turn home.freezer true
        agent rules house on pi
        run 9 s
        press home.cause
        expect real home.freezer = false
        trial starts
        within 5 s expect real home.freezer = true
    """)


@each_end
def test_a_blind_and_a_lock_stay(end):
    journal = live(
        "while: temp < 20, do: {home.blind: 60, home.lock: true}, else: {home.blind: 0, home.lock: false}",
        f"""
        within 60 s expect real home.blind = 60
        {end}
        run 90 s
        expect 1 write to home.blind
        expect 1 write to home.lock
        expect error left at rules.house.left.home.blind
        """,
        out="blind home.blind on bus\nrelay home.lock on bus {kind: lock, fail_safe: false}",
    )
    assert "home.blind stays at 60" in said(journal)[0]


def test_a_fail_safe_value_counts_that_comes_with_the_same_edit():
    play(f"""
        hosts pi
        device bus mqtt on pi
        {RELAY}
        entry home.temp 2
        entry {RULE} {{in: home, {HEATER}}}
        agent rules house on pi
        within 20 s expect real home.out = true
        delete {RULE}
        change agent.mqtt.bus.home_out {{fail_safe: true}}
        for 20 s expect real home.out = true
    """)


@pytest.mark.parametrize(("fail_safe", "value"), [("", "true"), (" {fail_safe: false}", "false")])
@pytest.mark.parametrize("down", ["", "kill rules/house"])
def test_a_sequence_is_undone_but_not_against_a_fail_safe_value(fail_safe, value, down):
    live(
        "when: temp, if: temp < 9, do: [{out: false}, 5 min, {out: true}]",
        f"""
        expect real home.out = false
        {down}
        delete {RULE}
        start rules/house
        run 25 s
        expect real home.out = {value}
        """,
        out=f"{RELAY}{fail_safe}\nrun 2 s\nset home.out true",
    )


@pytest.mark.parametrize(("rule", "value"), [(GUARD, "false"), (FREEZER, "true")])
def test_an_output_that_an_edit_drops_ends_alike(rule, value):
    journal = live(
        rule,
        f"""
        change {RULE} {{do: {{home.flag: false}}, else: {{home.flag: true}}}}
        for 20 s expect real home.out = {value}
        {LEFT}
        """,
    )
    assert said(journal) == [f"home.out stays {'on' if value == 'true' else 'off'}"]


@pytest.mark.parametrize("otherwise", ["{out: true}", "[20 s, {out: true}]"])
def test_a_typo_in_the_name_of_a_sensor_starts_nothing(otherwise):
    story = f"""
        change {RULE} {{while: tmep < 20}}
        for 70 s expect real home.out = false
        restart rules/house
        change {RULE}_too {{rank: 1}}
        for 40 s expect real home.out = false
        {LEFT}
        turn home.temp 30
        change {RULE} {{while: temp < 20}}
        within 30 s expect real home.out = true
        within 9 s {QUIET}
    """
    live(f"while: temp < 20, do: {{out: false}}, else: {otherwise}", story, more=BYSTANDER)


@pytest.mark.parametrize(
    ("rule", "loss", "value"),
    [
        (HEATER, f"change {RULE} {{while: tmep < 20}}", "false"),
        (GUARD, f"change {RULE} {{rank: 1}}\nrun 9 s\npower off meter", "true"),
    ],
    ids=["a typo still switches off", "a lost sensor still sets else"],
)
def test_a_rule_without_its_input_ends(rule, loss, value):
    live(rule, f"{loss}\nwithin 3 min expect real home.out = {value}")


def test_the_plan_names_an_output_that_only_else_still_sets():
    story = f"change {RULE} {{do: {{home.flag: true}}}}\nwithin 9 s expect real home.out = false"
    assert said(live(HEATER, story)) == ["home.out goes off"]


def test_an_edit_of_a_rule_that_runs_alone_starts_nothing():
    story = f"""
        change {RULE} {{rank: 1}}
        for 40 s expect real home.out = false
        turn home.temp 30
        within 9 s expect real home.out = true
    """
    journal = live(GUARD + ", alone: true", story, more="hosts shed")
    assert [write.value for write in journal.channels["home.out"].writes].count(True) == 1


def test_the_end_of_a_rule_does_not_light_a_lamp_that_another_has_switched_off():
    live(
        "while: temp < 20, do: {home.out.brightness: 80}, else: {home.out.brightness: 10}",
        f"""
        send home.bed 1
        within 5 s expect real home.out = false
        delete {RULE}
        for 20 s expect real home.out = false
        """,
        out="relay home.out on bus {kind: light}\nsetpoint home.out.brightness on bus {kind: brightness}",
        more=f"entry {RULE}_bed {{when: home.bed, do: {{home.out: false}}}}",
    )


def test_a_hold_that_runs_out_does_not_bring_back_the_wish_of_a_deleted_rule():
    story = f"hold home.out false for 1 min\ndelete {RULE}\nfor 2 min expect real home.out = false\n{QUIET}"
    assert said(live("while: temp < 20, do: {out: true}", story)) == []


def test_another_active_rule_that_wants_the_pump_gets_it_without_an_error():
    more = f"entry {RULE}2 {{in: home, rank: -1, while: temp < 50, do: {{out: true}}}}"
    assert said(live(GUARD, f"delete {RULE}\nrun 9 s\nexpect real home.out = true\n{QUIET}", more=more)) == []


# -- the error -------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "deed",
    [
        "set home.out true",
        "set home.out false",
        "turn home.out true",
        "delete agent.mqtt.bus.home_out",
        f"entry {RULE} {{in: home, {GUARD}}}",
        f"entry {RULE}2 {{in: home, while: temp < 50, do: {{out: true}}}}",
    ],
)
def test_the_error_lasts_until_somebody_sees_to_the_device(deed):
    story = f"""
        delete {RULE}
        within 9 s {LEFT}
        restart rules/house
        restart mqtt/bus
        change {RULE}_too {{rank: 1}}
        for 2 min {LEFT}
        stop rules/house
        {LEFT}
        {deed}
        start rules/house
        within 25 s {QUIET}
    """
    live(GUARD, story, more=BYSTANDER)


def test_a_guard_that_is_mended_closes_the_error_and_goes_on():
    live(
        GUARD,
        f"""
        {ENDS["mistyped"]}
        within 9 s {LEFT}
        change {RULE} {{if: temp < 99}}
        within 9 s {QUIET}
        expect real home.out = false
        turn home.temp 30
        within 9 s expect real home.out = true
        """,
    )


# -- pauses ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("otherwise", ["{out: true}", "{restore: out}", "[20 s, {out: true}]"])
@pytest.mark.parametrize(
    "resume", ["run 1 min", f"restart rules/house\nchange {RULE} {{paused: '2027-01-01T00:00:00Z'}}"]
)
def test_a_paused_rule_switches_nothing_on_until_the_pause_ends(otherwise, resume):
    live(
        f"while: temp < 20, do: {{out: false}}, else: {otherwise}",
        f"""
        {PAUSE}
        turn home.temp 30
        for 2 min expect real home.out = false
        {resume}
        within 20 s expect real home.out = true
        {QUIET}
        """,
        out=f"{RELAY}\nrun 2 s\nset home.out true",
    )


def test_a_guard_whose_cause_is_back_after_the_pause_keeps_the_pump_off():
    story = f"""
        {PAUSE}
        turn home.temp 30
        run 1 min
        turn home.temp 2
        for 3 min expect real home.out = false
        turn home.temp 30
        within 9 s expect real home.out = true
    """
    live("while: temp < 20, do: {out: false}, else: {restore: out}", story, out=f"{RELAY}\nrun 2 s\nset home.out true")


def test_a_paused_rule_still_locks_and_moves_a_blind_but_raises_no_limit():
    live(
        "while: temp < 20, do: {home.blind: 60, lock: false, out: 6}, else: {home.blind: 0, lock: true, out: 16}",
        f"""
        within 15 s expect real home.lock = false
        {PAUSE}
        turn home.temp 30
        within 20 s expect real home.lock = true
        within 60 s expect real home.blind = 0
        expect real home.out = 6
        within 3 min expect real home.out = 16
        """,
        out=f"{NUMBER}\nblind home.blind on bus\nrelay home.lock on bus {{kind: lock}}\nturn home.lock true",
    )


def test_a_paused_guard_that_is_deleted_names_the_pump():
    live(GUARD, f"{PAUSE}\nturn home.temp 30\nrun 20 s\ndelete {RULE}\nwithin 9 s {LEFT}\nexpect real home.out = false")


def test_a_paused_rule_leaves_its_freezer_on_and_says_so():
    story = f"""
        {PAUSE}
        turn home.temp 30
        for 2 min expect real home.out = true
        {LEFT}
        turn home.temp 2
        run 1 min
        {QUIET}
    """
    assert said(live(FREEZER, story)) == ["home.out stays on"]


# -- safety rules ----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("otherwise", ["", ", else: {out: false}", ", else: {out: true}"])
@pytest.mark.parametrize("lift", [ENDS["disabled"], PAUSE], ids=["disabled", "paused"])
def test_a_person_can_open_the_main_once_the_leak_rule_is_off(lift, otherwise):
    journal = leak(
        "level: safety, while: leak, do: {out: false}" + otherwise,
        f"""
        {lift}
        for 20 s expect real home.out = false
        {LEFT}
        set home.out true
        for 20 s expect real home.out = true
        {QUIET}
        turn home.leak false
        change {RULE} {{enabled: true}}
        for 3 min expect real home.out = true
        turn home.leak true
        within 5 s expect real home.out = false
        """,
    )
    assert said(journal) == ["home.out stays off"]


@pytest.mark.parametrize("lift", [ENDS["disabled"], PAUSE], ids=["disabled", "paused"])
def test_a_leak_rule_that_comes_back_holds_again(lift):
    story = f"""
        {lift}
        run 20 s
        set home.out true
        change {RULE} {{enabled: true}}
        within 3 min expect real home.out = false
        try set home.out true
        for 20 s expect real home.out = false
    """
    leak("level: safety, while: leak, do: {out: false}", story)


@pytest.mark.parametrize("wait", ["20 s", "3 min"])
@pytest.mark.parametrize("otherwise", ["", ", else: {out: false}"])
def test_a_paused_frost_rule_leaves_its_heater_on_until_it_is_warm(otherwise, wait):
    story = f"""
        {PAUSE}
        for {wait} expect real home.out = true
        turn home.temp 30
        within 9 s expect real home.out = false
        within 9 s {QUIET}
    """
    live("level: safety, while: temp < 5, do: {out: true}" + otherwise, story)


def test_a_storm_rule_that_holds_again_after_a_pause_ends_as_usual():
    story = f"{PAUSE}\nrun 3 min\nturn home.temp 30\nwithin 9 s expect real home.out = 100"
    live("level: safety, while: temp < 5, do: {out: 0}, else: {out: 100}", story, out=f"{NUMBER}\nturn home.out 70")


@pytest.mark.parametrize("edit", [ENDS["deleted"], f"change {RULE} {{do: {{home.flag: true}}}}"])
def test_a_safety_rule_leaves_a_pump_on_that_must_run(edit):
    story = f"{edit}\nfor 20 s expect real home.out = true\n{LEFT}"
    out = RELAY + " {fail_safe: true}\nrun 2 s\nset home.out false"
    assert said(live("level: safety, while: temp < 5, do: {out: true}", story, out=out)) == ["home.out stays on"]


def test_a_broken_leak_rule_keeps_its_hold():
    story = f"{ENDS['mistyped']}\nrun 20 s\ntry set home.out true\nfor 20 s expect real home.out = false"
    leak("level: safety, while: leak, do: {out: false}", story)


@each_end
def test_a_safety_limit_is_not_lifted_by_an_edit(end):
    live(
        "level: safety, while: temp < 5, do: {out: 30}",
        f"{end}\nfor 20 s expect real home.out = 30\n{LEFT}",
        out=NUMBER + " {kind: percent}\nrun 2 s\nset home.out 90",
    )


# -- timers ----------------------------------------------------------------------------------------------------------

ON = f"entry {RULE}_on {{at: '12:01', zone: UTC, do: {{home.out: true}}}}"
OFF = f"entry {RULE}_off {{at: '13:00', zone: UTC, do: {{home.out: false}}}}"
BOTH = f"entry {RULE} {{at: ['12:01', '13:00'], zone: UTC, do: {{home.out: {{expr: hour < 13}}}}}}"


def timed(rules: list[str], story: str, out: str = RELAY):
    entries = "\n".join(rules)
    return play(f"""
        hosts pi
        device bus mqtt on pi
        {out}
        {entries}
        agent rules house on pi
        run 90 s
        expect real home.out = true
        {story}
    """)


@pytest.mark.parametrize("down", ["", "kill rules/house"])
@pytest.mark.parametrize(
    ("rules", "edit"),
    [
        ([BOTH], f"delete {RULE}"),
        ([ON, OFF], f"delete {RULE}_on"),
        ([ON, OFF], f"delete {RULE}_off"),
        ([ON, OFF], f"delete {RULE}_off\ndelete {RULE}_on"),
        ([ON, OFF], f"change {RULE}_off {{do: {{home.flag: false}}}}"),
    ],
)
def test_a_timer_that_goes_ends_what_it_began(rules, edit, down):
    journal = timed(rules, f"{down}\n{edit}\nstart rules/house\nwithin 25 s expect real home.out = false\n{QUIET}")
    assert said(journal)[0] == "home.out goes off"


@pytest.mark.parametrize(
    ("rules", "edit", "out"),
    [
        ([ON], f"delete {RULE}_on", RELAY),
        ([BOTH], f"delete {RULE}", RELAY + " {fail_safe: true}"),
        ([ON, OFF], f"change {RULE}_off {{paused: '2027-03-02T00:00:00Z'}}", RELAY),
        ([ON.replace("{home.out: true}", "[{home.out: false}, 9 s, {home.out: true}]")], f"delete {RULE}_on", RELAY),
    ],
    ids=["no end", "must run", "paused end", "defrosting"],
)
def test_a_timer_names_what_it_must_leave_on(rules, edit, out):
    assert said(timed(rules, f"{edit}\nfor 20 s expect real home.out = true\n{LEFT}", out)) == ["home.out stays on"]


@pytest.mark.parametrize(
    "edit",
    [
        f"change {RULE}_off {{at: '14:00'}}",
        f"{OFF.replace('_off', '_late').replace('13:00', '15:00')}\ndelete {RULE}_off",
        f"turn home.out false\nrun 9 s\nset home.out true\ndelete {RULE}_on\ndelete {RULE}_off",
    ],
    ids=["another time", "another timer", "on by hand"],
)
def test_a_pump_that_still_has_an_owner_runs_on(edit):
    assert said(timed([ON, OFF], f"{edit}\nfor 20 s expect real home.out = true\n{QUIET}")) == []


def test_a_timer_that_comes_back_waits_for_its_time():
    story = f"""
        change {RULE}_on {{enabled: false}}
        within 9 s expect real home.out = false
        change {RULE}_on {{enabled: true}}
        for 30 s expect real home.out = false
    """
    timed([ON, OFF], story)


@pytest.mark.parametrize("down", ["", "kill rules/house"])
def test_an_off_delay_that_goes_switches_off(down):
    rule = f"entry {RULE} {{while: home.out, for: 10 min, do: {{home.out: false}}}}\nrun 2 s\nset home.out true"
    journal = timed([rule], f"{down}\ndelete {RULE}\nstart rules/house\nwithin 25 s expect real home.out = false")
    assert said(journal) == ["home.out goes off"]


# -- calendars -------------------------------------------------------------------------------------------------------

CALENDAR = "agent.cal.house.family"
MATCH = f"{CALENDAR}.sauna"
EVENT = (
    r'"BEGIN:VCALENDAR\nBEGIN:VEVENT\nUID:one\nSUMMARY:Sauna\nDTSTART:20270301T120100Z\nDTEND:20270301T130000Z\n'
    r'END:VEVENT\nEND:VCALENDAR\n"'
)
CALENDAR_ENDS = {
    "deleted": f"delete {MATCH}",
    "disabled": f"change {MATCH} {{enabled: false}}",
    "mistyped": f"change {MATCH} {{mtach: Sauna}}",
    "moved": f"change {MATCH} {{dest: home.flag}}",
    "its calendar disabled": f"change {CALENDAR} {{enabled: false}}",
    "while down": f"kill cal/house\ndelete {MATCH}\ndelete {CALENDAR}\nstart cal/house",
}


def booked(match: str, story: str):
    """Play a story while the event Sauna runs."""
    return play(f"""
        hosts pi
        device bus mqtt on pi
        {RELAY}
        entry {CALENDAR} {{zone: UTC}}
        entry {MATCH} {{{match}}}
        entry home.cal.family.local.one {EVENT}
        agent cal house on pi
        run 90 s
        {story}
    """)


@pytest.mark.parametrize("end", CALENDAR_ENDS.values(), ids=CALENDAR_ENDS)
def test_a_match_that_goes_ends_what_it_began(end):
    story = f"expect real home.out = true\n{end}\nwithin 25 s expect real home.out = false"
    assert said(booked("match: Sauna, dest: home.out", story))[0] == "home.out goes off"


@pytest.mark.parametrize(
    ("match", "value"),
    [
        ("match: Sauna, value: false, else: true", "false"),
        ("match: Holiday, value: false, else: true", "true"),
        ("match: Sauna, value: true", "true"),
    ],
)
def test_a_match_that_goes_starts_nothing_and_names_what_stays(match, value):
    story = f"""
        delete {MATCH}
        for 20 s expect real home.out = {value}
        restart cal/house
        for 20 s expect error left at cal.house.left.home.out
        set home.out {value}
        within 5 s expect no errors
    """
    assert len(said(booked(f"{match}, dest: home.out", story))) == 1


def test_a_match_leaves_what_a_person_has_switched_on():
    story = f"set home.out true\ndelete {MATCH}\nfor 20 s expect real home.out = true\nexpect no errors"
    assert said(booked("match: Holiday, dest: home.out", story)) == []


def test_a_match_that_comes_back_sets_its_value_again():
    story = f"""
        {CALENDAR_ENDS["its calendar disabled"]}
        within 9 s expect real home.out = false
        change {CALENDAR} {{enabled: true}}
        within 9 s expect real home.out = true
    """
    booked("match: Sauna, dest: home.out", story)


def test_a_rule_that_follows_a_match_sees_its_end():
    story = f"""
        entry {RULE} {{when: home.cal.family.sauna, do: {{home.out: {{expr: value}}}}}}
        agent rules house on pi
        run 20 s
        turn home.out true
        delete {MATCH}
        within 9 s expect real home.out = false
    """
    booked("match: Sauna, kind: switch", story)


# -- the laws --------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("seed", [1, 2, *(pytest.param(seed, marks=pytest.mark.proof) for seed in range(3, 100))])
def test_the_laws_hold_in_random_houses(seed):
    assert breaches(generate(seed), seed) == []


BUGS = {
    "ending_starts_nothing": ("kvagents.framework.toolbox.partings.starts_nothing", True, GUARD),
    "plan_names_what_moves": ("kvagents.framework.running.edits.read_fates", [], HEATER),
    "errors_name_what_stays": ("kvagents.framework.toolbox.letting_go.report_left", None, GUARD),
}


@pytest.mark.parametrize("law", [law.__name__ for law in ending_laws.LAWS])
def test_each_law_catches_its_bug(law):
    target, result, rule = BUGS[law]
    with patch(target, return_value=result), pytest.raises(AssertionError, match=law):
        live(rule, f"home.out loses its rule unfinished\ndelete {RULE}\nrun 20 s\ncheck endings")
