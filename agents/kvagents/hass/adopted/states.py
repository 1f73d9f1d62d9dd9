"""Keeps the states of a Home Assistant current, and follows its entities through renames.

A rename arrives as a removal and an addition. Both names are *unsettled* until the registry has been read again, and
their watchers hear nothing meanwhile.

Most changes are those of sensors. When they come quickly, they are passed on together, so that they share a write to
the node. Any other change takes them along at once, which keeps the order.
"""

from __future__ import annotations

import json
from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass
from typing import Any, Final

import anyio

from kvagents.framework import Failed
from kvagents.hass.adopted.api import ANSWER_S, Api, Login, connected
from kvagents.hass.adopted.parts import EntityState

RENAME_DELAY_S: Final = 0.5
"""Renames within this time are looked up together."""
GATHER_S: Final = 0.05
"""The longest time for which the change of a sensor waits for others."""
STARTING_S: Final = 1.0
"""The interval between checks of a Home Assistant that is still starting."""
_MAY_LOSE: Final = (
    "mqtt",
    "zha",
    "deconz",
    "hue",
    "zwave_js",
    "matter",
    "knx",
    "tasmota",
    "homematicip_cloud",
    "group",
)
"""The integrations whose switches report their real state, over a link that can lose a command after the call."""

HearCall = Callable[[str, Mapping[str, Any]], None]
"""Gets a service and its data."""
Hear = Callable[[EntityState | None, EntityState | None], None]
"""Gets the previous state if this is a change, and the present one if the entity exists."""


def is_exported(registered: Mapping[str, Any]) -> bool:
    """Return True if this entry of the entity registry shows a value of kvnode."""
    return registered.get("platform") == "mqtt" and str(registered.get("unique_id")).startswith("kv_")


@dataclass(eq=False, slots=True)
class EntityWatch:
    """A watcher of one entity. `id` is the registry's; `entity` is the present name, or None if there is none."""

    name: str
    id: str | None
    hear: Hear
    entity: str | None = None


