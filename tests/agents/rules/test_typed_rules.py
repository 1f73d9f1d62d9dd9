"""A rule that is typed as text is saved whole, or refused with its cause."""

from __future__ import annotations

import pytest

from kvagents.rules.page.calls import CALLS
from kvnode.client import Client
from tests.agents.rules.speaking import spoken
from tests.agents.rules.test_making import LAMP, kv

__all__ = ["kv"]
pytestmark = [pytest.mark.anyio, pytest.mark.integration, pytest.mark.needs("node")]

RULE = f"while: home.pir.motion\ndo: {{{LAMP}: on}}\n"
REFUSED = {
    f"{RULE}---\nfor: 5 min": "only one rule",
    f"{RULE}enabled: nein": "does not take the value “nein”",
    f"{RULE}paused: soon": "“soon” is not a date",
    f"{RULE}while: home.door": "Line 3 has the attribute “while” a second time",
    "wenn: home.pir.motion": "no attribute “wenn”",
    "when: [": "cannot be read at line 1",
    "lamp on": "one attribute on each line",
    "when: home.pir.motion\ndo: {home.pir.temperature: 3}": "is a reading, which cannot be set",
}


async def check(kv: Client, text: str):
    return await CALLS["check"](kv, {"path": "agent.rules.house.typed", "entry": {}, "text": text})


async def test_a_refusal_names_its_cause(kv: Client):
    answers = [await check(kv, text) for text in REFUSED]
    assert not any(answer["is_unfinished"] for answer in answers)
    sentences = [answer["problem"]["sentences"] for answer in answers]
    for words, text in zip(REFUSED.values(), spoken(sentences), strict=True):
        assert words in text
    assert all(spoken(sentences, "de"))


async def test_sound_and_unfinished_texts_are_no_mistake(kv: Client):
    for text in (f"---\n{RULE}---\n", f"{RULE}enabled: false", f"{RULE}paused: '2020-01-02T03:04:05Z'"):
        assert "problem" not in await check(kv, text)
    for text in ("", "when: home.pir.motion", f"do: {{{LAMP}: on}}"):
        assert (await check(kv, text))["is_unfinished"]
