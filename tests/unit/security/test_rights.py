"""What users may do, held against a reference that tries every path for itself."""

from __future__ import annotations

import re
from itertools import product

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kvnode.core.path import Path
from kvnode.security.keys import PrivateKey
from kvnode.security.rights import READ, WRITE, Rights, rights_of
from kvnode.security.statements import GRANT, USER
from kvnode.security.trustset import TrustSet, add_admin, new_set

OWNER_KEY, ADMIN_KEY = PrivateKey.from_number(61), PrivateKey.from_number(62)
WORDS = ("a", "b", "@")
PATHS = [Path(path) for size in range(1, 4) for path in product(WORDS, repeat=size)]
PATTERNS = st.lists(st.sampled_from([*WORDS, "+", "#"]), min_size=1, max_size=3).map(".".join)


def house(**grants: list[object]) -> TrustSet:
    trust = new_set(OWNER_KEY, 1)
    add_admin(trust, OWNER_KEY, ADMIN_KEY, "", 2)
    trust.sign(ADMIN_KEY, USER, "eva", {"groups": ["kids"]}, 3)
    for name, rules in grants.items():
        trust.sign(ADMIN_KEY, GRANT, name, {"rules": rules}, 4)
    return trust


def reference(pattern: str, path: Path) -> bool:
    """Whether a pattern covers a path, by a regular expression over words; # reaches @ only where @ is named."""
    words = pattern.split(".")
    text = "".join({"+": "/[^/]+", "#": "(?:/[^/]+)*"}.get(word, f"/{word}") for word in words)
    return re.fullmatch(text, "".join(f"/{word}" for word in path)) is not None and (path[0] != "@" or words[0] == "@")


@pytest.mark.slow
@settings(derandomize=True, max_examples=150)
@given(st.lists(st.tuples(st.lists(PATTERNS, max_size=2), st.lists(PATTERNS, max_size=1)), max_size=3))
def test_rights_are_what_the_rules_say(rules: list[tuple[list[str], list[str]]]):
    rights = rights_of(house(eva=[[allowed, left_out, READ] for allowed, left_out in rules]), "eva")
    for path in PATHS:
        expected = any(
            any(reference(pattern, path) for pattern in allowed)
            and not any(re_fits(pattern, path) for pattern in left_out)
            for allowed, left_out in rules
        )
        assert rights.reads(path) == expected, path
        assert not rights.may(path, WRITE)


def re_fits(pattern: str, path: Path) -> bool:
    from kvnode.core.path import Pattern

    return Pattern(pattern if pattern[-1] in "+#" else f"{pattern}.#").matches(path)


def test_rights_add_up_over_groups_and_hold_for_what_is_said_of_a_value():
    trust = house(eva=[[["home.#"], ["home.camera.#"], READ]], kids=[[["home.lamp"], [], WRITE]])
    rights = rights_of(trust, "eva")
    assert rights.reads(Path.parse("home.attic.temp"))
    assert rights.reads(Path.parse("@.sources.home.attic.temp"))
    assert not rights.reads(Path.parse("home.camera.door"))
    assert not rights.reads(Path.parse("@.sources.home.camera.door"))
    assert rights.may(Path.parse("home.lamp"), WRITE)
    assert rights.may(Path.parse("@.about.home.lamp"), WRITE)
    assert not rights.may(Path.parse("home.attic.temp"), WRITE)
    assert not rights.reads(Path.parse("@.nodes.attic"))
    assert rights_of(trust, "nobody").rules == ()


@pytest.mark.parametrize(
    ("text", "path", "all_of_it"),
    [
        ("home.#", "home", True),
        ("home.#", "home.a", True),
        ("home.+.#", "home.a", False),
        ("#", "home", True),
        ("#", ":", False),
    ],
)
def test_who_may_read_all_below_a_path(text: str, path: str, all_of_it: bool):
    rights = rights_of(house(eva=[[[text], [], READ]]), "eva")
    assert rights.reads_all_below(Path.parse(path)) == all_of_it
    assert Rights((), operator=True).reads_all_below(Path.parse(path))


def test_what_is_no_rule_allows_nothing():
    for rules in ([["home.#"]], [[["home.#"], [], "own"]], [["x", 5, READ]], "all", [[[".."], [], READ]]):
        assert rights_of(house(eva=rules), "eva").rules == ()  # type: ignore[arg-type]


@pytest.mark.parametrize("mode", [READ, WRITE])
def test_a_right_on_one_value_shows_only_its_own_holds(mode: str):
    rights = rights_of(house(eva=[[["home.hall.lamp"], [], mode]]), "eva")
    assert rights.may(Path.parse("@.holds.home.hall.lamp.safety"), READ)
    assert not rights.may(Path.parse("@.holds.home.hall.fan.safety"), READ)
    assert not rights.may(Path.parse("@.holds.home.hall.lamp.colour.safety"), READ)
