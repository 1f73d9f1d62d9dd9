"""The contract of freshness, on an adopted entity of a stand-in for Home Assistant."""

from __future__ import annotations

from pathlib import Path as FilePath
from tempfile import TemporaryDirectory
from unittest.mock import patch

from anyio.from_thread import start_blocking_portal

from kvagents.framework.testing.freshness import DEVICE_CONTRACT, DEVICE_OUTPUT_CONTRACT
from kvagents.hass.agent import Hass
from kvnode.client import connect
from kvnode.core.path import Path
from tests.agents.hass.fake_api import TOKEN, FakeApi
from tests.agents.hass.test_adopted import write_token
from tests.support.agents import AgentBench, AgentContract
from tests.support.lag import Lag

ENTITY = "number.level"
CONTACT = "binary_sensor.door"


class Obedient(FakeApi):
    """Its one entity takes values. Changes without a client are only stored."""

    async def set(self, state: object, entity: str = ENTITY) -> None:
        self.states[entity]["s"] = str(state)
        socket, _ = self._subscriptions.get("subscribe_entities", (None, 0))
        if socket is not None and not socket.closed:
            await self.change(entity, str(state))

    async def _answer(self, socket, request) -> None:
        await super()._answer(socket, request)
        if request["type"] == "call_service":
            await self.set(request["service_data"]["value"])


class AdoptedBench(AgentBench):
    commands = (70, 30)

    def open(self, stack):
        self._level = 1
        self._api = Obedient()
        self._api.add(ENTITY, "1")
        self._portal = stack.enter_context(start_blocking_portal())
        stack.enter_context(self._portal.wrap_async_context_manager(self._api.serving()))
        folder = stack.enter_context(TemporaryDirectory())
        write_token(FilePath(folder), self._api.url, TOKEN)
        stack.enter_context(patch.dict("os.environ", {"STATE_DIRECTORY": folder}))
        self.kind = Hass()
        self.reading = Path(("home", self.name))
        self.good = {"enabled": False}
        self.output = {"src": f"set.{self.name}"}
        self.apply = self._apply

    async def _apply(self, kind, name, attributes):
        """An entity has an entry of its own, which inherits nothing from the agent's."""
        entity = {"entity": ENTITY, "part": "state", "dest": str(self.reading), **self.output}
        async with connect(self.address) as kv:
            await kv.set(f"agent.hass.{name}.adopted", {"url": self._api.url})
            await kv.set(f"agent.hass.{name}.adopted.level", entity)
        return await self._node.apply(kind, name, self.good)

    def truth(self):
        state = self._api.states[ENTITY]["s"]
        return None if state in ("unavailable", "unknown") else float(state)

    obeyed = truth

    def override(self, command):
        self._portal.call(self._api.set, command)

    def on_off(self):
        self._api.add(CONTACT, "off")
        self.output = {"entity": CONTACT}
        self.change = self._turn_contact
        return {}

    def _turn_contact(self):
        self._level += 1
        self._portal.call(self._api.set, "off" if self._level % 2 else "on", CONTACT)

    def change(self):
        self._level += 1
        self.override(self._level)
        return self._level

    def power_on(self):
        """An entity returns without a state, until its device has answered."""
        self.fall_silent()
        self.override("unknown")
        self.override(0)

    def fall_silent(self):
        self.override("unavailable")

    def obey_late(self, delay_s):
        lag = Lag(self.stack, delay_s)
        obey = self._api.set

        async def obey_later(state):
            lag.call(self._portal.call, obey, state)

        self._api.set = obey_later

    def normal_states(self):
        for state in ("unknown", "0"):
            self.override(state)
            yield state

    def lose_bus(self):
        raise NotImplementedError

    restore_bus = lose_bus


class TestContract(AgentContract):
    bench_type = AdoptedBench
    backend = ("asyncio", {})
    checks = (*DEVICE_CONTRACT, *DEVICE_OUTPUT_CONTRACT)
