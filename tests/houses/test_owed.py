"""What falls due in an outage is done, or an error stays. The houses start at noon, and most times are 12:01."""

from __future__ import annotations

import pytest

from kvhouse.testing import play

pytestmark = pytest.mark.slow

GATE = "home.gate.position"
OUTAGES = {
    "device": ("cut bus", "heal"),
    "unnoticed": ("run until 57 s\ncut bus", "heal"),
    "agent": ("stop mqtt/bus", "start mqtt/bus"),
    "rules": ("kill rules/house", "start rules/house"),
    "host": ("power off pi", "power on pi"),
}


def house(*rules: str) -> str:
    """The gate is a relay and a contact, and is open. The pump is on."""
    entries = "\n".join(f"entry agent.rules.house.{rule.replace('{', '{in: home, ', 1)}" for rule in rules)
    return f"""
        hosts pi
        device bus mqtt on pi
        door {GATE} on bus {{contacts: 1}}
        relay home.pump on bus
        entry agent.rules.house {{zone: UTC}}
        {entries}
        agent rules house on pi
        run 6 s
        turn home.pump true
    """


def outage(kind: str, length: str, meanwhile: str = "") -> str:
    begin, end = OUTAGES[kind]
    return f"run until 30 s\n{begin}\n{meanwhile}\nrun {length}\n{end}"


PUMP_OFF = 'off {at: "12:01", do: {pump: false}}'
CLOSE = 'night {at: "12:01", do: {gate: closed}}'
CLOSE_LATE = 'night {at: "12:01", late: 10 min, do: {gate: closed}}'
SHUT = f"turn {GATE} 0\nrun 2 s"


@pytest.mark.parametrize("kind", OUTAGES)
def test_a_timed_value_is_sent_when_its_device_is_back(kind: str) -> None:
    play(f"""
        {house(PUMP_OFF)}
        {outage(kind, "5 min")}
        within 30 s expect real home.pump = false
        within 20 s expect no errors
        expect 1 write to home.pump
    """)


@pytest.mark.parametrize("kind", OUTAGES)
def test_past_late_an_error_stays_until_the_device_has_the_value(kind: str) -> None:
    play(f"""
        {house(PUMP_OFF)}
        {outage(kind, "12 min")}
        run 60 s
        restart rules/house
        run 20 s
        expect 0 writes to home.pump
        expect error missed at rules.house.off
        turn home.pump false
        within 2 s expect no errors but stale_command
    """)


def test_a_command_of_a_person_replaces_a_timed_value() -> None:
    play(f"""
        {house(PUMP_OFF)}
        kill rules/house
        run 90 s
        set home.pump true
        run 30 s
        start rules/house
        run 20 s
        expect real home.pump = true
        expect no errors
    """)


@pytest.mark.parametrize("kind", ["device", "rules"])
@pytest.mark.parametrize(("late_on", "late_off"), [("1 h", "1 h"), ("1 h", "10 s")])
def test_only_the_last_of_several_times_counts(kind: str, late_on: str, late_off: str) -> None:
    on = f'z_on {{at: "12:01", late: {late_on}, do: {{pump: true}}}}'
    off = f'a_off {{at: "12:02", late: {late_off}, do: {{pump: false}}}}'
    journal = play(f"""
        {house(on, off)}
        turn home.pump false
        {outage(kind, "4 min")}
        run 90 s
        expect no errors
    """)
    assert True not in [write.value for write in journal.channels["home.pump"].writes]


def test_a_sequence_that_is_over_is_not_made_up_for() -> None:
    journal = play(f"""
        {house('water {at: "12:01", do: [{pump: true}, 2 min, {pump: false}]}')}
        turn home.pump false
        {outage("device", "4 min")}
        run 90 s
    """)
    assert True not in [write.value for write in journal.channels["home.pump"].writes]


@pytest.mark.parametrize("kind", OUTAGES)
def test_without_late_a_gate_stays_open_with_an_error(kind: str) -> None:
    play(f"""
        {house(CLOSE)}
        {outage(kind, "3 min")}
        run 150 s
        expect 0 writes to {GATE}
        expect error missed at rules.house.night
        {SHUT}
        expect no errors but stale_command
    """)


@pytest.mark.parametrize("kind", ["device", "agent", "rules", "host"])
@pytest.mark.parametrize("rule", [CLOSE_LATE, 'night {during: "12:01-18:00", late: 10 min, do: {gate: closed}}'])
def test_with_late_a_gate_closes_once(kind: str, rule: str) -> None:
    play(f"""
        {house(rule)}
        {outage(kind, "3 min")}
        within 60 s expect real {GATE} = 0
        run 3 min
        expect 1 write to {GATE}
        expect no errors
    """)


def test_a_pulse_that_may_have_reached_the_gate_is_not_repeated() -> None:
    play(f"""
        {house(CLOSE_LATE)}
        {outage("unnoticed", "3 min")}
        run 3 min
        expect 0 writes to {GATE}
        expect error missed at rules.house.night
    """)


def test_a_late_closing_that_jams_is_not_repeated() -> None:
    play(f"""
        {house(CLOSE_LATE)}
        {outage("host", "3 min", "bus jams")}
        run 5 min
        expect 1 write to {GATE}
        expect error stopped at mqtt.bus
        expect no errors but stopped
    """)


