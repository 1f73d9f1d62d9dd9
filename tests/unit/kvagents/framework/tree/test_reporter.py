"""Error records that the configuration and a connection share, and the status as it is shown."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvagents.framework.cli.overview import AgentState
from kvagents.framework.planning.config import Config, Problem
from kvagents.framework.supervision.supervise import BINDING
from kvagents.framework.tree.reporter import Reporter
from kvnode.client import Client
from kvnode.client.session import Session
from kvnode.core.path import Path
from kvnode.data.errors import Severity
from tests.support.virtual_node import T0

ROOT = Path(("agent", "pump", "t"))


@pytest.mark.anyio
@pytest.mark.parametrize("was_lost", [False, True])
async def test_a_working_connection_does_not_resolve_a_problem_of_its_entry(was_lost: bool):
    reporter, config = Reporter(Client(Session()), "pump", "t", ROOT, wall=lambda: T0), Config(ROOT, {ROOT: {}})
    problem = Problem(ROOT, "is missing", "dest")
    reporter.tell_problems([problem], config)
    if was_lost:
        reporter.failed(ROOT, "gone", "the pump is gone")
    reporter.works(ROOT)
    (record,) = reporter.book.open()
    assert (record.code, record.message) == ("config", str(problem))
    reporter.works(ROOT)
    assert reporter.book.open() == [record]
    reporter.tell_problems([], config)
    assert reporter.book.open() == []


@pytest.mark.parametrize(("status", "cell"), [({}, "-"), ({"bindings": 0}, "0")])
def test_a_server_without_bindings_shows_a_dash(status: dict[str, int], cell: str):
    cells, row = AgentState("web/attic", status, 0).shown(T0)
    assert (cells[4], row["bindings"]) == (cell, status.get("bindings"))


@given(st.lists(st.tuples(st.sampled_from([BINDING, "connection", "writes"]), st.none() | st.sampled_from(Severity))))
def test_a_record_shows_the_gravest_error_that_its_owner_has_not_closed(reports: list[tuple[str, Severity | None]]):
    reporter = Reporter(Client(Session()), "pump", "t", ROOT, wall=lambda: T0)
    failing = {}
    for owner, severity in reports:
        if severity is None:
            reporter.works(ROOT, owner=owner)
            failing.pop(owner, None)
        else:
            reporter.failed(ROOT, owner, "it fails", severity, owner=owner)
            failing[owner] = severity
        assert bool(reporter.book.open()) == bool(failing)
        for record in reporter.book.open():
            assert record.severity == failing[record.code] == max(failing.values())


def test_only_its_binding_makes_an_unavailable_reading_good_again():
    reporter = Reporter(Client(Session()), "pump", "t", ROOT, wall=lambda: T0)
    reporter.started(ROOT, BINDING)
    reporter.unavailable(ROOT)
    reporter.stayed_up(ROOT, BINDING)
    reporter.works(ROOT, owner="connection")
    assert reporter.cause_at(ROOT) is not None
    reporter.works(ROOT)
    assert reporter.cause_at(ROOT) is None
