"""A record is the same for the same code, and shows a change that breaks no law."""

from __future__ import annotations

import pytest

from kvnode.core.peer.ack_queue import ReportedState
from tests import recorder

pytestmark = pytest.mark.slow

HOUSE = """
    hosts pi
    device plug mqtt on pi
    relay home.kettle on plug
    run 9 s
    set home.kettle true
    run 5 s
"""


def test_a_redundant_field_in_a_message_changes_the_record_of_a_cluster(monkeypatch):
    before = list(recorder.record_cluster(1))
    assert list(recorder.record_cluster(1)) == before
    take_marks = ReportedState.take_marks
    monkeypatch.setattr(ReportedState, "take_marks", lambda self, marks, now: take_marks(self, marks, now) or marks)
    assert list(recorder.record_cluster(1)) != before


def test_a_later_write_changes_the_record_of_a_house(monkeypatch):
    monkeypatch.setattr(recorder, "generate_any", lambda seed: HOUSE)
    before = list(recorder.record_house(1))
    assert list(recorder.record_house(1)) == before
    monkeypatch.setattr("kvagents.framework.driving.ordering.may_write_at", lambda part, delivery: 10.0)
    assert list(recorder.record_house(1)) != before
