"""Configuration and type conversion."""

from contextlib import suppress

import pytest
from dbus_fast import SignatureTree
from hypothesis import given
from hypothesis import strategies as st

from kvagents.dbus.agent import Dbus
from kvagents.dbus.values import from_dbus, to_arguments, to_variant
from kvagents.framework.errors import Failed
from kvagents.framework.planning.config import Config
from kvnode.core.path import Path

ROOT = Path(("gx",))
TEXT = st.text("a/é\n'")
VALUES = st.recursive(
    st.booleans() | st.integers(-(2**63), 2**63 - 1) | st.floats(-1e30, 1e30) | TEXT | st.binary(),
    lambda inner: st.lists(inner) | st.dictionaries(TEXT, inner),
    max_leaves=5,
)


@pytest.mark.slow
@given(VALUES)
def test_values_survive_a_round_trip(value):
    assert from_dbus(to_variant(value)) == value


@pytest.mark.slow
@given(st.sampled_from(["y", "u", "d", "b", "s", "o", "ay", "as", "a{sv}", "(si)", "h"]), VALUES)
def test_a_value_fits_its_type_or_is_refused(signature, value):
    with suppress(Failed):
        assert SignatureTree(signature).verify(to_arguments(signature, [value]))


@pytest.mark.parametrize(("signature", "value"), [("s", "a\0"), ("o", "a b"), ("o", "/a\n"), ("y", 256), ("b", "off")])
def test_values_that_do_not_fit(signature, value):
    with pytest.raises(Failed, match="does not fit"):
        to_variant(value, signature)


@pytest.mark.parametrize(
    ("entry", "key"),
    [
        ({"bus": "unix:path=/nonexistent"}, "bus"),
        ({"bus": "tcp:host=a;unix:path=b"}, "bus"),
        ({"bus": "tcp:host=a,port=99999"}, "bus"),
        ({"bus": "mqtt:host=a,portal=#"}, "bus"),
        ({"bus": "mqtt:host=a", "dest": "home"}, "dest"),
        ({"bus": "mqtt:host=a", "systemd": "web"}, "systemd"),
        ({"item": "a/0/b", "systemd": "web"}, "systemd"),
        ({"service": "a.b", "signal": "X',path='/"}, "signal"),
        ({"service": "a.b", "call": "X", "signature": "a{"}, "signature"),
        ({"property": "X"}, "service"),
        ({"publish": "tank"}, "values"),
    ],
)
def test_mistakes_name_their_attribute(entry, key):
    (problem,) = Dbus().plan(Config(ROOT, {ROOT: {"bus": "system", "dest": "a.b", **entry}})).problems
    assert problem.key == key


def test_the_mirror_is_volatile_and_its_dest_is_not_inherited():
    grid = ROOT / ("grid",)
    plan = Dbus().plan(Config(ROOT, {ROOT: {"bus": "mqtt:host=a", "dest": "a.b"}, grid: {"item": "a/0/B", "src": "c"}}))
    assert (plan.volatile, plan.bindings[grid].input) == (("a.b.#",), None)
