"""Faulty lines and drivers, on a board that also has a pump with a rule."""

import json
import sys

import fakes
from fakes import world
from rig import Rig

from kvsat.board.boot import Boot
from kvsat.board.channels import Channels
from kvsat.board.recovery import recover
from kvsat.board.server import Server
from kvsat.board.startup import load
from kvsat.drivers import Base
from kvsat.ports import esp32, rp2

HOUR_MS = 3600000
SENSORS = (
    ["ds18b20", {}, [4]],
    ["ds18b20", {"address": "28"}, [4]],
    ["dht22", {}, [4]],
    ["sht3x", {"scl": 5}, [4]],
    ["bme280", {"scl": 5}, [4]],
)
TANK = ["tank", {}, [8, 9]]
VALVE = ["tank", {"fail_safe": 7}, [8, 9]]


class Hang(BaseException):
    """Stands for the watchdog, which no handler sees."""


class Driver(Base):
    """The custom driver `tank`. A fault under the name of a method is raised there, on pin 9."""

    def run(self, method, pin):
        if pin == 9 and method in world.faults:
            raise world.faults[method]

    def open(self, pin):
        self.run("open", pin)

    def read(self, pin):
        self.run("read", pin)
        return world.levels.get(pin, 7)

    def write(self, pin, value):
        self.run("write", pin)


sys.modules["kvsat.drivers.tank"] = sys.modules[__name__]


class Board:
    def __init__(self, group, cause=fakes.PWRON_RESET, port=esp32):
        sys.modules.pop("kvsat.drivers.dht22", None)  # it remembers measurements
        world.cause = cause
        self.boot = Boot(fakes)
        self.port = port.Port()
        suspended = recover(self.boot, self.port.last_mark())
        self.channels = Channels(self.port)
        self.channels.on_trial = False
        lines = [[2 + len(group[2]), 0], ["relay", {"fail_safe": False}, [1]], ["input", {}, [2]], group]
        lines.append(["rule", ["equal", 1, 0, False, False, True, 0], []])
        load(self.channels, map(json.dumps, lines), self.boot.state == "safe", suspended)
        self.server = Server(self.boot, self.channels, {"name": "x"}, 0, 1)

    def run(self, rounds=45):
        """Check that no round is long and that the pump runs. Return the values of the other channels."""
        for _ in range(rounds):
            world.ticks += 500
            began = world.ticks
            assert not self.server.step(self.port.now())
            assert world.ticks - began < 400
        assert self.channels.values[0] is True
        return self.channels.values[2:]


def connect_sensors():
    world.scratchpads[b"\x28"] = b"\x50\x01\0\0\x7f\xff\x10"
    world.chips = {0x44: b"\xbe\xef\x92" * 2, 0x76: b"\x60" * 256}


def error_of(function, *arguments, **keywords):
    try:
        function(*arguments, **keywords)
    except (Exception, Hang) as error:
        return str(error)
    return None


def test_a_faulty_line_is_an_error_of_its_channel_until_it_is_repaired():
    connect_sensors()
    for sensor in SENSORS:
        board = Board(sensor)
        (good,) = board.run()
        assert isinstance(good, float)
        for pin in (4, sensor[1].get("scl", 4)):
            for fault in ("shorted", "open", "slow"):
                world.faults = {pin: fault}
                (value,) = board.run()
                if (pin, fault) == (5, "slow"):
                    assert value == good
                else:
                    assert value.startswith("pin " + str(pin) + " stays low") == (fault == "shorted"), value
                    assert "crashed" not in value
                world.faults = {}
                assert board.run() == [good]


def test_many_slow_sensors_take_turns():
    board = Board(["dht22", {"interval": 10}, list(range(10, 50))])
    assert board.run(60) == [-10.1] * 40
    world.set(2, 1)
    for _ in range(2):
        board.server.step(board.port.now())
    assert not world.levels[1]


def test_a_scan_of_a_faulty_bus_ends_soon_and_invents_no_device():
    connect_sensors()
    port = rp2.Port()
    for pins, faults, text in (
        ((4,), {4: "shorted"}, "pin 4 stays low"),
        ((4,), {4: "slow"}, "no valid answer"),
        ((4, 5), {4: "shorted"}, "pin 4 stays low"),
        ((4, 5), {5: "shorted"}, "pin 5 stays low"),
        ((4, 5), {4: "slow"}, "too slow"),
        ((4, 5), {5: "slow"}, "too slow"),
    ):
        world.faults = faults
        began = world.ticks
        assert text in error_of(port.scan, *pins)
        assert world.ticks - began < 2100
    world.faults = {4: "open"}
    assert port.scan(4) == port.scan(4, 5) == []


