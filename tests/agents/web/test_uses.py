"""``GET uses/PATH`` and the rule editor's check share what they have parsed, and show each login only its own."""

from __future__ import annotations

import threading
from pathlib import Path as FilePath

import pytest

from kvagents.web import surveyor
from kvagents.web.problem import Problem
from kvnode.client import Put
from kvnode.core.path import Path
from kvnode.testing.processes import NodeProcess
from tests.agents.web.server import WebProcess
from tests.agents.web.users import Admin, at_node

LIGHT = {"while": "home.motion", "do": {"home.lamp": True}}


@pytest.mark.slow
def test_each_login_gets_answers_from_what_it_may_read_now(tmp_path: FilePath) -> None:
    with NodeProcess("n", tmp_path, socket=tmp_path / "s") as node:
        admin = Admin(node)
        owner = admin.bearer("owner", [[["#"], [], "read"]])
        lodger = admin.bearer("lodger", [[["home.#", "agent.#"], ["agent.rules.house.secret"], "read"]])
        rules = {"light": LIGHT, "secret": LIGHT | {"while": "home.safe"}}
        at_node(node, lambda kv: kv.batch([Put(f"agent.rules.house.{name}", rule) for name, rule in rules.items()]))
        with WebProcess(node.address, folder=tmp_path) as web:

            def users(login: dict[str, str]) -> set[str]:
                rows = web.ask("GET", "uses/home.lamp", headers=login).data["rows"]
                return {row["entry"].rpartition(".")[2] for row in rows}

            def rivals(login: dict[str, str]) -> list[str]:
                draft = {"path": "agent.rules.house.new", "entry": LIGHT | {"while": "home.dark"}}
                return web.ask("POST", "calls/rules.check", draft, login).data["rivals"][0]["others"]

            assert [users(owner), users(lodger), users(owner)] == [{"light", "secret"}, {"light"}, {"light", "secret"}]
            assert [rivals(owner), rivals(lodger)] == [["light", "secret"], ["light"]]
            at_node(node, lambda kv: kv.set("agent.rules.house.light", LIGHT | {"do": {"home.fan": True}}))
            assert [users(owner), users(lodger), rivals(owner)] == [{"secret"}, set(), ["secret"]]


@pytest.mark.anyio
async def test_a_plan_that_hangs_blocks_nothing_else_and_times_out(monkeypatch: pytest.MonkeyPatch) -> None:
    surveys, may_end = surveyor.Surveys(), threading.Event()
    entries = {Path.parse("agent.rules.house.light"): LIGHT}
    with monkeypatch.context() as patch:
        patch.setattr("kvagents.framework.running.survey.survey", lambda *_, **__: may_end.wait() and None)
        patch.setattr(surveyor, "PLANNING_S", 0.05)
        try:
            with pytest.raises(Problem, match="use kv uses"):
                await surveys.of(entries)
        finally:
            may_end.set()
    assert (await surveys.of(entries)).uses
