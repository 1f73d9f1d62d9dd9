from struct import pack

from fakes import world
from rig import Rig

from kvsat.ports import esp32, rp2


def bounce(pin, level):
    for step in (level, 1 - level, level):
        world.set(pin, step)
        world.ticks += 1


def test_an_input_is_debounced():
    rig = Rig(["input", {"debounce": 20, "bias": "up", "active_low": True}, [1]])
    assert rig.after(20) == [False]
    world.set(1, 0)
    assert rig.after(19) == [False]
    assert rig.after(1) == [True]


def test_counters_continue_from_the_first_total_they_are_given():
    options = ({}, {"debounce": 20}, {"debounce": 20, "edges": "falling"}, {"debounce": 20, "edges": "both"})
    rig = Rig(*[["counter", one, [pin]] for pin, one in enumerate(options)])
    for level in (1, 0, 1):
        for pin in range(4):
            bounce(pin, level)
        assert rig.after(50) == [None] * 4
    for index in range(4):
        rig.set(index, 100)
        rig.set(index, 7)
    assert rig.after(0) == [105, 102, 101, 103]


def test_a_counter_ignores_levels_shorter_than_its_debounce_time():
    for options, idle, per_pulse in (
        ({}, 0, 1),
        ({"edges": "falling"}, 0, 1),
        ({"active_low": True}, 1, 1),
        ({"edges": "both"}, 0, 2),
    ):
        for interval in (0, 10000):
            world.set(1, idle)
            rig = Rig(["counter", dict(options, debounce=20, interval=interval), [1]])
            rig.set(0, 0)
            # A spike, a pulse that is too short, a pulse with a gap in it, and one that is just long enough.
            for length_ms, pause_ms, pulses in (
                (0, 10000, 0),
                (19, 10000, 0),
                (30, 19, None),
                (30, 10000, 1),
                (20, 10000, 2),
            ):
                world.set(1, 1 - idle)
                rig.after(length_ms)
                world.set(1, idle)
                (count,) = rig.after(pause_ms)
                assert pulses is None or count == pulses * per_pulse, (options, length_ms)


def test_a_press_is_reported_while_the_button_is_held():
    rig = Rig(["counter", {"debounce": 20, "interval": 0}, [1]])
    rig.set(0, 0)
    world.set(1, 1)
    assert [rig.after(ms)[0] for ms in (19, 1, 1000)] == [0, 1, 1]


def test_a_spike_that_is_over_before_the_handler_runs_is_not_counted():
    rig = Rig(["counter", {"debounce": 20, "interval": 0}, [1]])
    rig.set(0, 0)
    rig.after(100)
    for _ in range(2):
        world.handlers[1][0](None)
    assert rig.after(100) == [0]


def test_adc_and_pwm_on_both_ports():
    for port in (esp32, rp2):
        world.set(2, 2.5)
        rig = Rig(["pwm", {"fail_safe": 0, "frequency": 50, "active_low": True}, [1]], ["adc", {}, [2]], port=port)
        assert world.levels[1] == (50, 65535)
        rig.set(0, 80)
        assert rig.after(0) == [80, 2.5]
        assert world.levels[1] == (50, 13107)


def test_ds18b20_values_from_the_data_sheet():
    power = "check the sensor's power"
    for raw, byte6, expected in ((0x191, 15, 25.0625), (0xFF5E, 2, -10.125), (0x550, 16, 85), (0x550, 12, power)):
        world.scratchpads[b"\x28"] = pack("<HHBBBH", raw, 0, 0x7F, 0xFF, byte6, 0)
        rig = Rig(["ds18b20", {}, [4]])
        assert rig.after(749) == [None]
        assert rig.after(1) == [expected]
    world.scratchpads[b"\x28\x01"] = bytes(9)
    rig = Rig(*[["ds18b20", {"address": address}, [4]] for address in ("", "2801", "2802")])
    assert rig.after(750) == ["several sensors; set address", power, "no valid answer"]
    assert rig.port.scan(4) == [b"\x28", b"\x28\x01"]


def test_thermometers_of_other_families_are_read_rightly_or_reported():
    for family, raw, byte4, expected in (
        (0x10, 0x0032, 0xFF, 25),
        (0x10, 0xFFFF, 0xFF, -0.5),
        (0x10, 0xFF92, 0xFF, -55),
        (0x10, 0x00AA, 0xFF, "check the sensor's power"),
        (0x22, 0x0191, 0x7F, 25.0625),
        (0x42, 0x0191, 0x7F, 25.0625),
        (0x3B, 0x0191, 0x70, 25.0625),
        (0x3B, 0x7FFD, 0xF0, "unsupported device of family 0x3b"),
        (0x26, 0x0191, 0x7F, "unsupported device of family 0x26"),
    ):
        world.scratchpads = {bytes([family]): pack("<HHBBBH", raw, 0, byte4, 0xFF, 0x0C, 0x10)}
        rig = Rig(["ds18b20", {}, [4]], ["ds18b20", {"address": hex(family)[2:]}, [4]])
        assert rig.after(750) == [expected] * 2, (family, raw)


def test_dht22_channels_share_a_measurement():
    assert Rig(["dht22", {}, [4]], ["dht22", {"quantity": "humidity"}, [4]]).after(2000) == [-10.1, 65.2]
    assert world.calls == ["measure"]


def test_sht3x_with_the_checksum_example_from_the_data_sheet():
    rig = Rig(["sht3x", {}, [4]], ["sht3x", {"quantity": "humidity"}, [4]])
    assert isinstance(rig.after(0)[0], str)
    world.chips[0x44] = b"\xbe\xef\x92" * 2
    assert rig.after(10000) == [85.52, 74.6]
    world.chips[0x44] = b"\xbe\xee\x92" * 2
    assert rig.after(10000) == ["bad checksum"] * 2
    assert rig.port.scan(4, 5) == [0x44]


def test_bme280_with_the_worked_example_from_the_bmp280_data_sheet():
    chip = world.chips[0x76] = bytearray(256)
    chip[0x88:0xA0] = pack(
        "<HhhHhhhhhhhh", 27504, 26435, -1000, 36477, -10685, 3024, 2855, 140, -7, 15500, -14600, 6000
    )
    chip[0xD0], chip[0xA1], chip[0xE1:0xE8] = 0x60, 75, b"\x6a\x01\x00\x13\x29\x03\x1e"
    chip[0xF7:0xFF] = (415148 << 44 | 519888 << 20 | 30000).to_bytes(8, "big")
    rig = Rig(*[["bme280", {"quantity": one}, [4]] for one in ("temperature", "pressure", "humidity")])
    assert rig.after(12)[:2] == [25.08, 1006.53]
    assert world.calls[:2] == [b"\xf2\x01", b"\xf4\x25"]
    # There is no worked example for humidity, so compare with the data sheet's integer formula.
    t = 128422 - 76800
    h = ((30000 << 14) - (313 << 20) - 50 * t + 16384 >> 15) * (((t * 30 >> 10) * 32 + 2097152) * 362 + 8192 >> 14)
    assert abs(rig.values[2] - (h - (((h >> 15) ** 2 >> 7) * 75 >> 4)) / 2**22) < 0.1
    chip[0xD0] = 0x58
    assert rig.after(10000)[2] == "a BMP280 has no humidity sensor"


def test_wifi_is_joined_once():
    port = esp32.Port()
    assert [port.join("net", "secret") for _ in range(2)] == [False, False]
    assert world.calls == [("net", "secret")]
    world.calls.append("connected")
    assert port.join("net", "secret")
