"""When refusals by nodes amount to being shut out."""

from __future__ import annotations

from kvnode.client import parse_address
from kvnode.client.errors import refused
from kvnode.client.refusals import RECHECK_S, SYNC_S, Refusals

A, B = BOTH = [parse_address("a:1"), parse_address("b:1")]
ERROR = refused("login_required", "this login is not known here")


def admitted_at_a() -> Refusals:
    refusals = Refusals()
    refusals.on_admitted(A)
    return refusals


def test_the_other_nodes_are_tried_first() -> None:
    refusals = admitted_at_a()
    refusals.on_refused(A, ERROR, 0, is_certain=True)
    assert refusals.verdict(BOTH, 0) is None
    refusals.on_unreachable(B)
    assert refusals.verdict(BOTH, 0) is not None
    refusals.on_admitted(B)
    refusals.on_unreachable(A)
    refusals.on_unreachable(B)
    assert refusals.verdict(BOTH, SYNC_S) is None


def test_a_node_that_knew_the_login_has_to_insist() -> None:
    refusals = admitted_at_a()
    refusals.on_refused(A, ERROR, 0, is_certain=False)
    assert refusals.verdict([A], RECHECK_S - 1) is None
    refusals.on_no_answer(A)
    assert refusals.verdict([A], RECHECK_S) is not None
    refusals.on_unreachable(A)
    assert refusals.verdict([A], RECHECK_S) is None


def test_a_new_login_gets_time_to_arrive() -> None:
    refusals = Refusals()
    for now_s in (0, SYNC_S - 1):
        for address in BOTH:
            refusals.on_refused(address, ERROR, now_s, is_certain=False)
        assert refusals.verdict(BOTH, now_s) is None
    assert refusals.verdict(BOTH, SYNC_S) is not None


def test_the_node_that_knows_the_login_is_awaited() -> None:
    refusals = admitted_at_a()
    refusals.on_unreachable(A)
    refusals.on_refused(B, ERROR, 0, is_certain=False)
    assert refusals.verdict(BOTH, 100 * SYNC_S) is None
    assert refusals.undecidable(BOTH) is ERROR
