"""The agent in virtual time, with an incomplete view or at an awkward moment. It must not delete what stays."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from typing import Any

import anyio
import pytest
from trio.testing import MockClock

from kvagents.framework.toolbox.topics import message_path
from kvagents.hass.agent import DIGEST_S, Hass
from kvagents.hass.config import Spec
from kvagents.hass.messages import messages_of
from kvnode.client import ABSENT, Change, EventItem, Gap, Uptodate
from kvnode.core.path import Path
from kvnode.core.ticks import Dot
from kvnode.model.sources import source_of
from tests.agents.hass.fake_hass import FakeHass
from tests.agents.hass.house import P, show, source

pytestmark = pytest.mark.anyio
SWITCH = source("switch", "home.set.x")
TOPIC = "homeassistant/device/kv_home_attic/config"
LONG_S = 60


@pytest.fixture
def anyio_backend() -> object:
    return "trio", {"clock": MockClock(autojump_threshold=0)}


class Host:
    """The agent's link, its client and its stream, with a Home Assistant that gets every discovery message."""

    def __init__(self) -> None:
        self.kv = self
        self.hass = FakeHass()
        self.is_offline = False
        self.is_catching_up = False
        self.entries: dict[Path, Any] = {}
        self.on_election: Callable[[], None] = lambda: None
        self._items: list[object] = []
        self._has_items = anyio.Event()

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(Hass().run, P("agent.hass.house"), Spec(), self)
            await anyio.sleep(LONG_S)
            yield
            tasks.cancel_scope.cancel()

    def switches(self) -> set[str]:
        return {unique_id.removeprefix("kv_home.attic.") for _, unique_id in self.hass.registry}

    def add(self, *names: str) -> None:
        for name in names:
            self.tell(source_of(P(f"home.attic.{name}")), SWITCH.value())

    def remove(self, name: str) -> None:
        self.tell(source_of(P(f"home.attic.{name}")), ABSENT)

    def get_message_of_another_host(self, *names: str) -> None:
        devices = show({f"home.attic.{name}": SWITCH for name in names})
        self.tell(message_path(TOPIC), messages_of(devices, "homeassistant", form="device")[TOPIC].payload())

    def restart_hass(self) -> None:
        self.hass.start({TOPIC: self.entries[message_path(TOPIC)]})
        self.deliver(EventItem(message_path("homeassistant/status"), "online", "mqtt", "attic", 1))

    def deliver(self, item: object) -> None:
        self._items.append(item)
        self._has_items.set()

    # -- the link ----------------------------------------------------------------------------------------------

    def tell(self, path: Path, value: Any) -> None:
        self.entries[path] = value
        self.deliver(change(path, value))
        self._publish(path, "" if value is ABSENT else value)

    def on_hosts(self, tell: Callable[[], None]) -> Callable[[], None]:
        self.on_election = tell
        return lambda: None

    def wall(self) -> datetime:
        return datetime(2030, 1, 1, tzinfo=UTC)

    def up(self) -> None:
        pass

    def facts(self, **facts: object) -> None:
        pass

    # -- the client and its stream -----------------------------------------------------------------------------

    async def send(self, path: Path, payload: str) -> None:
        self._publish(path, payload)

    def _publish(self, path: Path, payload: str) -> None:
        if path.is_below(message_path("homeassistant")):
            self.hass.receive("/".join(path[1:]), payload)

    @asynccontextmanager
    async def follow(self, patterns: object, wait_s: float) -> AsyncIterator[Host]:
        self._items = [*(change(path, value) for path, value in self.entries.items()), Uptodate()]
        yield self

    def __aiter__(self) -> Host:
        return self

    async def __anext__(self) -> object:
        while not self._items:
            self._has_items = anyio.Event()
            await self._has_items.wait()
        return self._items.pop(0)

    def arrived(self) -> list[object]:
        items, self._items = self._items, []
        return items


def change(path: Path, value: Any) -> Change:
    return Change(path, value, Dot("attic", 1), 1, "test", None, None)


@pytest.fixture
async def host() -> Host:
    made = Host()
    made.add("lamp", "fan")
    return made


async def test_a_restart_deletes_only_what_was_removed(host: Host):
    host.add("heater")
    async with host.running():
        host.remove("heater")
        await anyio.sleep(LONG_S)
        host.hass.registry.add(("switch", "kv_home.attic.heater"))  # it was down, and has missed that
        host.restart_hass()
        await anyio.sleep(LONG_S)
    assert host.switches() == {"lamp", "fan"}
    assert host.hass.deleted == {("switch", "kv_home.attic.heater")}


async def test_an_entity_that_returns_during_its_repeated_removal_stays(host: Host):
    async with host.running():
        host.remove("fan")
        await anyio.sleep(LONG_S)
        host.restart_hass()
        await anyio.sleep(DIGEST_S / 2)
        host.add("fan", "heater")
        await anyio.sleep(LONG_S)
    assert host.switches() == {"lamp", "fan", "heater"}
    assert not host.hass.complaints


async def test_the_next_run_finishes_an_interrupted_removal(host: Host):
    async with host.running():
        host.remove("fan")
        await anyio.sleep(LONG_S)
        host.restart_hass()
        await anyio.sleep(DIGEST_S / 2)
        assert "fan" in host.switches()
    async with host.running():
        assert host.switches() == {"lamp"}


async def test_a_node_that_catches_up_may_get_a_message_before_its_values(host: Host):
    async with host.running():
        host.is_catching_up = True
        host.get_message_of_another_host("lamp", "fan", "heater")
        await anyio.sleep(LONG_S)
        host.add("heater", "pump")
        await anyio.sleep(LONG_S)
        host.is_catching_up = False
        host.on_election()
        await anyio.sleep(LONG_S)
    assert host.switches() == {"lamp", "fan", "heater", "pump"}
    assert not host.hass.deleted


async def test_a_stream_may_deliver_a_message_before_its_values_after_a_gap(host: Host):
    async with host.running():
        host.deliver(Gap("another node"))
        host.get_message_of_another_host("lamp", "fan", "heater")
        await anyio.sleep(LONG_S)
        host.add("heater", "pump")
        await anyio.sleep(LONG_S)
        host.deliver(Uptodate())
        await anyio.sleep(LONG_S)
    assert host.switches() == {"lamp", "fan", "heater", "pump"}
    assert not host.hass.deleted


async def test_a_host_without_its_cable_does_not_replace_the_message_of_the_others(host: Host):
    async with host.running():
        host.is_offline = True
        before = host.entries[message_path(TOPIC)]
        host.add("pump")
        await anyio.sleep(LONG_S)
        assert host.entries[message_path(TOPIC)] == before
        host.is_offline = False
        host.on_election()
        await anyio.sleep(LONG_S)
    assert host.switches() == {"lamp", "fan", "pump"}
