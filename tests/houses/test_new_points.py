"""A client that sees the first value of an output can command it."""

from __future__ import annotations

import anyio
import pytest

from kvagents.framework.tree import reporter
from kvhouse.testing.house import House, run_house
from kvnode.client import Change, Outcome

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("bus", ["mqtt", "modbus", "gpio"])
def test_the_first_value_waits_for_a_slow_declaration(bus: str, monkeypatch: pytest.MonkeyPatch) -> None:
    source_writes = reporter.source_writes

    async def slowly(*arguments):
        await anyio.sleep(4)
        return await source_writes(*arguments)

    async def story(house: House) -> None:
        await house.add_host("pi")
        await house.add_device("bus", bus, "pi")
        async with house.client() as kv, kv.watch("home.lamp") as items:
            lamp = await house.wire("relay", "home.lamp", "bus")
            with anyio.fail_after(30):
                while not isinstance(await anext(items), Change):
                    pass
            assert (await kv.hold("home.lamp", True, 60)).outcome is Outcome.DONE
        assert lamp.value is True

    monkeypatch.setattr(reporter, "source_writes", slowly)
    run_house(story)
