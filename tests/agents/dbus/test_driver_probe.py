"""How often a driver is asked for a sign of life."""

from kvagents.dbus.driver_probe import READS, DriverProbe
from kvagents.dbus.venus_mqtt import PROBE_S

PENDING_CALLS = 128  # what a system bus allows one connection by default


def test_a_driver_that_hangs_for_a_week_leaves_room_for_other_calls():
    probe = DriverProbe("battery/512/DeviceInstance")
    probe.note_life()
    asked_at_s = [at_s for at_s in range(int(PROBE_S), 7 * 86400, int(PROBE_S)) if probe.tick()]
    assert asked_at_s[:4] == [20, 120, 240, 480]
    assert READS * len(asked_at_s) < PENDING_CALLS / 4


def test_a_driver_that_answers_each_round_is_never_hung():
    probe = DriverProbe("settings/0/DeviceInstance")
    for _ in range(20):
        if probe.tick():
            for _ in range(READS):
                probe.note_message()
        assert not probe.is_hung


def test_a_week_of_commands_for_a_hung_driver_leaves_room_too():
    probe = DriverProbe("vebus/276/DeviceInstance")
    rounds = sum(probe.tick() + probe.demand() for _ in range(0, 7 * 86400, int(PROBE_S)))
    assert READS * rounds < PENDING_CALLS * 0.6
    probe.note_life()
    assert probe.demand()