def test_an_exception_in_a_driver_is_an_error_of_its_channel():
    for group, method in ((TANK, "open"), (TANK, "read"), (VALVE, "open"), (VALVE, "write")):
        for error, text in ((OSError("wet"), "wet"), (ValueError("bug"), "crashed: ValueError: bug")):
            world.faults = {method: error}
            board = Board(group)
            assert board.run() == [7, text]
            assert group is TANK or error_of(board.channels.set, 3, 50) == text
            world.faults = {}
            assert board.run() == [7, 7]
    world.levels[9] = [1, 2]
    assert Board(TANK).run() == [7, "crashed: TypeError: not a number"]


def hang(group, method, port=esp32):
    world.faults = {method: Hang("hung")}
    assert error_of(lambda: Board(group, port=port).run()) == "hung"
    return Board(group, fakes.WDT_RESET, port)


def test_the_board_starts_without_a_driver_that_has_hung_until_a_power_cycle():
    for port in (esp32, rp2):
        for group, method in ((TANK, "open"), (TANK, "read"), (VALVE, "write")):
            board = hang(group, method, port)
            healthy, suspended = board.run()
            assert (healthy, board.boot.saved["crashes"]) == (7, 0)
            assert suspended.startswith("crashed: it hung")
            world.faults = {}
            assert Board(group, port=port).run() == [7, 7]


def test_a_suspended_driver_is_tried_every_hour_and_never_leads_to_safe_mode():
    board = hang(TANK, "read")
    for _ in range(5):
        world.ticks += HOUR_MS - 30000
        board.run()
        assert error_of(board.run) == "hung"
        board = Board(TANK, fakes.WDT_RESET)
    world.faults = {}
    world.ticks += HOUR_MS
    assert board.run() == [7, 7]


def test_a_stored_suspension_outlasts_another_crash():
    with open("state.json", "w") as file:
        file.write('{"version":"aa","crashes":0,"suspended":[9]}')
    assert Board(TANK, fakes.WDT_RESET).run()[1].startswith("crashed")


def test_a_suspended_counter_continues_from_the_total_that_it_was_given_meanwhile():
    esp32.Port().mark(9 + 1)
    board = Board(["counter", {}, [9]], fakes.WDT_RESET)
    board.channels.set(2, 1200)
    assert board.run()[0].startswith("crashed")
    world.ticks += HOUR_MS
    assert board.run() == [1200]


def test_safe_mode_tries_again_after_a_power_cycle_or_an_hour():
    assert [Board(TANK, fakes.WDT_RESET).boot.state for _ in range(4)] == ["run", "run", "safe", "bare"]
    assert Board(TANK).run() == [7, 7]
    board = Board(TANK, fakes.WDT_RESET)
    assert board.boot.state == "safe"
    assert [board.server.step(HOUR_MS - 1), board.server.step(HOUR_MS)] == [False, True]
    board.boot.save(exit=(board.server.restarting, False))
    assert Board(TANK, fakes.WDT_RESET).run() == [7, 7]


def test_a_hang_on_trial_is_not_held_against_the_old_version():
    world.faults = {"open": Hang("hung")}
    assert error_of(Rig, TANK) == "hung"
    world.faults = {}
    assert Board(TANK, fakes.WDT_RESET).run() == [7, 7]


def test_a_pico_refuses_pwm_pins_that_share_hardware():
    lamp = ["pwm", {"fail_safe": 0}, [0]]
    for pin, frequency, text in ((16, 1000, "pins 0 and 16 are one"), (17, 50, "pins 0 and 17 share")):
        fan = ["pwm", {"fail_safe": 0, "frequency": frequency}, [pin]]
        assert text in error_of(Rig, lamp, fan, port=rp2)
        assert pin not in world.levels
        assert error_of(Rig, lamp, fan, port=esp32) is None


def test_a_pin_that_does_not_exist_is_named():
    assert Board(["ds18b20", {}, [200]]).run() == ["this board has no pin 200"]
    assert error_of(Rig(["sht3x", {"scl": 200}, [4]]).after, 0) == "invalid pin (pin 4, 200)"