class States:
    """The states of all entities, by entity id. `degrees` is the unit of temperature."""

    def __init__(self, api: Api, degrees: str) -> None:
        self.api: Final = api
        self.degrees = degrees
        self.all: Final[dict[str, EntityState]] = {}
        self._names: dict[str, str] = {}
        self._exported: set[str] = set()
        self._over_radio: set[str] = set()
        self._watches: Final[dict[str | None, set[EntityWatch]]] = {}
        self._unsettled: Final[set[str]] = set()
        self._has_snapshot: Final = anyio.Event()
        self._moved = anyio.Event()
        self._gathered: dict[str, tuple[EntityState, EntityState]] = {}
        self._has_gathered = anyio.Event()
        self._events: Final[dict[str, Callable[[Any], None]]] = {}
        self._call_listeners: Final[list[HearCall]] = []
        self._follows_calls = False

    async def load(self) -> None:
        """Subscribe, and wait for all states. Raises Failed."""
        await self.api.ask("subscribe_events", self._reconfigured, event_type="core_config_updated")
        await self.api.ask("subscribe_entities", self._take)
        with anyio.move_on_after(ANSWER_S):
            await self._has_snapshot.wait()
        if not self._has_snapshot.is_set():
            raise Failed("timeout", f"Home Assistant has not sent its states within {ANSWER_S:g} s")
        await self._settle()

    async def follow_renames(self) -> None:
        """Run until cancelled."""
        while True:
            await self._moved.wait()
            await anyio.sleep(RENAME_DELAY_S)
            self.degrees = (await self.api.ask("get_config"))["unit_system"]["temperature"]
            await self._settle()

    async def pass_on_sensors(self) -> None:
        """Run until cancelled."""
        while True:
            await self._has_gathered.wait()
            self._has_gathered = anyio.Event()
            self._pass_on()
            await anyio.sleep(GATHER_S)

    async def forward(self, event_type: str, hear: Callable[[Any], None]) -> None:
        """Pass the data of these events to `hear`, instead of to an earlier listener. Raises Failed."""
        await self._subscribe("subscribe_events", lambda event: hear(event["data"]), event_type=event_type)

    async def forward_trigger(self, trigger: Mapping[str, Any], hear: Callable[[Any], None]) -> None:
        """Like :meth:`forward`, for a device trigger. `hear` gets True."""
        await self._subscribe("subscribe_trigger", lambda event: hear(True), trigger=dict(trigger))

    async def follow_calls(self) -> None:
        """Have Home Assistant report the services that it calls, from now on. Raises Failed."""
        if not self._follows_calls:
            await self.api.ask("subscribe_events", self._called, event_type="call_service")
            self._follows_calls = True

    def _called(self, event: Mapping[str, Any]) -> None:
        self._pass_on()
        call = event["data"]
        for hear in self._call_listeners:
            hear(f"{call['domain']}.{call['service']}", call.get("service_data") or {})

    @contextmanager
    def overhearing(self, hear: HearCall) -> Iterator[None]:
        """Pass the calls to `hear` until the block ends, as far as they are followed."""
        self._call_listeners.append(hear)
        try:
            yield
        finally:
            self._call_listeners.remove(hear)

    async def _subscribe(self, request: str, hear: Callable[[Any], None], **fields: Any) -> None:
        def take(event: Any) -> None:
            self._pass_on()
            self._events[key](event)

        key = json.dumps(fields, sort_keys=True)
        is_new = key not in self._events
        self._events[key] = hear
        if is_new:
            try:
                await self.api.ask(request, take, **fields)
            except Failed:
                del self._events[key]
                raise

    @contextmanager
    def watching(self, watch: EntityWatch) -> Iterator[None]:
        """Report the entity's present state, and its changes until the block ends."""
        self._place(watch)
        try:
            if watch.entity not in self._unsettled:
                watch.hear(None, self.state_of(watch))
            yield
        finally:
            self._watches[watch.entity].discard(watch)

    def state_of(self, watch: EntityWatch) -> EntityState | None:
        """Return the state of a watched entity, if it is certain which entity that is."""
        return None if watch.entity is None or watch.entity in self._unsettled else self.all.get(watch.entity)

    def is_silent(self, watch: EntityWatch) -> bool:
        """Return True if the entity may carry out a command without a new state, so silence is normal.

        Home Assistant confirms each call. A switch may be a template, a script or a shell command that pulses a relay.
        """
        state = self.state_of(watch)
        if state is not None and state.attributes.get("assumed_state") is True:
            return True
        return watch.name.startswith("switch.") and watch.entity not in self._over_radio

    def present_name(self, name: str) -> str:
        """Return the entity id of an adopted entity that has been renamed. Any other name stays."""
        if name in self.all:
            return name
        renamed = (entity for entity, watches in self._watches.items() for one in watches if one.name == name)
        return next(renamed, None) or name

    def _entity_of(self, watch: EntityWatch) -> str | None:
        entity = self._names.get(watch.id or "", watch.name)  # a replaced device has a new id, under the old name
        return entity if entity in self.all and entity not in self._exported else None

    def _place(self, watch: EntityWatch) -> None:
        watch.entity = self._entity_of(watch)
        self._watches.setdefault(watch.entity, set()).add(watch)

    async def _settle(self) -> None:
        self._moved = anyio.Event()
        settled = set(self._unsettled)
        registry = await self.api.ask("config/entity_registry/list")
        self._names = {one["id"]: one["entity_id"] for one in registry}
        self._exported = {one["entity_id"] for one in registry if is_exported(one)}
        self._over_radio = {one["entity_id"] for one in registry if one.get("platform") in _MAY_LOSE}
        self._unsettled.difference_update(settled)
        for watch in [watch for watches in self._watches.values() for watch in watches]:
            if watch.entity in settled or watch.entity != self._entity_of(watch):
                self._watches[watch.entity].discard(watch)
                self._place(watch)
                if watch.entity not in self._unsettled:
                    watch.hear(None, self.state_of(watch))

    def _reconfigured(self, event: Mapping[str, Any]) -> None:
        """Hold back the thermostats until it is known whether the unit of temperature has changed."""
        self._unsettled.update(entity for entity in self.all if entity.startswith("climate."))
        self._moved.set()

    def _take(self, event: Mapping[str, Any]) -> None:
        for entity, added in event.get("a", {}).items():
            self.all[entity] = EntityState(added["s"], added.get("a", {}))
            self._unsettle(entity)
        for entity in event.get("r", ()):
            self.all.pop(entity, None)
            self._unsettle(entity)
        for entity, change in event.get("c", {}).items():
            before = self.all.get(entity)
            if before is not None:
                self.all[entity] = _changed(before, change)
                if entity not in self._unsettled and self._watches.get(entity):
                    self._gather(entity, before)
        self._has_snapshot.set()

    def _gather(self, entity: str, before: EntityState) -> None:
        if entity in self._gathered:
            self._pass_on()
        self._gathered[entity] = before, self.all[entity]
        if entity.startswith("sensor."):
            self._has_gathered.set()
        else:
            self._pass_on()

    def _pass_on(self) -> None:
        gathered, self._gathered = self._gathered, {}
        for entity, (before, after) in gathered.items():
            for watch in self._watches.get(entity, ()):
                watch.hear(before, after)

    def _unsettle(self, entity: str) -> None:
        self._pass_on()
        if self._has_snapshot.is_set():
            self._unsettled.add(entity)
            self._moved.set()


def _changed(state: EntityState, change: Mapping[str, Any]) -> EntityState:
    added, removed = change.get("+", {}), change.get("-", {}).get("a", ())
    attributes = state.attributes
    if removed or "a" in added:
        attributes = {key: value for key, value in {**attributes, **added.get("a", {})}.items() if key not in removed}
    return EntityState(added.get("s", state.text), attributes)


@asynccontextmanager
async def following(login: Login) -> AsyncIterator[States]:
    """Connect, and wait until Home Assistant has started: before that, its states are provisional. Raises Failed."""
    async with connected(login) as api:
        while (config := await api.ask("get_config"))["state"] != "RUNNING":  # noqa: ASYNC110  # only asking reveals it
            await anyio.sleep(STARTING_S)
        states = States(api, config["unit_system"]["temperature"])
        await states.load()
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(states.follow_renames)
            tasks.start_soon(states.pass_on_sensors)
            yield states
            tasks.cancel_scope.cancel()
