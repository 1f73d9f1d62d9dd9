"""A change that comes late is not mixed with the present, and a bouncing contact holds up nothing."""

from __future__ import annotations

import pytest

from kvhouse.testing import play

pytestmark = pytest.mark.slow

HOUSE = """
    hosts attic cellar
    device sensors gpio on cellar
    device keypad knx on cellar
    device board gpio on attic
    contact home.door on sensors
    contact home.wet.sink on sensors
    contact home.wet.bath on sensors
    contact home.key on keypad
    relay home.siren on board
    relay home.main on board
    entry home.armed false
    entry home.mode day
    agent rules house on attic
    {rules}
    turn home.door false
    turn home.key false
    turn home.wet.sink false
    turn home.wet.bath false
    run 90 s
    set home.main true
    run 2 s
"""
OUTAGES = {
    "restart": ("stop rules/house", "start rules/house"),
    "split": ("cut attic from cellar", "heal"),
    "node": ("stop node@cellar", "start node@cellar"),
}
VISIT = "turn home.door true\nrun 2 s\nturn home.door false\nrun 2 s\n"
ARM = "set home.armed true\nrun 2 s\n"
DISARM = "set home.armed false\nrun 2 s\n"
LEAKS = "".join(f"turn home.wet.{at} {wet}\nrun 2 s\n" for wet in ("true", "false") for at in ("sink", "bath"))
SILENT = "expect 0 writes to home.siren\nexpect error unseen at rules.house\n"
SOUNDS = "expect real home.siren = true\nexpect no errors\n"
ALARMS = {
    "while": ["while: door and armed, do: {siren: true}"],
    "when": ["when: door, if: value and armed, do: {siren: true}"],
    "any change": ["when: door, if: armed, do: {siren: true}"],
    "edge": ["when: {becomes: not door}, if: armed, do: {siren: true}"],
    "tolerant": ["while: door and not holds(not armed), do: {siren: true}"],
    "computed": ["compute: {open: door or key}", "while: open and armed, do: {siren: true}"],
    "flag": ["while: door, do: {open: true}, else: {open: false}", "while: open and armed, do: {siren: true}"],
}


def story(rules: list[str], outage: str, steps: str, before: str = "") -> str:
    entries = "\n".join(f"entry agent.rules.house.r{n} {{in: home, {rule}}}" for n, rule in enumerate(rules))
    begin, end = OUTAGES[outage]
    return f"{HOUSE.format(rules=entries)}\n{before}\n{begin}\nrun 2 s\n{steps}\n{end}\nrun 60 s\n"


CASES = [*((form, "restart") for form in ALARMS), ("while", "split"), ("while", "node"), ("when", "node")]


@pytest.mark.parametrize(("form", "outage"), CASES)
def test_a_door_that_was_shut_before_the_arming_sounds_no_siren(form: str, outage: str) -> None:
    play(story(ALARMS[form], outage, VISIT + ARM) + SILENT + VISIT + "expect real home.siren = true")


@pytest.mark.parametrize(("form", "outage"), CASES)
def test_a_burglar_in_the_gap_sounds_the_siren(form: str, outage: str) -> None:
    play(story(ALARMS[form], outage, ARM + VISIT) + SOUNDS)


def test_a_visit_before_the_disarming_is_reported() -> None:
    play(story(ALARMS["while"], "restart", VISIT + DISARM, before=ARM) + SILENT)


@pytest.mark.parametrize("outage", ["restart", "split"])
def test_a_key_that_was_turned_off_and_on_again_is_in_doubt(outage: str) -> None:
    steps = f"turn home.key false\nrun 2 s\n{VISIT}turn home.key true\nrun 2 s"
    rules = ["while: door and key, do: {siren: true}"]
    play(story(rules, outage, steps, before="turn home.key true\nrun 2 s") + SILENT)


@pytest.mark.parametrize("outage", OUTAGES)
def test_a_key_that_has_only_repeated_its_state_is_not_in_doubt(outage: str) -> None:
    steps = f"{VISIT}turn home.key true\nrun 2 s"
    rules = ["while: door and key, do: {siren: true}"]
    play(story(rules, outage, steps, before="turn home.key true\nrun 2 s") + SOUNDS)


def test_a_choice_that_has_changed_since_is_in_doubt() -> None:
    rules = ["while: door and mode == 'away', do: {siren: true}"]
    play(story(rules, "restart", VISIT + "set home.mode away") + SILENT)


@pytest.mark.parametrize("condition", ['while: door, during: "12:05-13:00"', "while: door and hour >= 12.08"])
@pytest.mark.parametrize(
    ("steps", "outcome"), [(VISIT + "run 5 min", SILENT), ("run 5 min\n" + VISIT, SOUNDS)], ids=["before", "within"]
)
def test_a_time_condition_counts_only_if_it_has_not_changed_since(condition: str, steps: str, outcome: str) -> None:
    play(story([f"zone: UTC, {condition}, do: {{siren: true}}"], "restart", steps) + outcome)


@pytest.mark.parametrize(
    "condition",
    [
        "while: home.wet.sink or home.wet.bath",
        "while: holds(home.wet.sink) or holds(home.wet.bath)",
        "while: home.wet.sink + home.wet.bath > 0",
        "use: {leak: any home.wet.+}, while: leak",
        "use: {leaks: count home.wet.+}, while: leaks > 0",
    ],
)
def test_two_leaks_that_are_both_dry_again_shut_the_main(condition: str) -> None:
    play(story([f"{condition}, do: {{main: false}}"], "restart", LEAKS) + "expect real home.main = false")


