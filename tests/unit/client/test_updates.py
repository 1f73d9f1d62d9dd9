"""The forms of a change that ``update`` takes."""

from __future__ import annotations

from dataclasses import make_dataclass

import msgspec
import pytest

from kvnode.client import Refused
from tests.harness.served import served_client

pytestmark = pytest.mark.anyio


@pytest.mark.parametrize("define", [make_dataclass, msgspec.defstruct])
async def test_a_record_sets_its_fields_and_keeps_other_keys(define) -> None:
    async with served_client() as (_, kv):
        await kv.set("pump", {"speed": 1, "name": "Well"})
        await kv.update("pump", define("Pump", ["speed"])(2))
        assert (await kv.get("pump")).value == {"speed": 2, "name": "Well"}


async def test_a_plain_value_is_refused_with_advice() -> None:
    async with served_client() as (_, kv):
        with pytest.raises(Refused, match="not int; set replaces"):
            await kv.update("pump", 2)
