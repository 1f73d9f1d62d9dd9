"""The boards' MessagePack against the reference library."""

from __future__ import annotations

import msgpack
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from kvsat.wire.pack import pack, unpack

SCALARS = st.none() | st.booleans() | st.integers(-(2**63), 2**64 - 1) | st.floats(allow_nan=False)
VALUES = st.recursive(
    SCALARS | st.text() | st.binary(), lambda inner: st.lists(inner) | st.dictionaries(st.text(), inner), max_leaves=8
)


@pytest.mark.slow
@given(VALUES)
@example([sign * 2**bits + step for bits in (5, 7, 8, 15, 16, 31, 32) for sign in (1, -1) for step in (-1, 0)])
@example([unit * size for unit in ("x", b"x", [0]) for size in (15, 16, 31, 32, 255, 256, 65536)])
def test_each_reads_what_the_other_writes(value: object) -> None:
    assert msgpack.unpackb(pack(value)) == unpack(msgpack.packb(value)) == value
    assert len(pack(value)) <= len(msgpack.packb(value))


@given(st.binary(max_size=12))
@example(b"\x81\x90\x00")
@example(b"\xdd\xff\xff\xff\xff")
@example(b"\x91" * 5000)
def test_arbitrary_bytes_are_decoded_correctly_or_refused(data: bytes) -> None:
    try:
        value = unpack(data)
    except ValueError:
        return
    assert repr(value) == repr(msgpack.unpackb(data, strict_map_key=False))


@pytest.mark.parametrize("value", [2**64, -(2**63) - 1, {1}])
def test_values_without_a_form_are_refused(value: object) -> None:
    with pytest.raises(ValueError, match=r"too large|cannot pack"):
        pack(value)