@pytest.mark.parametrize(("before", "after"), [(ARM, DISARM), (DISARM, ARM)], ids=["disarmed", "armed"])
def test_a_safety_rule_that_only_switches_off_acts_in_doubt(before: str, after: str) -> None:
    rules = ["while: home.wet.sink and armed, level: safety, do: {main: false}"]
    play(story(rules, "restart", LEAKS + after, before=before) + "expect 3 writes to home.main")  # on, off, and back


def test_a_safety_rule_that_switches_on_does_not_act_in_doubt() -> None:
    play(story(["while: door and armed, level: safety, do: {siren: true}"], "restart", VISIT + ARM) + SILENT)


def test_a_late_state_that_still_holds_acts_beside_a_newer_one() -> None:
    play(story(ALARMS["while"], "node", "turn home.door true\nrun 2 s\n" + ARM) + SOUNDS)


def test_states_of_one_agent_that_were_true_together_act() -> None:
    steps = "turn home.door true\nrun 2 s\n" + LEAKS + "turn home.door false"
    play(story(["while: door and home.wet.bath, do: {siren: true}"], "node", steps) + "expect real home.siren = true")


def test_a_rule_goes_on_from_its_own_writes() -> None:
    rules = ["when: door, if: value, do: {armed: {expr: not armed}}"]
    play(story(rules, "restart", VISIT * 3) + "expect home.armed = true\nexpect no errors")


def test_a_late_event_is_not_mixed_with_the_present() -> None:
    rules = ["when: bell, if: armed, do: {siren: true}"]
    play(story(rules, "restart", "send home.bell 1\nrun 2 s\n" + ARM) + SILENT)


# -- bouncing contacts -----------------------------------------------------------------------------------------------

FLOAT = """
    hosts pi
    device bus mqtt on pi
    contact home.float on bus
    relay home.pump on bus
    relay home.main on bus
    action home.pulse on bus
    entry home.tips 0
    {rules}
    agent rules house on pi
    run 10 s
    turn home.float false
    set home.main true
    run 30 s
    latency 5 ms
    bounce home.float {count} times every {every} ms
    run 10 s
"""


def bouncing(rules: list[str], count: int, every_ms: int) -> str:
    entries = "\n".join(f"entry agent.rules.house.r{n} {{in: home, {rule}}}" for n, rule in enumerate(rules))
    return FLOAT.format(rules=entries, count=count, every=every_ms)


@pytest.mark.parametrize(
    "rule",
    [
        "while: float, do: {pump: true}, else: {pump: false}",
        "while: float, do: {pump: true, main: false}, else: {pump: false}",
        "when: float, do: {pump: {expr: value}}",
        "while: float, level: safety, do: {pump: true}, else: {pump: false}",
    ],
)
def test_a_bouncing_float_gives_its_pump_few_commands_and_the_newest_value(rule: str) -> None:
    journal = play(bouncing([rule], 101, 30) + "expect real home.pump = true")
    per_second = 8 if "safety" in rule else 4  # a hold and its end count as one
    assert 2 < len(journal.channels["home.pump"].moves) <= per_second * 3 + 4


@pytest.mark.parametrize(
    ("rules", "outcome"),
    [
        (["when: float, if: value, do: {tips: {expr: tips + 1}}"], "expect home.tips = 6"),
        (["compute: {wet: float}", "when: wet, if: value, do: {tips: {expr: tips + 1}}"], "expect home.tips = 6"),
        (["while: float, do: {main: false}"], "expect real home.main = false"),
    ],
    ids=["counted", "computed", "kept"],
)
def test_changes_in_a_burst_all_act(rules: list[str], outcome: str) -> None:
    play(bouncing(rules, 12, 1) + outcome + "\nexpect no errors")


@pytest.mark.parametrize("away", ["1 s", "10 min"])
def test_a_brief_leak_shuts_a_main_whose_agent_is_away(away: str) -> None:
    play(f"""
        hosts attic
        device bus gpio on attic
        device box mqtt on attic
        contact home.leak on bus
        relay home.main on box
        rule home.main becomes false while home.leak, safety
        agent rules house on attic
        run 9 s
        set home.main true
        run 2 s
        stop mqtt/box
        press home.leak
        run {away}
        start mqtt/box
        run 20 s
        expect real home.main = false
        set home.main true
        within 5 s expect real home.main = true
    """)


@pytest.mark.parametrize(
    "rule", ["while: door, do: {siren: true}, else: {siren: false}", "when: door, do: {siren: {expr: value}}"]
)
def test_a_late_change_undoes_no_later_command(rule: str) -> None:
    after = "expect real home.siren = true\n" + VISIT + "expect real home.siren = false"
    play(story([rule], "restart", VISIT + "set home.siren true\nrun 2 s") + after)


@pytest.mark.parametrize("away_s", [0, 1, 2, 3, 4])
def test_a_change_that_waits_for_its_node_keeps_its_true_age(away_s: int) -> None:
    steps = f"turn home.door true\nrun 0.5 s\nturn home.door false\nrun 0.5 s\nset home.armed true\nrun {away_s} s"
    play(story(ALARMS["while"], "node", steps) + SILENT)
