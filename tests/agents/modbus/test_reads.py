"""Which requests are made, and what is learnt from those that go wrong."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvagents.modbus.reads import Limits, ReadRequest, Reads
from kvagents.modbus.registers import Register, Table

TABLES = st.sampled_from(Table)


@st.composite
def registers(draw: st.DrawFn) -> Register:
    table = draw(TABLES)
    type = "bit" if table.has_bits else draw(st.sampled_from(["u16", "u32", "f64"]))
    return Register(draw(st.integers(1, 2)), table, draw(st.integers(0, 400)), type)


LISTS = st.lists(registers(), max_size=40)
LIMITS = st.builds(Limits, st.integers(4, 125), st.integers(0, 30))


def at(*places: int, table: Table = Table.HOLDING) -> list[Register]:
    return [Register(1, table, place) for place in places]


def addresses(requests: list[ReadRequest]) -> list[tuple[int, int]]:
    return [(request.address, request.count) for request in requests]


@given(LISTS, LIMITS)
def test_all_are_read_within_the_limits(wanted: list[Register], limits: Limits):
    requests = Reads().plan(wanted, limits)
    assert sorted(map(repr, set(wanted))) == sorted(repr(r) for request in requests for r in request.registers)
    for request in requests:
        assert request.count <= limits.of(request.table)[0]
        assert {(r.unit, r.table) for r in request.registers} == {(request.unit, request.table)}
        memory = range(request.address, request.address + request.count)
        for register in request.registers:
            assert list(request.words_of(register, memory)) == list(range(register.address, register.end))


@given(LISTS, LIMITS)
def test_no_two_requests_could_be_one(wanted: list[Register], limits: Limits):
    requests = Reads().plan(wanted, limits)
    for one, other in zip(requests, requests[1:], strict=False):
        if (one.unit, one.table) == (other.unit, other.table):
            size, gap = limits.of(one.table)
            together = max(one.address + one.count, other.address + other.registers[0].size) - one.address
            assert other.address - (one.address + one.count) > gap or together > size


def carry_out(
    reads: Reads, wanted: list[Register], refuses: Callable[[ReadRequest], bool]
) -> tuple[set[Register], int]:
    """Ask a device until everything has been read or refused; what was read, and with how many requests."""
    left, read, made = set(wanted), set[Register](), 0
    while left:
        request = reads.plan(left, Limits())[0]
        made += 1
        if not refuses(request):
            read |= set(request.registers)
        elif reads.split(request) is not None:
            continue
        left -= set(request.registers)
    return read, made


@pytest.mark.slow
@given(LISTS, st.sets(st.integers(0, 400), max_size=10))
def test_what_a_device_refuses_costs_only_itself(wanted: list[Register], bad: set[int]):
    def refuses(request: ReadRequest) -> bool:
        return any(request.address <= place < request.address + request.count for place in bad)

    reads = Reads()
    read, _ = carry_out(reads, wanted, refuses)
    clean = {r for r in wanted if not bad & set(range(r.address, r.end))}
    overlapping = {r for r in clean for o in wanted if o not in clean and o.table is r.table and o.unit == r.unit}
    assert clean - overlapping <= read
    again, made = carry_out(reads, list(read), refuses)
    assert again == read, "and it is remembered"
    assert made == len(reads.plan(read, Limits()))


def test_gaps_are_read_along():
    wanted = at(0, 1, 20, 41)
    assert addresses(Reads().plan(wanted, Limits())) == [(0, 42)]
    assert addresses(Reads().plan(wanted, Limits(gap=19))) == [(0, 21), (41, 1)]
    assert addresses(Reads().plan(wanted, Limits(registers=21))) == [(0, 21), (41, 1)]
    assert addresses(Reads().plan(at(0, 300, table=Table.COIL), Limits())) == [(0, 301)]


def test_a_bad_register_among_many_is_found_by_halving():
    reads = Reads()
    read, made = carry_out(
        reads, at(*range(125)), lambda request: request.address <= 77 < request.address + request.count
    )
    assert len(read) == 124
    assert made <= 15
    assert len(reads.plan(read, Limits())) <= 8


def test_two_that_overlap_cannot_be_parted():
    reads = Reads()
    both = [Register(1, Table.HOLDING, 0, "u32"), Register(1, Table.HOLDING, 1)]
    (request,) = reads.plan(both, Limits())
    assert reads.split(request) is None
