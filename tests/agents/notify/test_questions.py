"""Messages with buttons: what a channel sends, and which presses count."""

from __future__ import annotations

from datetime import timedelta
from pathlib import Path as FilePath

import anyio
import pytest

from kvagents.framework import AttributeProblem
from kvagents.framework.running.survey import survey
from kvagents.framework.toolbox.inbox import Question, entry_of, read_buttons
from kvagents.notify import ntfy
from kvagents.notify.message import Notification
from kvagents.notify.outbox import Outbox
from kvagents.notify.questions import Questions
from kvnode.core.path import Path, Pattern
from kvnode.data.text.value_text import parse_json
from kvnode.model.effects import INBOX
from kvnode.security.rights import READ, WRITE, Rights, rules_in
from tests.agents.notify.test_agent import PHONE, Phone, phone, plan
from tests.support.virtual_node import T0, anyio_backend

__all__ = ["anyio_backend", "phone"]

FIXTURE = FilePath(__file__).parents[2] / "fixtures/house-entries/questions.jsonl"
GARAGE = {"message": "The garage is open.", "actions": ["Close", "Leave it"]}


@pytest.fixture
def topic(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """The messages on the topic for answers. Like ntfy, it replays them to each subscriber."""
    posted: list[str] = []

    async def listen(target, http, press, works) -> None:
        passed = 0
        while True:
            for token in posted[passed:]:
                await press(token)
                passed += 1
            await anyio.sleep(1)

    monkeypatch.setattr(ntfy, "listen", listen)
    return posted


def answers(phone: Phone) -> list[tuple[str, str]]:
    return [(value["action"], value["by"]) for path, value in phone.tree.sent if path == "home.notify.answer"]


@pytest.mark.anyio
async def test_a_press_counts_once_also_for_later_instances(phone: Phone, topic: list[str]):
    async with phone.agent(events="home.notify.#"):
        await phone.tree.send("home.notify", GARAGE)
        await anyio.sleep(2)
    (message,) = phone.got
    close, leave = message.buttons
    topic += ["Close", "0" * 32, "ü", close.token, leave.token, close.token]
    for _ in range(2):
        async with phone.agent(events="home.notify.#"):
            await anyio.sleep(60)
            await phone.tree.send("home.notify", GARAGE)
            await anyio.sleep(5)
    assert answers(phone) == [("Close", "phone")]
    assert [one.text for one in phone.got] == [GARAGE["message"]] * 3


@pytest.mark.anyio
async def test_a_late_press_does_not_count(phone: Phone, topic: list[str]):
    async with phone.agent():
        await phone.tree.send("home.notify", GARAGE | {"expires": "1 min"})
        await anyio.sleep(61)
        topic.append(phone.got[0].buttons[0].token)
        await anyio.sleep(5)
    assert answers(phone) == []


@pytest.mark.anyio
async def test_a_burst_does_not_swallow_buttons(phone: Phone, topic: list[str]):
    async with phone.agent(quiet="11:00..12:10"):
        for value in ("a", GARAGE, "b", GARAGE | {"expires": 60}, "c", "d"):
            await phone.tree.send("home.notify", value)
        await anyio.sleep(2)
        assert sum(path.is_below(INBOX) for path in phone.tree.entries) == 2
        await anyio.sleep(700)
    assert [(one.title, len(one.buttons)) for one in phone.got] == [("", 2), ("", 0), ("4 messages", 0)]


@pytest.mark.anyio
async def test_a_message_with_too_many_buttons_arrives_without_them(phone: Phone):
    async with phone.agent():
        await phone.tree.send("home.notify", GARAGE | {"actions": list("abcd")})
        assert await phone.after(5) == ["The garage is open."]
        assert "up to three" in phone.tree.error("notify.house.phone.actions")


def test_a_token_fits_only_its_own_channel():
    entry, question = entry_of(Path.parse("home.notify"), "a" * 32), Question.of(GARAGE, T0)
    eva, tom = (Questions(Path((name,)), [Pattern("home.notify")]) for name in ("eva", "tom"))
    for channel in (eva, tom):
        channel.take(entry, question.value(), T0)
    token = eva.with_buttons(Notification(T0, "x"), entry, question).buttons[1].token
    assert eva.pressed(token) == (entry, question.actions[1])
    assert tom.pressed(token) is None


def test_a_stored_message_keeps_its_buttons():
    rows = {row["path"]: row["value"] for row in map(parse_json, FIXTURE.read_text().splitlines())}
    (channel,) = plan(PHONE).bindings.values()
    message = Outbox(channel, rows["@.notify.house.phone"]).next({}, T0 + timedelta(seconds=1)).message
    questions = Questions(Path.parse("agent.notify.house.phone"), [Pattern("home.notify")])
    questions.take(Path.parse(message.question), rows[message.question], T0)
    assert [questions.pressed(button.token)[1].action for button in message.buttons] == ["Close", "No"]


def test_the_rights_on_a_path_cover_its_questions():
    rights = Rights(rules_in({"rules": [[["home.#"], [], READ], [["home.notify"], [], WRITE]]}))
    modes = {
        path: [mode for mode in (READ, WRITE) if rights.may(entry_of(Path.parse(path), "id"), mode)]
        for path in ("home.notify", "home.notify.eva", "office.notify")
    }
    assert modes == {"home.notify": [READ, WRITE], "home.notify.eva": [READ], "office.notify": []}


def test_the_plan_names_each_channel_without_buttons():
    ask = {"when": "home.notify.answer", "if": "value.action == 'Again'", "do": {"event": {"home.notify": GARAGE}}}
    entries = {
        "agent.notify.house.phone": PHONE,
        "agent.notify.house.chat": {"telegram": 5},
        "agent.notify.house.hook": {"webhook": "https://chat.invalid/"},
        "agent.notify.house.gotify": {"gotify": "https://push.invalid/"},
        "agent.notify.house.log": {"webhook": "https://chat.invalid/", "events": "home.log"},
        "agent.rules.house.ask": ask,
    }
    problems = survey({Path.parse(path): value for path, value in entries.items()}).problems
    assert [problem.message.partition(",")[0] for problem in problems] == [
        "the channel gotify has no buttons",
        "the channel hook has no buttons",
    ]


@pytest.mark.anyio
async def test_a_press_is_confirmed_once(phone: Phone, monkeypatch: pytest.MonkeyPatch):
    replies = []

    async def listen(target, http, press, works) -> None:
        await anyio.sleep(5)
        close, leave = phone.got[0].buttons
        for button, is_live in ((close, False), (close, True), (leave, False), (leave, True)):
            reply = await press(button.token, is_live)
            replies.append(reply and reply.text.splitlines()[0])
        await anyio.sleep_forever()

    monkeypatch.setattr(ntfy, "listen", listen)
    async with phone.agent():
        await phone.tree.send("home.notify", GARAGE)
        await anyio.sleep(10)
    assert replies == ["✓ Close", None, None, "phone has answered already."]


@pytest.mark.anyio
async def test_buttons_that_phones_cannot_reach_are_reported(phone: Phone, topic: list[str], monkeypatch):
    monkeypatch.setattr("kvagents.notify.answers.server_for_phones", lambda *_: None)
    async with phone.agent():
        await phone.tree.send("home.notify", GARAGE)
        await anyio.sleep(5)
        assert "set server" in phone.tree.error("notify.house.phone.buttons")


def test_a_repeated_button_is_named_with_an_example():
    with pytest.raises(AttributeProblem, match=r"the button 'yes' twice; .* as in \[Switch off, Leave it\]"):
        read_buttons(["Yes", "No", "yes"])
