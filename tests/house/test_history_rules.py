"""The rules by which a house keeps earlier versions of its configuration."""

from __future__ import annotations

from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from kvhouse.tree import HISTORY, read_tree
from kvnode.client import Refused
from kvnode.core.path import Path
from kvnode.testing.served import served_client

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


async def test_the_rule_for_names_from_release_0_4_has_no_effect_and_is_not_planned_or_exported() -> None:
    async with served_client() as (_, kv):
        await kv.set("@.history.house-names", {"pattern": "@.about.#", "versions": 10})
        await kv.set("@.about.home", {"name": "Before"})
        await kv.set("@.about.home", {"name": "After"})
        with pytest.raises(Refused, match="entries below @ have none"):
            await kv.undo("@.about.home")
        tree = await read_tree(SimpleNamespace(client=kv, limit=nullcontext))
        assert list(tree.rows) == [Path.parse("@.about.home")]
