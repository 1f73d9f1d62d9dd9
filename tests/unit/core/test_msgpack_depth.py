"""The nesting depth of a value is measured exactly, whatever stands between its containers."""

from __future__ import annotations

import msgpack
import pytest

from kvnode.core.msgpack_depth import is_too_deep

LOOKS_LIKE_A_LIST = b"\x91"
SIZES = (0, 1, 2, 3, 4, 8, 15, 16, 31, 32, 255, 256, 65_536)
NUMBERS = [sign * int.from_bytes(b"\x11" + LOOKS_LIKE_A_LIST * size) for sign in (1, -1) for size in (0, 1, 3, 7)]
SCALARS = [
    *(None, True, False, 0, 127, -32, -111, 0x91, 21.3, *NUMBERS),
    *("x" * size for size in SIZES),
    *(LOOKS_LIKE_A_LIST * size for size in SIZES),
    *(msgpack.ExtType(1, LOOKS_LIKE_A_LIST * size) for size in SIZES),
]


def depth_is(value: object, depth: int, *, use_single_float: bool = False) -> bool:
    data = msgpack.packb([[0], value], use_single_float=use_single_float)
    return is_too_deep(data, depth) and not is_too_deep(data, depth + 1)


@pytest.mark.parametrize("use_single_float", [False, True])
def test_no_scalar_hides_a_level_or_adds_one(use_single_float: bool) -> None:
    for scalar in SCALARS:
        value = [scalar, [scalar, {"a": scalar, "b": [scalar]}]]
        assert depth_is(value, 4, use_single_float=use_single_float), repr(scalar)[:40]


@pytest.mark.parametrize("size", [1, 15, 16, 65_536])
def test_a_container_ends_with_its_last_item(size: int) -> None:
    items = [0] * (size - 1) + [[0]]
    for container in (items, dict(enumerate(items))):
        assert depth_is([container, [[0]]], 3)
        assert depth_is([container, 0], 3)


@pytest.mark.parametrize("size", [63, 64, 65, 200])
def test_a_run_of_numbers_ends_with_its_list_or_at_another_format(size: int) -> None:
    for number in (21.3, None, *NUMBERS):
        run = [number] * size
        assert depth_is([run, *run, [0]], 2)
        assert depth_is([*run, [[0]], *run], 3)
        assert depth_is([[*run, 1.5, 2**40, *run], [*run, [0]]], 3)
