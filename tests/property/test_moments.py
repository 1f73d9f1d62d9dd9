"""A moment reads like a copy of the tree that was made when it was opened."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from kvnode.codec.values import pack
from kvnode.core.change import Change
from kvnode.core.path import Path
from kvnode.core.tree import Tree
from tests.support.replicas import Net

_steps = st.lists(st.tuples(st.integers(0, 30), st.sampled_from(["put", "delete", "forget"])), max_size=40)


def _apply(net, steps):
    for number, what in steps:
        path = Path(("x", number))
        if what == "forget":
            net["A"].state.put(path.key, ())
        else:
            net.propose("A", Change(path, pack(number) if what == "put" else None))


@given(_steps, _steps, _steps, st.integers(0, 30), st.integers(1, 8))
def test_a_moment_equals_a_copy(first, second, third, start, most):
    net = Net("A")
    tree = net["A"].tree
    low, high = Path(("x", start)).key, Path(("y",)).key
    opened = []
    for steps in (first, second):
        _apply(net, steps)
        copy = Tree()
        copy.fill(tree.scan())
        opened.append((tree.moments.begin(low, high), copy))
    _apply(net, third)
    for moment, copy in opened:
        assert list(moment.scan_range(low, high)) == list(copy.scan_range(low, high))
        assert moment.first_keys(low, high, most) == copy.first_keys(low, high, most)
        assert moment.count_values(low, high) == copy.count_values(low, high)
        middle = Path(("x", start + most)).key
        tree.moments.advance(moment, middle)
        assert list(moment.scan_range(middle, high)) == list(copy.scan_range(middle, high))
        tree.moments.end(moment)
    assert tree.moments.held_bytes == 0
