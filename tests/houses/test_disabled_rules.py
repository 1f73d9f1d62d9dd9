"""A rule that can no longer act has an error, which reaches the phone. Mere advice stays a warning."""

from __future__ import annotations

import anyio
import pytest

from kvhouse.testing import House, run_house
from kvnode.client import ABSENT
from kvnode.model.applied import PROVIDED, RECORD

pytestmark = pytest.mark.slow

HOUSE = """
values:
  home.armed: {kind: switch, initial: true}
  home.door: {kind: open, initial: false}
  home.fan: {kind: switch, initial: false}
rules:
  airing: {when: home.door, if: home.armed, do: {home.fan: true}}
"""
RULE = "agent.rules.house.airing"
AIRING = {"when": "home.door", "do": {"home.fan": True}}


@pytest.mark.parametrize(
    ("edit", "code", "severity"),
    [
        ({"home.armed": ABSENT, "@.about.home.armed": ABSENT}, "unprovided", "error"),
        ({RULE: AIRING | {"if": "hour >= 22 and hour < 6", "zone": "UTC"}}, "never_true", "error"),
        ({RULE: AIRING | {"use": {"idle": "home.armed"}}}, "unused", "warning"),
    ],
)
def test_the_severity_of_a_rules_problem(edit: dict[str, object], code: str, severity: str) -> None:
    async def story(house: House) -> None:
        await house.add_host("pi")
        await house.apply(HOUSE)
        await anyio.sleep(20)
        async with house.client() as kv:
            await kv.set(RECORD, {PROVIDED: []})  # as kv apply records it
            for path, value in edit.items():
                await (kv.delete(path) if value is ABSENT else kv.set(path, value))
        await anyio.sleep(20)
        async with house.client() as kv, kv.tree("@.errors.rules") as rows:
            errors = [row.value async for row in rows if not row.value.get("resolved")]
        assert [(error["code"], error["severity"]) for error in errors] == [(code, severity)]

    run_house(story)
