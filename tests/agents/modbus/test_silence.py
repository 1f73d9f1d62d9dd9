"""Telling a silent unit from a silent or slow register."""

from __future__ import annotations

from kvagents.modbus.reads import ReadRequest
from kvagents.modbus.registers import Register, Table
from kvagents.modbus.silence import AT_FAULT_AFTER, SILENT_AFTER, Unit

ALL = ReadRequest(tuple(Register(1, Table.HOLDING, place) for place in range(4)))
OTHER = ReadRequest((Register(1, Table.HOLDING, 90),))


def lose(unit: Unit, request: ReadRequest, times: int) -> None:
    """It gets no answer, while others do."""
    for _ in range(times):
        unit.no_answer(request)
        unit.answered(OTHER, 0.01)


def test_lost_frames_are_no_reason_to_part_a_request():
    unit = Unit()
    for _ in range(10):
        lose(unit, ALL, AT_FAULT_AFTER - 1)
        unit.answered(ALL, 0.01)
    assert not unit.is_at_fault(ALL)


def test_a_request_that_others_outlive_is_parted():
    unit = Unit()
    lose(unit, ALL, AT_FAULT_AFTER)
    assert unit.is_at_fault(ALL)
    assert not unit.is_at_fault(OTHER)


def test_for_its_halves_once_is_enough():
    unit, halves = Unit(), [ReadRequest(ALL.registers[:2]), ReadRequest(ALL.registers[2:])]
    lose(unit, ALL, AT_FAULT_AFTER)
    unit.parted(ALL, 2)
    assert not any(map(unit.is_at_fault, halves))
    unit.answered(halves[0], 0.01)
    lose(unit, halves[1], 1)
    assert list(map(unit.is_at_fault, halves)) == [False, True]


def test_a_silent_unit_is_asked_for_another_register_each_time():
    unit, asked = Unit(), set[Register]()
    for _ in range(SILENT_AFTER):
        assert not unit.is_silent
        unit.no_answer(ALL)
    assert unit.is_silent
    for _ in range(3):
        asked.add(unit.choose(ALL.registers[:3]))
        unit.no_answer(OTHER)
    assert asked == set(ALL.registers[:3])
    unit.answered(OTHER, 0.01)
    assert not unit.is_silent


def test_what_is_slow_again_and_again_is_parted():
    unit = Unit()
    unit.answered(OTHER, 0.02)
    for _ in range(AT_FAULT_AFTER):
        assert not unit.is_at_fault(ALL)
        unit.answered(ALL, 1.0)
    assert unit.is_at_fault(ALL)


def test_a_device_that_is_always_slow_is_not():
    unit = Unit()
    for _ in range(10):
        unit.answered(ALL, 1.0)
    assert not unit.is_at_fault(ALL)


def test_a_slow_moment_is_forgotten():
    unit = Unit()
    for _ in range(5):
        unit.answered(ALL, 0.02)
        unit.answered(ALL, 1.0)
    assert not unit.is_at_fault(ALL)


def test_after_a_lost_answer_another_register_shows_whether_the_unit_lives():
    unit = Unit()
    unit.no_answer(OTHER)
    assert unit.choose([*OTHER.registers, ALL.registers[0]]) == ALL.registers[0]
    assert unit.choose(OTHER.registers) == OTHER.registers[0], "there is no other"
