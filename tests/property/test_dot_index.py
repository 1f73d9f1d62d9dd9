"""The places of live dots against a plain dict: dense runs, sparse ones, and those that thin out."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvnode.core.dot_index import DotIndex

KEYS = [bytes([n]) for n in range(3)]

_span = st.tuples(st.sampled_from(["set", "discard"]), st.integers(1, 900), st.integers(1, 600), st.integers(1, 40))
_steps = st.lists(st.one_of(_span, st.just(("pack", 0, 0, 1))), max_size=12)


def _check(places: DotIndex, model: dict[int, bytes]) -> None:
    assert places.count == len(model)
    assert {tick: places.get(tick) for tick in places} == model
    assert len(list(places)) == len(model)
    assert all(places.get(tick) == model.get(tick) for tick in range(1_600))


@pytest.mark.slow
@given(_steps, st.sampled_from(KEYS), st.booleans())
def test_places_are_a_map(steps: list[tuple[str, int, int, int]], other: bytes, backwards: bool) -> None:
    places, model = DotIndex(), dict[int, bytes]()
    for what, first, count, step in steps:
        ticks = list(range(first, first + count, step))
        for tick in reversed(ticks) if backwards else ticks:
            key = KEYS[tick % 3]
            if what == "set":
                places.set(tick, key)
                model[tick] = key
            elif what == "discard":
                places.discard(tick, other)
                if model.get(tick) == other:
                    del model[tick]
        if what == "pack":
            places.pack()
        _check(places, model)


@given(st.integers(0, 300), st.integers(1, 3))
def test_a_tick_that_is_set_again_counts_once(first: int, times: int) -> None:
    places = DotIndex()
    for _ in range(times):
        for tick in range(first, first + 600):
            places.set(tick, KEYS[0])
    assert places.count == 600
    for tick in range(first, first + 600):
        places.discard(tick, KEYS[1])
        places.discard(tick, KEYS[0])
    assert (places.count, list(places)) == (0, [])


@given(
    st.lists(st.tuples(st.integers(1, 900), st.integers(0, 400), st.sampled_from([1, 3, -1])), max_size=4),
    st.booleans(),
)
def test_discarding_many_ticks_equals_discarding_each(spans: list[tuple[int, int, int]], has_wrong_key: bool) -> None:
    model = dict.fromkeys(range(1, 900), KEYS[0])
    places = DotIndex()
    places.set_all(list(model), list(model.values()))
    for first, count, step in spans:
        ticks = list(range(first, first + count))[::step]
        keys = [KEYS[has_wrong_key and tick % 300 == 0] for tick in ticks]
        places.discard_all(ticks, keys)
        for tick, key in zip(ticks, keys, strict=True):
            if model.get(tick) == key:
                del model[tick]
    _check(places, model)
