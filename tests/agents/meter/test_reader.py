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