@pytest.mark.parametrize("kind", ["device", "rules", "host"])
@pytest.mark.parametrize("length", ["3 min", "15 min"])
def test_a_gate_that_was_shut_all_along_gets_no_pulse_and_no_error(kind: str, length: str) -> None:
    play(f"""
        {house(CLOSE_LATE)}
        {SHUT}
        {outage(kind, length)}
        run 60 s
        expect 0 writes to {GATE}
        expect no errors
    """)


@pytest.mark.parametrize("kind", ["device", "host"])
def test_a_gate_that_was_opened_during_the_outage_stays_open_with_an_error(kind: str) -> None:
    play(f"""
        {house(CLOSE_LATE)}
        {SHUT}
        {outage(kind, "3 min", f"turn {GATE} 100")}
        run 60 s
        expect 0 writes to {GATE}
        expect error missed at rules.house.night
    """)


@pytest.mark.parametrize("clock", ["right", "25 s behind"])
def test_no_rule_pulses_a_gate_whose_contact_has_slept_through_a_boot(clock: str) -> None:
    play(f"""
        {house(CLOSE)}
        bus sleeps
        power off pi
        {SHUT}
        clock of pi is {clock}
        power on pi
        run 10 s
        clock of pi is right
        run 2 min
        expect {GATE} = 100
        expect 0 writes to {GATE}
        expect error missed at rules.house.night
        bus wakes
        within 2 s expect no errors
    """)


def test_a_sleeping_contact_keeps_no_person_from_the_gate_and_its_report_frees_the_rule() -> None:
    play(f"""
        {house(CLOSE_LATE)}
        bus sleeps
        power off pi
        power on pi
        run 3 min
        expect 0 writes to {GATE}
        bus wakes
        within 30 s expect real {GATE} = 0
        bus sleeps
        power off pi
        power on pi
        run 20 s
        set {GATE} 100
        within 30 s expect real {GATE} = 100
    """)


def test_a_restart_of_the_agent_alone_keeps_a_sleeping_contact_live() -> None:
    play(f"""
        {house(CLOSE)}
        bus sleeps
        run 10 s
        restart mqtt/bus
        within 80 s expect real {GATE} = 0
    """)


@pytest.mark.parametrize("time", ['at: "12:01"', 'during: "12:01-18:00"', "while: hour > 12.016"])
def test_a_closing_that_has_only_waited_for_the_time_server_is_sent(time: str) -> None:
    play(f"""
        {house(f"night {{{time}, do: {{gate: closed}}}}")}
        time server of pi is away
        power off pi
        power on pi
        run 4 min
        expect 0 writes to {GATE}
        expect error clock at rules.house
        within 100 s expect real {GATE} = 0
        within 2 s expect no errors
    """)


def test_a_closing_after_the_wait_needs_the_gate_in_view() -> None:
    play(f"""
        {house(CLOSE)}
        time server of pi is away
        power off pi
        power on pi
        run 2 min
        cut bus
        run 1 min
        heal
        run 3 min
        expect 0 writes to {GATE}
        expect error missed at rules.house.night
    """)


@pytest.mark.parametrize("cause", ["while: gate > 0, for: 3 min", "when: [{becomes: gate > 0, for: 3 min}]"])
@pytest.mark.parametrize("fault", ["", "run 30 s\npower off pi\nrun 1 h\npower on pi"])
def test_a_gate_closes_after_its_whole_delay_has_been_watched(cause: str, fault: str) -> None:
    play(f"""
        {house(f"auto {{{cause}, do: {{gate: closed}}}}")}
        {SHUT}
        turn {GATE} 100
        {fault}
        run 150 s
        expect 0 writes to {GATE}
        within 60 s expect real {GATE} = 0
        within 2 s expect no errors
    """)


def lawn(steps: str) -> str:
    return f"""
        hosts pi
        device bus mqtt on pi
        relay home.valve on bus
        device meter mqtt on pi
        contact home.dry on meter
        entry agent.rules.house.lawn {{in: home, while: dry, do: {steps}, else: {{valve: false}}}}
        agent rules house on pi
        run 10 s
        turn home.dry true
    """


@pytest.mark.parametrize(
    ("before", "away", "openings", "closed_at_s"),
    [("6 min", "100 s", 1, 310), ("30 s", "100 s", 2, 310), ("30 s", "6 min", 1, 120)],
)
def test_the_return_of_a_sensor_replays_no_sequence(before: str, away: str, openings: int, closed_at_s: int) -> None:
    journal = play(f"""
        {lawn("[{valve: true}, 5 min, {valve: false}]")}
        run {before}
        cut meter
        run {away}
        heal
        run 6 min
        expect no errors
    """)
    valve = journal.channels["home.valve"]
    assert [write.value for write in valve.writes].count(True) == openings
    assert not any(valve.between(closed_at_s + 5, valve.moves[-1].time + 1))


@pytest.mark.parametrize("more", ["", "valve: true, "])
def test_a_question_outlasts_the_loss_of_a_sensor(more: str) -> None:
    ask = f"{{{more}event: {{home.notify: {{message: Dry., actions: [Water]}}}}}}"
    play(f"""
        {lawn(f"[{ask}, 15 min or until answered, {{if: answered, then: {{home.told: true}}}}]")}
        run 30 s
        cut meter
        run 100 s
        heal
        run 30 s
        answer Water
        within 2 s expect home.told = true
    """)
