"""A rule that asks a question and waits for the answer, in virtual time."""

from __future__ import annotations

from pathlib import Path as FilePath
from typing import Any

import anyio
import pytest

from kvagents.framework.errors import Failed
from kvagents.framework.link import Link
from kvagents.framework.planning.config import Config
from kvagents.framework.running.agent import Agent
from kvagents.framework.toolbox.inbox import Answer
from kvagents.framework.toolbox.inbox_writes import Closed, answer_question
from kvagents.rules.agent import Rules
from kvnode.client import ABSENT
from kvnode.core.path import Path
from kvnode.data.text.value_text import parse_json
from kvnode.model.effects import INBOX
from tests.support.virtual_node import VirtualNode, anyio_backend, running, wall

__all__ = ["anyio_backend"]
pytestmark = [pytest.mark.anyio, pytest.mark.slow]

RULE, STATE = "agent.rules.house.garage", "@.rules.house.garage"
FIXTURE = FilePath(__file__).parents[2] / "fixtures/house-entries/questions.jsonl"


def garage(actions: Any = ("Close", "No"), wait: str = "10 min or until answered", **message: Any) -> dict[str, Any]:
    ask = {"event": {"home.notify": {"message": "The garage is open.", "actions": list(actions), **message}}}
    cases = [
        {"if": "answer == 'close'", "then": {"home.result": "closed"}},
        {"if": "answered", "then": {"home.result": "left"}},
        {"else": {"home.result": "late"}},
    ]
    return {"while": "home.open", "do": [ask, wait, {"choose": cases}]}


def questions(tree: VirtualNode) -> list[Path]:
    return [path for path, value in tree.entries.items() if path.is_below(INBOX) and value is not None]


async def answer(tree: VirtualNode, entry: Path, action: str, by: str = "Eva") -> None:
    async with tree.connect() as kv:
        await answer_question(kv, entry, Answer(action, by, "Telegram", wall()))
    await anyio.sleep(1)


@pytest.mark.parametrize("wait", ["10 min or until answered", "10 min or until answer", "until answered"])
@pytest.mark.parametrize(("action", "result"), [("Close", "closed"), ("No", "left")])
async def test_the_first_answer_decides(wait: str, action: str, result: str):
    tree = VirtualNode({RULE: garage(wait=wait), "home.open": True})
    async with running(Rules(), tree):
        (entry,) = questions(tree)
        with pytest.raises(Failed, match="no such action"):
            await answer(tree, entry, "Open")
        await answer(tree, entry, action)
        with pytest.raises(Closed, match="Eva has answered already"):
            await answer(tree, entry, "Close", "Tom")
        assert tree.written("home.result") == [result]
        assert tree.at(STATE)["runs"][0]["inputs"]["answer"]["author"] == "Eva"
        event = {"action": action, "by": "Eva", "via": "Telegram", "question": "The garage is open."}
        assert [value for path, value in tree.sent if path == "home.notify.answer"] == [event]
        assert tree.errors() == []


@pytest.mark.parametrize("end", ["time limit", "condition", "deletion"])
async def test_a_question_ends_with_the_wait_for_it(end: str):
    tree = VirtualNode({RULE: garage(), "agent.rules.house.other": garage() | {"while": "false"}, "home.open": True})
    async with running(Rules(), tree):
        (entry,) = questions(tree)
        if end == "condition":
            tree.put("home.open", False)
        elif end == "deletion":
            tree.put(RULE, ABSENT)
        await anyio.sleep(600 if end == "time limit" else 10)
        assert questions(tree) == []
        with pytest.raises(Closed, match="expired"):
            await answer(tree, entry, "Close")
        assert tree.written("home.result") == (["late"] if end == "time limit" else [])


async def test_an_answer_to_an_earlier_message_does_not_count():
    rule = {"when": "home.open", "do": garage()["do"]}
    tree = VirtualNode({RULE: rule, "home.open": False})
    async with running(Rules(), tree):
        tree.put("home.open", True)
        await anyio.sleep(1)
        (first,) = questions(tree)
        tree.put("home.open", False)
        await anyio.sleep(1)
        with pytest.raises(Closed):
            await answer(tree, first, "Close")
        (second,) = questions(tree)
        await answer(tree, second, "No")
        assert tree.written("home.result") == ["left"]


@pytest.mark.parametrize("takes_over", [False, True])
async def test_an_answer_between_two_instances_counts_once(monkeypatch: pytest.MonkeyPatch, takes_over: bool):
    tree = VirtualNode({RULE: garage(), "home.open": True})
    async with running(Rules(), tree, crash=True):
        (entry,) = questions(tree)
    await answer(tree, entry, "Close")
    if takes_over:
        monkeypatch.setattr(Link, "roams", True)
        monkeypatch.setattr(Agent, "_taken_over", lambda self: wall())
    for _ in range(2):
        async with running(Rules(), tree, crash=True, wait_s=60):
            assert tree.written("home.result") == ["closed"]
    assert [path for path, _ in tree.sent if path == "home.notify"] == ["home.notify"]


async def test_another_rule_can_take_the_answer_as_its_cause():
    actions = [{"action": "close_garage", "title": "Close"}]
    ask = {"while": "home.open", "do": {"event": {"home.notify": {"message": "Open", "actions": actions}}}}
    act = {"when": "home.notify.answer", "match": {"action": "close_garage"}, "do": {"home.result": "closed"}}
    tree = VirtualNode({"agent.rules.house.ask": ask, RULE: act, "home.open": True})
    async with running(Rules(), tree):
        (entry,) = questions(tree)
        await anyio.sleep(3500)
        await answer(tree, entry, "close_garage")
        assert tree.written("home.result") == ["closed"]
        assert tree.at(STATE)["runs"][0]["inputs"]["answer"]["author"] == "Eva"


@pytest.mark.parametrize("name", ["questions.jsonl", "twin-question.jsonl"])
async def test_a_stored_run_takes_its_stored_answer(name: str):
    rows = {row["path"]: row["value"] for row in map(parse_json, FIXTURE.with_name(name).read_text().splitlines())}
    tree = VirtualNode({RULE: garage(), "home.open": True, **rows})
    async with running(Rules(), tree):
        assert tree.written("home.result") == ["closed"]
        assert tree.at(STATE)["runs"][0]["inputs"]["answer"]["author"] == "Eva"


@pytest.mark.parametrize(
    ("rule", "words"),
    [
        (garage(["Close", "b", "c", "d"]), "up to three"),
        (garage(["Close", "close"]), "the same"),
        (garage(["Close", True]), "put true in quotes"),
        (garage(["Close", "x" * 41]), "1 to 40"),
        (garage([{"action": "view", "url": "x"}]), "action and title"),
        (garage(["Shut"]), "answer: "),
        (garage(expires="soon"), "soon"),
    ],
)
async def test_mistakes_are_found_by_the_plan(rule: dict[str, Any], words: str):
    (problem,) = Rules().plan(Config(Path.parse(RULE).parent, {Path.parse(RULE): rule})).problems
    assert words in problem.message
