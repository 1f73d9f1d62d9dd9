"""The rules by which a house keeps earlier versions of its configuration."""

from __future__ import annotations

from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from kvhouse.planning.applying import keep_history
from kvhouse.planning.tree import HISTORY, read_tree
from kvnode.client import Refused
from kvnode.core.path import Path
from tests.harness.served import served_client

pytestmark = pytest.mark.anyio


@pytest.mark.parametrize("rule", HISTORY, ids=str)
async def test_each_rule_lets_an_edit_be_undone(rule: Path) -> None:
    path = HISTORY[rule]["pattern"].replace("#", "home")
    async with served_client() as (_, kv):
        await kv.set(rule, HISTORY[rule])
        await kv.set(path, {"name": "Before"})
        await kv.set(path, {"name": "After"})
        await kv.undo(path)
        assert (await kv.get(path)).value == {"name": "Before"}


async def test_the_rule_for_names_from_release_0_4_is_not_planned_or_exported() -> None:
    async with served_client() as (_, kv):
        await kv.set("@.history.house-names", {"pattern": "@.about.#", "versions": 10})
        await kv.set("@.about.home", {"name": "Before"})
        await kv.set("@.about.home", {"name": "After"})
        tree = await read_tree(SimpleNamespace(client=kv, limit=nullcontext))
        assert list(tree.rows) == [Path.parse("@.about.home")]


async def test_only_a_pattern_that_names_the_annotations_gives_them_a_history() -> None:
    async with served_client() as (_, kv):
        await kv.set("@.history.all", {"pattern": "#", "versions": 10})
        assert (await kv.history("@.about.home")).keeps is None
        await kv.set("@.history.system", {"pattern": "@.#", "versions": 10})
        assert (await kv.history("@.about.home")).keeps == (10, None)
        with pytest.raises(Refused, match="entries below @ have none"):
            await kv.undo("@.history.all")


async def test_the_rule_for_weeks_does_not_shorten_the_history_that_the_owner_keeps() -> None:
    async with served_client() as (_, kv):
        await kv.set("@.history.home", {"pattern": "home.#", "versions": 500})
        await keep_history(SimpleNamespace(client=kv, limit=nullcontext))
        assert (await kv.history("home.weeks.bath")).keeps == (500, None)
        assert (await kv.history("web.rooms")).keeps == (10, None)
