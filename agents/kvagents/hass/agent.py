"""The Home Assistant agent: follows the tree and keeps its discovery messages up to date."""

from __future__ import annotations

import logging
from collections.abc import AsyncIterator, Iterable, Iterator
from contextlib import asynccontextmanager
from typing import Any, ClassVar, Final

import anyio

from kvagents.framework import (
    READS,
    WRITES,
    AgentKind,
    CallSource,
    Config,
    Connection,
    Failed,
    Link,
    Machine,
    Option,
    Output,
    Plan,
    Role,
    Tie,
    Use,
    Withheld,
    first_error,
    reading_at,
)
from kvagents.framework.toolbox.topics import message_path, value_topic
from kvagents.hass.adopted import config as adopted
from kvagents.hass.adopted.api import Login, WrongToken, login_for
from kvagents.hass.adopted.bindings import AdoptedPoint, ServiceBridge, service_sources
from kvagents.hass.adopted.states import States, following
from kvagents.hass.config import SCHEMA, Spec, read_plan
from kvagents.hass.removed import Sent
from kvagents.hass.view import View, entries_of
from kvnode.client import Change, EventItem, Gap, KvError, Refused, Unavailable, Uptodate
from kvnode.core.path import Path, Pattern

log = logging.getLogger(__name__)

STATUS_TOPIC: Final = "homeassistant/status"
"""The topic of Home Assistant's birth message."""
QUIET_S: Final = 0.3
"""Changes within this interval are handled together."""
DIGEST_S: Final = 2.0
"""The pause after each step. If Home Assistant is still busy with one entity, it skips others in the same message."""
LOOK_S: Final = 5.0
"""Interval between checks for agents that have fallen silent."""
RETRY_S: Final = 1.0
RESUME_S: Final = 1.0
"""How long a reconnected node may take to recover changes that it had already reported."""


Binding = Spec | adopted.Adopted | adopted.ServiceCalls


def _patterns(text: str) -> tuple[str, ...]:
    return tuple(part.strip() for part in text.split(",") if part.strip())


