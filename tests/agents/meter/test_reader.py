"""From bytes to readings."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvagents.meter import dsmr, sml
from kvagents.meter.reader import MAX_FRAME_BYTES, Reader
from kvagents.meter.simulated import dsmr_frame, sml_frame

FRAMES = [dsmr_frame(-1200, 5), sml_frame({(1, 8, 0): 5000, (16, 7, 0): -1200})]
OLD = (
    b"/ABC5 old\r\n\r\n1-0:1.8.1(00002.500*kWh)\r\n1-0:1.8.2(00001.000*kWh)\r\n1-0:1.7.0(0000.40*kW)\r\n"
    b"0-1:24.1.0(3)\r\n0-1:24.3.0(260101000000)(00)(60)(1)(0-1:24.2.1)(m3)\r\n(00007.125)\r\n!\r\n"
)


def test_the_checksums_have_their_catalogued_check_values():
    assert (dsmr.checksum(b"123456789"), sml.checksum(b"123456789")) == (0xBB3D, b"\x6e\x90")


@given(st.sampled_from(FRAMES), st.binary(max_size=200), st.integers(1, 100))
def test_a_telegram_is_found_after_noise_however_it_is_cut(frame, noise, size):
    reader, data = Reader(), noise + frame[40:] + frame
    found = [one for at in range(0, len(data), size) for one in reader.feed(data[at : at + size])]
    assert [one.readings() for one in found] == [{"power": -1200, "energy": 5}]


@pytest.mark.parametrize("frame", FRAMES, ids=["dsmr", "sml"])
def test_no_flipped_bit_gives_a_wrong_reading(frame):
    for bit in range(8 * len(frame)):
        damaged = bytearray(frame)
        damaged[bit // 8] ^= 1 << bit % 8
        assert all(one.readings() == {"power": -1200, "energy": 5} for one in Reader().feed(bytes(damaged)))


def test_an_old_meter_is_read_with_or_without_its_parity_bits():
    with_parity = bytes(byte | byte.bit_count() % 2 << 7 for byte in OLD)
    for frame in (OLD, with_parity):
        assert Reader().feed(frame)[0].readings() == {"power": 400, "energy": 3.5, "gas": 7.125}
    assert Reader().feed(with_parity.replace(b"\xb4", b"\xb5")) == []


def plain(*lines):
    return "\r\n".join(["/ABC5 meter", "", *lines, "!", ""]).encode()


def read(frame):
    (telegram,) = Reader().feed(frame)
    return telegram.readings()


DSMR_3 = plain(
    "0-0:96.14.0(0001)",
    *(f"1-0:{name}(0{1234 + index}.567*kWh)" for index, name in enumerate(("1.8.1", "1.8.2", "2.8.1", "2.8.2"))),
    "1-0:1.7.0(0021.50*kW)",
    "1-0:2.7.0(0000.00*kW)",
    "0-1:24.3.0(260101000000)(00)(60)(1)(0-1:24.2.1)(m3)",
    "(00107.125)",
)


def test_no_lost_character_gives_a_wrong_reading_without_a_crc():
    right = read(DSMR_3)
    for at in range(len(DSMR_3)):
        found = Reader().feed(DSMR_3 + DSMR_3[:at] + DSMR_3[at + 1 :] + DSMR_3 * 2)
        assert len(found) >= 2
        assert all(one.readings() == right for one in found), at


@pytest.mark.parametrize(
    ("right", "damaged"),
    [(b"21.50", b"2150"), (b"21.50", b"1.50"), (b"50*kW", b"50*W"), (b"1234.", b"124."), (b"107.125", b"107125")],
)
def test_even_the_first_telegram_has_its_widths_checked(right, damaged):
    assert Reader().feed(DSMR_3.replace(right, damaged)) == []


def test_a_new_layout_counts_the_second_time():
    locked, unlocked = plain("1-0:1.8.0*255(000012*kWh)"), plain("1-0:1.8.0*255(000012.5000*kWh)")
    assert [one.readings()["energy"] for one in Reader().feed(locked + unlocked * 3)] == [12, 12.5, 12.5]


@pytest.mark.parametrize(
    ("lines", "readings"),
    [
        (["1-0:1.7.255*255(-000080.25*W)", "1-0:21.7.255*255(000001.50*W)"], {"power": -80.25, "power.l1": 1.5}),
        (["1-0:1.7.255*255(0000.3000*kW)"], {"power": 300}),
        (["1.8.0(000012.5*kWh)", "16.7(0.25*kW)"], {"energy": 12.5, "power": 250}),
        (["1-0:1.8.1*255(000012.5000)", "1-0:2.8.1*255(000002.0000)"], {"energy": 12.5, "exported": 2}),
        (
            ["1-0:21.7.0*255(+00100*W)", "1-0:41.7.0*255(-00300*W)", "1-0:61.7.0*255(+00050*W)"],
            {"power": -150, "power.l1": 100, "power.l2": -300, "power.l3": 50},
        ),
        (["1-0:11.7.0(002*A)", "1-0:12.7.0(231.0*V)"], {"current.l1": 2, "voltage.l1": 231}),
        (["1-0:1.8.0*255(000012.5*kWh)", "1-0:1.8.0*96(00003.1*kWh)"], {"energy": 12.5}),
    ],
)
def test_each_spelling_of_a_quantity_is_read(lines, readings):
    assert read(plain(*lines)) == readings


def test_sml_may_end_a_name_in_255_too():
    assert read(sml_frame({(1, 7, 255): 80})) == {"power": 80}


def test_the_consumption_of_a_past_period_is_not_the_total():
    frame = sml_frame({(1, 8, 0): 5000, (1, 8, 9): 70})[:-2].replace(b"\x01\x08\x09\xff", b"\x01\x08\x00\x60")
    assert read(frame + sml.checksum(frame)) == {"energy": 5}


@pytest.mark.parametrize(
    ("first", "second", "gas"),
    [
        ("190301080000W", "260101120000W", 2),
        ("260101120000W", "190301080000W", 1),
        ("700101010000W", "260101120000W", 2),
        ("632525252525W", "260101120000W", 2),
        ("260101110000W", "260101120000W", 1),  # both are in use, and must not take turns
    ],
)
def test_of_two_gas_meters_the_one_in_use_is_read(first, second, gas):
    new = [f"0-{n}:24.2.1({time})(0000{n}.000*m3)" for n, time in enumerate((first, second), 1)]
    old = [f"0-{n}:24.3.0({time[:-1]})(00)(60)(1)(m3)\r\n(0000{n}.000)" for n, time in enumerate((first, second), 1)]
    assert read(plain(*new)) == read(plain(*old)) == {"gas": gas}


def test_a_channel_without_a_meter_gives_no_reading():
    assert read(plain("1-0:1.7.0(00.300*kW)", "0-1:96.1.0()", "0-1:24.2.1(000101010000W)(00000.000*m3)")) == {
        "power": 300
    }


@pytest.mark.parametrize(("registers", "reason"), [({(15, 7, 0): 80}, "only absolute"), ({}, "PIN")])
def test_power_without_a_sign_is_refused_with_the_reason(registers, reason):
    (telegram,) = Reader().feed(sml_frame({(1, 8, 0): 1000, **registers}))
    assert telegram.readings() == {"energy": 1}
    assert reason in telegram.why_no_power()
    assert telegram.readings(is_grid=False).get("power") == registers.get((15, 7, 0))


def test_a_frame_that_never_ends_costs_bounded_memory():
    reader = Reader()
    for data in (sml.START + b"/ABC5\r\n", *[b"x" * 4096] * 50):
        assert reader.feed(data) == []
    assert max(map(len, reader._buffers)) <= MAX_FRAME_BYTES
    assert len(reader.feed(b"".join(FRAMES))) == 2
