"""The agent's binding that follows the announcements. It lists new devices, and adopts those that entries ask for."""

from __future__ import annotations

import logging
from collections import deque
from collections.abc import Mapping
from typing import Any, Final, cast

import anyio
import anyio.lowlevel
import anyio.to_thread

from kvagents.framework import Failed, Link
from kvagents.mqtt.config import Discovery
from kvagents.mqtt.discovery import is_meant
from kvagents.mqtt.fields import message_of
from kvagents.mqtt.own_events import OwnEvents
from kvagents.mqtt.tree.paths import path_of, topic_of
from kvnode.client import ABSENT, Change, Client, EventItem, KvError, Uptodate
from kvnode.core.path import Path, Pattern

from . import shelly
from .devices import AnnouncedDevice, devices_in, places
from .entries import Adoption, area_of

log: Final = logging.getLogger(__name__)

DISCOVERED: Final = Path(("@", "mqtt", "discovered"))
SETTLE_S: Final = 1.0
"""A device announces its entities one by one. They are looked at this long after the first."""
MOST_LISTED: Final = 2_000
MOST_REACTIONS: Final = 10_000
USUAL_DEST: Final = Path(("home",))


async def discover(spec: Discovery, link: Link, events: OwnEvents) -> None:
    """Run until cancelled. Raises :class:`Failed`."""
    discoverer = _Discoverer(spec, link, events)
    tops = [spec.root, discoverer.listed_at, *places(spec.prefix)]
    patterns = [*(f"{Pattern.exact(top).text}.#" for top in tops), *shelly.PATTERNS]
    try:
        with events.tapped(discoverer.hear):
            async with cast("Client", link.kv).follow(patterns) as stream, anyio.create_task_group() as tasks:
                link.up()
                tasks.start_soon(discoverer.react)
                tasks.start_soon(discoverer.work)
                while True:
                    for item in await stream.take():
                        discoverer.hear(item)
    except* KvError as errors:
        raise Failed("discovery", f"devices cannot be discovered: {errors.exceptions[0]}") from None


class _Discoverer:
    def __init__(self, spec: Discovery, link: Link, events: OwnEvents) -> None:
        self._spec: Final = spec
        self._link: Final = link
        self._events: Final = events
        self._places: Final = places(spec.prefix)
        self.listed_at: Final = DISCOVERED / spec.root[2:]
        self._messages: Final[dict[str, str]] = {}
        self._known: Final[dict[Path, Any]] = {}
        self._listed: Final[dict[Path, Any]] = {}
        self._reported: Final[set[Path]] = set()
        self._interviews: Final = shelly.Interviews()
        self._reactions: Final[deque[shelly.Reaction]] = deque(maxlen=MOST_REACTIONS)
        self._is_complete = False
        self._has_changed = anyio.Event()
        self._has_reactions = anyio.Event()

    def hear(self, item: object) -> None:
        if isinstance(item, Uptodate):
            self._is_complete = True
            self._has_changed.set()
            self._has_reactions.set()
        elif isinstance(item, Change) and item.path.is_below(self.listed_at):
            _put(self._listed, item.path, item.value)
        elif isinstance(item, Change) and item.path.is_below(self._spec.root):
            _put(self._known, item.path, item.value)
            self._has_changed.set()
        elif isinstance(item, (Change, EventItem)) and (topic := topic_of(item.path)):
            payload = message_of(item.value)
            if any(item.path.is_below(place) for place in self._places):
                _put(self._messages, topic, payload if payload and isinstance(payload, str) else ABSENT)
                self._has_changed.set()
            elif isinstance(payload, str) and (reactions := self._interviews.hear(topic, payload)):
                self._reactions.extend(reactions)
                self._has_reactions.set()

    async def react(self) -> None:
        while True:
            await self._has_reactions.wait()
            self._has_reactions = anyio.Event()
            while self._reactions and self._is_complete:
                topic, payload, retain = self._reactions.popleft()
                try:
                    if not retain:
                        await self._events.send(self._link, path_of(topic), payload)
                    elif payload != self._messages.get(topic):
                        await self._link.write({path_of(topic): payload})
                except (KvError, Failed, ValueError) as error:
                    log.warning("cannot ask a device for its description: %s", error, extra={"topic": topic})

    async def work(self) -> None:
        while True:
            await self._has_changed.wait()
            await anyio.sleep(SETTLE_S)
            self._has_changed = anyio.Event()
            if self._is_complete:
                await self._review()

    async def _review(self) -> None:
        devices, problems = await anyio.to_thread.run_sync(devices_in, dict(self._messages), self._spec.prefix)
        for topic, why in problems.items():
            self._report(path_of(topic), why)
        adoption = Adoption(self._spec.root, self._known)
        listed: dict[Path, Any] = {}
        for device in devices:
            await anyio.lowlevel.checkpoint()
            if await self._adopt(device, adoption) or device.id in adoption.adopted or len(listed) >= MOST_LISTED:
                continue
            home = adoption.home(device)
            request = {"adopt_device": device.id, "dest": str(adoption.dest(device, USUAL_DEST))}
            listed[self.listed_at / home[-1:]] = {**device.row(), "adopt": {"path": str(home), "value": request}}
        for path in listed.keys() | self._listed.keys():
            if listed.get(path) != self._listed.get(path):
                self._link.tell(path, listed.get(path, ABSENT))

    async def _adopt(self, device: AnnouncedDevice, adoption: Adoption) -> bool:
        """Write the entries that a request asks for. Return False if none applies to the device."""
        for request in self._spec.requests:
            if request.device == device.id:
                wanted, dest = device.entities, request.dest
            elif request.levels and (wanted := [one for one in device.entities if is_meant(one, request.levels)]):
                dest = adoption.dest(device, request.dest)
            else:
                continue
            rows = list(adoption.rows(device, wanted, dest))
            for row in rows:
                if row.note:
                    self._report(row.path, row.note)
            if entries := {row.path: row.entry for row in rows if row.entry is not None}:
                await self._write(device, entries, {} if device.id in adoption.adopted else area_of(device, dest))
            return True
        return False

    async def _write(
        self, device: AnnouncedDevice, entries: Mapping[Path, Any], annotations: Mapping[Path, Any]
    ) -> None:
        try:
            if await self._link.write(entries) is None:
                self._has_changed.set()
                return
        except (Failed, ValueError) as error:
            self._link.failed(self._link.path, "discovery", f"{device.name} cannot be adopted: {error}")
            return
        self._known.update(entries)
        for path, value in annotations.items():
            try:
                await self._link.kv.set(path, value, expect=ABSENT)
            except KvError as error:
                self._report(path, f"the area was not set: {error}")

    def _report(self, path: Path, note: str) -> None:
        if path not in self._reported:
            self._reported.add(path)
            log.warning("%s", note, extra={"path": str(path)})


def _put(found: dict[Any, Any], key: object, value: Any) -> None:
    if value is ABSENT:
        found.pop(key, None)
    else:
        found[key] = value