class Hass(AgentKind[Binding]):
    """The agent that exposes values as entities, and adopts entities. Home Assistant gets `digest_s` for each step."""

    kind: ClassVar[str] = "hass"
    summary: ClassVar[str] = "values of the tree in Home Assistant, and its devices in the tree"
    role = Role.RELAY
    tie = Tie.DIALS
    may_read = ("@.sources.#", "@.about.#", "@.types.#")
    may_write = ("mqtt.homeassistant.#", "mqtt.kvnode.#")
    reads: ClassVar[tuple[str, ...]] = ("@.sources.#",)
    schema: ClassVar[str | None] = SCHEMA
    options: ClassVar = (
        Option("pattern", "PATTERN", "The values to show, such as home.# (default: all with a known kind)"),
        Option(
            "allow",
            "SERVICE",
            "A service of Home Assistant that rules may call, or a pattern such as 'notify.*'",
            _patterns,
            local=True,
            repeatable=True,
        ),
    )

    def __init__(self, digest_s: float = DIGEST_S) -> None:
        self._digest_s: Final = digest_s
        self._refused: Final[set[Login]] = set()

    def plan(self, config: Config) -> Plan[Binding]:
        """Plan the export, and the adopted entities. These inherit nothing from the agent's own entry."""
        root = config.root / adopted.ADOPTED
        export = read_plan(config)
        entries = {path: config.value(path) for path in config if path.is_below(root)}
        others = adopted.read_plan(Config(root, entries, config.tree))
        # A failure at the agent's own entry would count against all adopted points, so the export moves aside.
        exports = {path / "export" if others.bindings else path: spec for path, spec in export.bindings.items()}
        return Plan({**exports, **others.bindings}, (*export.problems, *others.problems))

    def bus(self, spec: Binding) -> Path | None:
        """Return the location of the discovery messages. Two agents there would delete each other's."""
        return message_path(spec.prefix) if isinstance(spec, Spec) else None

    def connection(self, spec: Binding) -> Connection | None:
        """Return the Home Assistant of an adopted entity."""
        return None if isinstance(spec, Spec) else spec.server

    def call_sources(self, spec: Binding) -> list[CallSource]:
        """Return the events that call services."""
        return service_sources(spec) if isinstance(spec, adopted.ServiceCalls) else []

    @asynccontextmanager
    async def open_with(self, connection: Connection, machine: Machine) -> AsyncIterator[States]:
        """Follow a Home Assistant. A token that it has refused is not sent again."""
        login = login_for(str(connection.spec), machine)
        if login in self._refused:
            raise WrongToken(login.url)
        try:
            async with following(login) as states:
                yield states
        except WrongToken:
            self._refused.add(login)
            raise

    def uses(self, path: Path, spec: Binding) -> Iterator[Use]:
        """The values that it shows and its discovery topics, or the calls and events that it forwards."""
        if isinstance(spec, Spec):
            yield from (Use(path, READS, pattern) for pattern in spec.patterns)
            yield Use(path, READS, Pattern("mqtt.#"))  # Home Assistant announces itself there
            yield Use(path, WRITES, message_path(spec.prefix), below=True)
        elif isinstance(spec, adopted.ServiceCalls):
            yield Use(path, READS, Pattern.below(adopted.CALLS))
            yield Use(path, WRITES, Pattern.below(adopted.EVENTS))
            yield from (Use(path, READS, adopted.NOTIFY / (name,)) for name in spec.notify)

    def output_address(self, spec: Binding, output: Output) -> str | None:
        """The entity. Its id stays when it is renamed."""
        return f"{spec.id or spec.entity} {spec.part_name}" if isinstance(spec, adopted.Adopted) else None

    def in_trial(self, path: Path, spec: Binding) -> Binding | Withheld:
        """Follow the adopted entities, and call no service."""
        if isinstance(spec, Spec):
            return Withheld("it publishes the values to Home Assistant")
        return spec

    async def run(self, path: Path, spec: Binding, link: Link) -> None:
        """Run one binding."""
        if isinstance(spec, adopted.Adopted):
            await AdoptedPoint(spec, link).run()
        elif isinstance(spec, adopted.ServiceCalls):
            await ServiceBridge(spec, link).run()
        else:
            await self._export(spec, link)

    async def _export(self, spec: Spec, link: Link) -> None:
        """Keep the messages up to date, starting over after a long node outage."""
        while True:
            try:
                await _Run(spec, link, self._digest_s).run()
            except* KvError as group:
                error = first_error(group)
                if isinstance(error, Refused):
                    raise Failed(error.code, f"the node refused a request: {error}") from None
                log.debug("starting over: %s", error)
            await anyio.sleep(RETRY_S)


