"""A measured 85 degC, and that of a sensor without supply."""

import pytest

from kvagents.onewire.model import Rom
from kvagents.onewire.power_on import MAX_UNPROVEN, PowerOnCheck

DS18B20 = "28.67452301EF00"


def accepts(check, celsius, mark):
    scratchpad = round(celsius * 16).to_bytes(2, "little") + bytes((0x4B, 0x46, 0x7F, 0xFF, mark, 0x10, 0))
    return check.accepts(celsius, scratchpad if check.needs_scratchpad(celsius) else b"")


def test_a_marked_85_is_accepted_from_the_start_and_for_ever():
    check = PowerOnCheck(Rom.parse(DS18B20))
    assert all(accepts(check, 85.0, 0x10) for _ in range(10 * MAX_UNPROVEN))
    assert not accepts(check, 85.0, 0x0C)


def test_a_chip_that_marks_is_refused_at_its_first_unmarked_85():
    check = PowerOnCheck(Rom.parse(DS18B20))
    assert accepts(check, 84.5, 0x08)
    assert not accepts(check, 85.0, 0x0C)


@pytest.mark.parametrize(("rom", "mark"), [(DS18B20, 0x0C), ("10.67452301EF01", 0x0C), ("28.00112259430F", 0x10)])
def test_without_a_mark_one_85_does_not_vouch_for_the_next(rom, mark):
    check = PowerOnCheck(Rom.parse(rom))
    assert not accepts(check, 85.0, mark)
    for _ in range(2):
        assert accepts(check, 84.9375, mark)
        assert all(accepts(check, 85.0, mark) for _ in range(MAX_UNPROVEN))
        assert not accepts(check, 85.0, mark)
