"""The order and the pace in which changes reach their watchers. In virtual time."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import ExitStack
from typing import Any

import anyio
import pytest

from kvagents.hass.adopted.states import GATHER_S, EntityWatch, States
from tests.support.virtual_node import anyio_backend

__all__ = ["anyio_backend"]
pytestmark = pytest.mark.anyio

ENTITIES = ("sensor.lux", "sensor.power", "binary_sensor.motion")


class Server:
    async def ask(self, type: str, hear: Callable[[Any], None] | None = None, **fields: Any) -> Any:
        if type == "subscribe_entities":
            self.push = hear
            self.push({"a": {entity: {"s": "0"} for entity in ENTITIES}})
        return []

    def change(self, entity: str, state: str) -> None:
        self.push({"c": {entity: {"+": {"s": state}}}})


async def test_sensors_wait_for_each_other_but_nothing_else_waits_or_overtakes_them():
    server, heard = Server(), []
    states = States(server, "°C")
    await states.load()
    async with anyio.create_task_group() as tasks:
        with ExitStack() as stack:
            for entity in ENTITIES:
                stack.enter_context(states.watching(EntityWatch(entity, None, lambda _, new: heard.append(new.text))))
            heard.clear()
            tasks.start_soon(states.pass_on_sensors)
            for entity, state, expected in (
                ("sensor.lux", "1", "1"),
                ("sensor.power", "2", "1"),
                ("sensor.power", "3", "12"),
                ("binary_sensor.motion", "4", "1234"),
                ("sensor.lux", "5", "1234"),
            ):
                server.change(entity, state)
                await anyio.sleep(GATHER_S / 10)
                assert "".join(heard) == expected
            await anyio.sleep(GATHER_S)
            assert "".join(heard) == "12345"
        tasks.cancel_scope.cancel()