class _Run:
    """The agent's state for the lifetime of one stream."""

    def __init__(self, spec: Spec, link: Link, digest_s: float) -> None:
        self._link: Final = link
        self._digest_s: Final = digest_s
        self._view: Final = View(spec)
        self._status_paths: Final = {message_path(STATUS_TOPIC), message_path(f"{spec.prefix}/status")}
        self._complete: Final = anyio.Event()
        self._changed = anyio.Event()
        """Set on any change to the view, including agent statuses."""
        self._messages_changed = anyio.Event()
        """Set when :meth:`_keep_messages` may have something to do."""
        self._is_loading = True
        """True until the stream has delivered its snapshot, at the start and after a gap."""
        self._are_removals_due = False
        """True from Home Assistant's birth message until the removals are repeated."""

    async def run(self) -> None:
        unsubscribe = self._link.on_hosts(self._wake)
        try:
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(self._follow)
                await self._complete.wait()
                self._link.up()
                tasks.start_soon(self._keep_availability)
                await self._keep_messages()
        finally:
            unsubscribe()

    async def _follow(self) -> None:
        patterns = {Pattern.below(path) for path in self._view.patterns} | self._status_paths
        kv: Any = self._link.kv
        async with kv.follow(patterns, wait_s=RESUME_S) as items:
            async for first in items:
                for item in (first, *items.arrived()):  # no step may see half of a batch, such as a rename
                    self._on_item(item)
        raise Unavailable("unavailable", "the stream ended")

    def _on_item(self, item: object) -> None:
        if isinstance(item, Change):
            if self._view.take(item.path, item.value):
                self._wake()
            self._changed.set()
            self._changed = anyio.Event()
        if isinstance(item, (Change, EventItem)) and item.path in self._status_paths:
            self._hear_status(item.value)
        elif isinstance(item, Gap):
            self._is_loading = True
        elif isinstance(item, Uptodate):
            self._is_loading = False
            self._complete.set()
            self._wake()

    def _hear_status(self, value: Any) -> None:
        payload = value.get("payload") if isinstance(value, dict) else value
        if payload == "online" and self._complete.is_set():
            self._are_removals_due = True
            self._wake()

    def _wake(self) -> None:
        self._messages_changed.set()
        self._messages_changed = anyio.Event()

    @property
    def _may_lack_entities(self) -> bool:
        """True while the view may be incomplete, so that a message built from it could omit an entity that stays.

        A host without its cable does not see what the others add, and its message could replace theirs later. While
        a node catches up, it may get a device's new message before the values that this message shows.
        """
        return self._is_loading or self._link.is_offline or self._link.is_catching_up

    # -- writing -----------------------------------------------------------------------------------------------

    def _tell(self, entries: dict[Path, Any]) -> None:
        for path, value in entries.items():
            self._link.tell(path, value)

    async def _keep_availability(self) -> None:
        """Publish an agent's availability when it changes, or when the agent has been silent too long."""
        while True:
            changed = self._changed
            if not self._link.is_offline:  # Home Assistant would get this when the cable is back, and all is well
                self._tell(self._view.availability(self._link.wall()))
            with anyio.move_on_after(LOOK_S):
                await changed.wait()
            await anyio.sleep(QUIET_S)

    async def _keep_messages(self) -> None:
        """Send all discovery messages. One task does it, so no entity returns while its removal is being repeated."""
        # The previous run may have ended between the two rounds, and left a removed entity announced.
        await self._send((topic, "") for topic in self._view.removal_topics())
        while True:
            changed = self._messages_changed
            is_idle = self._may_lack_entities or await self._take_step()
            if self._are_removals_due and not self._may_lack_entities:
                await self._repeat_removals()
            if is_idle:
                await changed.wait()
                await anyio.sleep(QUIET_S)

    async def _take_step(self) -> bool:
        """Write the next step towards the desired messages. Return True if it was the last."""
        step = self._view.next_step(self._link.wall())
        self._tell(entries_of(step))
        devices = self._view.devices
        self._link.facts(devices=len(devices), entities=sum(len(device.entities) for device in devices))
        if step.messages:
            await anyio.sleep(self._digest_s)
            await self._refresh(step.refresh)
        return step.is_last

    async def _refresh(self, topics: Iterable[str]) -> None:
        """Send values once more as live messages."""
        wanted = set(topics)
        if not wanted:
            return
        for device in self._view.devices:
            for value in device.values:
                path = value.path
                source = value.source
                if value_topic(path) not in wanted:
                    continue
                found = await reading_at(self._link.kv, path)
                if found is not None and source is not None and not source.is_stale(found.time, self._link.wall()):
                    await self._link.kv.send(path, found.value)

    async def _repeat_removals(self) -> None:
        """Repeat the removals that Home Assistant may have missed while it was down."""
        self._are_removals_due = False
        for messages in self._view.repeated_removals():
            if messages:
                await self._send(messages)
                await anyio.sleep(self._digest_s)

    async def _send(self, messages: Iterable[Sent]) -> None:
        for topic, payload in messages:
            await self._link.kv.send(message_path(topic), payload)
