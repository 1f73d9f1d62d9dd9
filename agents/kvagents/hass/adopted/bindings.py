"""The running bindings: one for each adopted point, and one for services and events."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, asynccontextmanager, contextmanager, suppress
from functools import partial
from typing import Any, Final

import anyio
from anyio.streams.memory import MemoryObjectSendStream

from kvagents.framework import Call, CallSource, Failed, Feed, Link, Lost, shown
from kvagents.framework.driving.drive import drive
from kvagents.framework.planning.profiles import MAIN
from kvagents.framework.toolbox.inbox_writes import keep_unsent
from kvagents.framework.toolbox.moved_in import CALLED
from kvagents.hass.adopted.config import CALLS, EVENTS, NOTIFY, TRIGGERS, Adopted, ServiceCalls, is_allowed
from kvagents.hass.adopted.helpers import MirroredHelper
from kvagents.hass.adopted.parts import (
    UNAVAILABLE,
    UNCHANGED,
    UNKNOWN,
    EntityState,
    as_number_if_possible,
    has_occurred,
    switch_light,
    to_unit,
    unit_of,
)
from kvagents.hass.adopted.replaced import ReplacedAutomations
from kvagents.hass.adopted.states import EntityWatch, States
from kvnode.client import EventItem, KvError
from kvnode.core.path import Path
from kvnode.data.errors import Severity
from kvnode.data.text.value_text import to_data
from kvnode.model.trial import HELD_BACK

MAX_WAITING: Final = 100
"""The most service calls that may be in progress, and the most events that may wait for the node."""
TURN_S: Final = 10.0
"""The longest that a service call waits for the one before it. A script answers only when it has ended."""
MESSAGE_AGE_S: Final = 3600.0
"""A message moves no device, so it may wait this long for Home Assistant."""


class AdoptedPoint:
    """Reads and commands one part of an entity."""

    def __init__(self, spec: Adopted, link: Link) -> None:
        self._spec: Final = spec
        self._part: Final = spec.part
        self._link: Final = link
        self._states: Final[States] = link.shared
        self._feed: Final = None if spec.input is None else Feed(link, spec.input)
        self._watch: Final = EntityWatch(spec.entity, spec.id, self._hear)
        flow = spec.input or spec.output
        self._unit: Final = None if flow is None else flow.unit

    async def run(self) -> None:
        """Run until cancelled."""
        if self._spec.input is not None and self._spec.input.details.category is not None:
            self._link.reporter.may_stay_empty(self._spec.input.dest)
        with self._states.watching(self._watch), ExitStack() as stack:
            if self._feed is None and self._part.kind in ("button", "move"):
                stack.enter_context(self._states.overhearing(self._overhear))
            if self._spec.output is None:
                await anyio.sleep_forever()
            else:
                answer_s = 0.0 if self._feed is None or self._part.is_action else self._part.answer_s
                join = self._join if self._spec.domain == "light" else None
                await drive(
                    self._link,
                    self._spec.output,
                    self._apply,
                    answer_s=answer_s,
                    join=join,
                    tells_absence=True,
                    sends_once=self._states.is_silent(self._watch),
                )

    def _overhear(self, service: str, data: Mapping[str, Any]) -> None:
        """Show an action that Home Assistant has taken itself, so that a trial can compare it."""
        state = self._states.state_of(self._watch)
        named = data.get("entity_id")
        is_named = self._watch.entity in (named if isinstance(named, list) else [named])
        if not is_named or state is None or self._part.call is None or self._spec.output is None:
            return
        for value in (True, False):
            if service == f"{self._spec.domain}.{self._part.call(value, state)[0]}":
                with suppress(Failed):
                    self._link.overheard(self._spec.output, value)
                return

    def _reachable(self, state: EntityState | None) -> EntityState:
        if state is None:
            raise Failed("no_entity", f"Home Assistant has no entity {self._spec.entity} of its own")
        if state.text == UNAVAILABLE:
            raise Failed("unavailable", f"{self._watch.entity} is unavailable in Home Assistant")
        return state

    def _unit_there(self, state: EntityState) -> str | None:
        return unit_of(self._spec.domain, self._spec.part_name, state, self._states.degrees)

    def _read(self, state: EntityState) -> Any:
        if self._part.read is None or state.text == UNKNOWN:
            return None
        value = self._part.read(state)
        if self._spec.domain == "sensor" and self._spec.input is not None and self._spec.input.kind is None:
            value = as_number_if_possible(value)
        return to_unit(value, self._unit_there(state), self._unit)

    @property
    def _may_be_old(self) -> bool:
        """True if the first state of a connection must not renew the value, since a dead sensor keeps its last."""
        input = self._spec.input
        return input is not None and input.stale_after_s is not None and input.set is None

    def _hear(self, before: EntityState | None, after: EntityState | None) -> None:
        try:
            state = self._reachable(after)
            value = UNCHANGED if self._part.is_event and not has_occurred(before, state) else self._read(state)
        except Failed as error:
            if error.code == "unavailable":
                flow = self._spec.input or self._spec.output
                device = flow and flow.details.device
                self._link.offline(error.code, error.message, cause=device.path if device else self._spec.entity)
            else:
                self._link.failed(self._link.path, error.code, error.message)
            return
        self._link.outputs.away(self._link.path, None)
        if self._feed is None or value is UNCHANGED:
            self._link.works(self._link.path)
        elif value is None:
            self._feed.unavailable()
        else:
            self._feed.tell(value, is_cached=before is None and self._may_be_old)

    async def _apply(self, value: Any) -> Any:
        """Call the service. Home Assistant reports success even for a missing entity, so only the state confirms."""
        assert self._part.call is not None
        state = self._reachable(self._states.state_of(self._watch))
        if self._part.kind == "button" and value is False:  # the release of a press
            return None
        service, data = self._part.call(to_unit(value, self._unit, self._unit_there(state)), state)
        await self._states.api.call(f"{self._spec.domain}.{service}", {**data, "entity_id": self._watch.entity})
        with suppress(Failed):
            if self._read(self._reachable(self._states.state_of(self._watch))) == value:
                return value
        return None

    async def _join(self, values: dict[str, Any]) -> None:
        """Set several parts of a light in one call."""
        state = self._reachable(self._states.state_of(self._watch))
        is_on = values.pop(MAIN, True) and values.get("brightness") != 0
        service, data = switch_light(values, state) if is_on else ("turn_off", {})
        await self._states.api.call(f"light.{service}", {**data, "entity_id": self._watch.entity})


def _notification(message: Any) -> dict[str, Any]:
    """Return the data of a notify service, for a message as a notify channel takes it."""
    if not isinstance(message, dict):
        return {"message": str(message)}
    return {key: value for key, value in message.items() if key in ("message", "title", "data")}


def service_sources(spec: ServiceCalls) -> list[CallSource]:
    """Return the sources of calls and messages. Each call is named after its service."""
    messages = [CallSource(NOTIFY / (name,), _notify_service_of, MESSAGE_AGE_S) for name in spec.notify]
    return [CallSource(CALLS, _service_of), *messages]


def _service_of(event: EventItem) -> str | None:
    return f"{event.path[-2]}.{event.path[-1]}" if len(event.path) == len(CALLS) + 2 else None


def _notify_service_of(event: EventItem) -> str | None:
    return f"notify.{event.path[-1]}" if event.path.parent == NOTIFY else None


class ServiceBridge:
    """Calls the services that events in the tree ask for, and forwards Home Assistant's events."""

    def __init__(self, spec: ServiceCalls, link: Link) -> None:
        self._spec: Final = spec
        self._link: Final = link
        self._states: Final[States] = link.shared
        self._allowed: Final[Sequence[str]] = link.machine.options.get("allow") or ()
        assert link.calls is not None
        self._waiting: Final = link.calls
        self._calls: Final = anyio.CapacityLimiter(MAX_WAITING)
        self._last_calls: Final[dict[str, anyio.Event]] = {}
        """By author. Each is set when its call has ended."""
        self._event_errors: Final = link.path / ("events",)

    async def run(self) -> None:
        """Run until cancelled."""
        queue, events = anyio.create_memory_object_stream[tuple[Path, Any]](MAX_WAITING)
        async with anyio.create_task_group() as tasks, queue, events:
            for event_type in self._spec.events:
                await self._states.forward(event_type, partial(self._enqueue, queue, EVENTS / (event_type,)))
            for name, trigger in self._spec.triggers.items():
                await self._forward_trigger(name, trigger, partial(self._enqueue, queue, TRIGGERS / (name,)))
            tasks.start_soon(self._serve_calls)
            tasks.start_soon(self._serve_trial, queue)
            tasks.start_soon(ReplacedAutomations(self._link).run)
            self._link.facts(allows=list(self._allowed))
            self._link.up()
            async for path, data in events:
                await self._send(path, data)

    async def _serve_calls(self) -> None:
        async with anyio.create_task_group() as tasks:
            async for call in self._waiting:
                event = call.event
                if event.path.is_below(CALLS):
                    tasks.start_soon(self._call, call, event.value)
                elif self._link.in_trial(event.path):
                    keep_unsent(self._link, event.path, event.value, event.author)
                else:
                    tasks.start_soon(self._call, call, _notification(event.value))

    async def _serve_trial(self, queue: MemoryObjectSendStream[tuple[Path, Any]]) -> None:
        """During a trial, mirror the helpers, and report Home Assistant's own calls of the allowed services."""

        def overhear(service: str, data: Mapping[str, Any]) -> None:
            if is_allowed(service, self._allowed):
                public = {key: value for key, value in data.items() if key != "code"}
                self._enqueue(queue, CALLED / tuple(service.split(".")), public)

        while True:
            with self._link.outputs.trial.until_changed() as is_trial:
                if not is_trial:
                    await anyio.sleep_forever()
                with self._reported_at(self._link.path / ("calls",)):
                    await self._states.follow_calls()
                with self._states.overhearing(overhear):
                    async with anyio.create_task_group() as tasks:
                        for entity, path in self._spec.helpers.items():
                            tasks.start_soon(MirroredHelper(entity, path, self._link).run)
                        await anyio.sleep_forever()

    async def _forward_trigger(self, name: str, trigger: Mapping[str, Any], hear: Callable[[Any], None]) -> None:
        """A device that has been removed costs only its own triggers."""
        with self._reported_at(self._link.path / ("triggers", name)):
            await self._states.forward_trigger(trigger, hear)

    @contextmanager
    def _reported_at(self, place: Path) -> Iterator[None]:
        """Open or close an error, depending on how the block ends. A lost connection is the connection's error."""
        try:
            yield
        except Lost:
            raise
        except Failed as error:
            self._link.failed(place, error.code, error.message)
        else:
            self._link.works(place)

    async def _call(self, call: Call, data: Any) -> None:
        service = call.name
        if self._link.in_trial(call.event.path):
            self._link.failed(self._link.path / (service,), "trial", HELD_BACK.message, Severity.WARNING)
            return
        with self._waiting.delivering(call), self._reported_at(self._link.path / (service,)):
            if not is_allowed(service, self._allowed):
                raise Failed("not_allowed", f"{service} is not allowed; run the agent with --allow {service}")
            if not isinstance(data, dict):
                raise Failed("bad_value", f"{service} takes a map, not {shown(data)}")
            if not self._calls.available_tokens:
                raise Failed("too_many", f"{service} is not called: {MAX_WAITING} calls are in progress")
            async with self._calls, self._turn(call.event.author):
                call.check_age()
                await self._states.api.call(service, to_data(self._with_present_names(data)))

    @asynccontextmanager
    async def _turn(self, author: str) -> AsyncIterator[None]:
        """Run a rule's calls one after another, like an automation's steps. The API would run them all at once."""
        previous, ended = self._last_calls.get(author), anyio.Event()
        self._last_calls[author] = ended
        try:
            if previous is not None:
                with anyio.move_on_after(TURN_S):
                    await previous.wait()
            yield
        finally:
            ended.set()
            if self._last_calls.get(author) is ended:
                del self._last_calls[author]

    def _with_present_names(self, data: dict[str, Any]) -> dict[str, Any]:
        named = data.get("entity_id")
        if isinstance(named, list):
            return data | {"entity_id": [self._states.present_name(str(one)) for one in named]}
        return data | {"entity_id": self._states.present_name(named)} if isinstance(named, str) else data

    def _enqueue(self, queue: MemoryObjectSendStream[tuple[Path, Any]], path: Path, data: Any) -> None:
        try:
            queue.send_nowait((path, data))
        except anyio.WouldBlock:
            self._link.failed(self._event_errors, "too_many", f"the event {path} is dropped: the node is too slow")
        except (anyio.ClosedResourceError, anyio.BrokenResourceError):
            pass  # the binding has ended, but the connection has not

    async def _send(self, path: Path, data: Any) -> None:
        try:
            await self._link.kv.send(path, data)
        except (KvError, ValueError) as error:
            self._link.failed(self._event_errors, "not_sent", f"the event {path} is dropped: {error}")
        else:
            self._link.works(self._event_errors)
