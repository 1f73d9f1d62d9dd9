"""Each refusal of the gate, beside the request that it lets through."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from kvnode.codec import admin_messages as a
from kvnode.codec import client_messages as p
from kvnode.codec import trust_messages as t
from kvnode.codec.values import pack
from kvnode.node.clients.counter_rights import may_sum
from kvnode.node.clients.gate import RULES
from kvnode.node.clients.validation import RequestError
from tests.unit.building.access.gates import P, Person

SHARE = "visits.a~0000000000000001"


def test_an_unknown_request_and_a_malformed_key_are_refused():
    eva = Person("read #", "read @.#", "write #")
    assert not eva.is_allowed(p.Fail(1, "code", "not a request"))
    assert not eva.is_allowed(p.Get(1, b"\xff"))


@pytest.mark.parametrize("condition", [{"expect": ()}, {"if_changed": True}])
def test_a_conditional_write_takes_the_right_to_read(condition):
    assert not Person("write x").writes("x", **condition)
    assert Person("write x", "read x").writes("x", **condition)


@pytest.mark.parametrize(
    ("kind", "path", "enough", "too_little"),
    [
        (a.History, "x", "read x", "write x"),
        (a.History, "@.status.agent.knx.house", "read agent.knx.house", "read home.#"),
        (a.Metrics, ":", "read @.errors.#", "read #"),
        (p.Tree, "x", "read y", "old write #"),
        (p.Dump, "x", "read x.#", "read x.# x.y"),
        (a.Prints, "x", "read #", "read x"),
        (a.Held, "x", "read #", "read x.#.y.#"),
        (a.Verify, "x", "read #", "write #"),
    ],
)
def test_a_request_takes_its_right(kind, path, enough, too_little):
    request = SimpleNamespace(path=P(path))
    RULES[kind](Person(enough).gate.rights, request)
    with pytest.raises(RequestError, match="you may not"):
        RULES[kind](Person(too_little).gate.rights, request)


def test_the_right_on_a_counter_covers_only_numbers_in_its_shares():
    eva = Person("write visits", "read visits")
    assert eva.writes(SHARE, 1)
    assert not eva.writes(SHARE, "text")


def test_a_sum_does_not_reveal_the_number_at_the_counters_own_path():
    for stored in ({}, {"visits": 7}):
        eva = Person("read visits.+", more=stored)
        assert may_sum(eva.totals, eva.gate.rights, P(SHARE)) == (not stored)


def test_only_an_operator_admits_others():
    assert not Person("write #", "write @.#").is_allowed(t.Joins(1))
    assert Person(user={"operator": True}).is_allowed(t.Joins(1))


def test_anyone_may_ask_an_agent_but_send_no_other_event():
    sent = [
        path
        for path in ("@.ask.x", "@.answer.x", "@.beat", "x")
        if Person().is_allowed(p.SendEvent(1, P(path), pack(1)))
    ]
    assert sent == ["@.ask.x", "@.answer.x"]
