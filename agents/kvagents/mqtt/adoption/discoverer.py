"""The agent's binding that follows the announcements. It lists new devices, and keeps the adopted ones up to date."""

from __future__ import annotations

import logging
from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final

import anyio
import anyio.lowlevel
import anyio.to_thread

from kvagents.framework import Config, Failed, Link, value_at, values_below
from kvagents.framework.toolbox.adoption import MOST_LISTED, USUAL_DEST, element_of, tell_offers
from kvagents.framework.toolbox.moved_in import Awaited, load_awaited
from kvagents.framework.tree.reads import reading_at
from kvagents.mqtt.adopted import Shared
from kvagents.mqtt.catch_up import send_questions
from kvagents.mqtt.config import AdoptionRequest, Discovery, requests_in
from kvagents.mqtt.discovery import is_meant, path_in
from kvagents.mqtt.fields import message_of
from kvagents.mqtt.tree.large import PARTS, is_head, joined
from kvagents.mqtt.tree.paths import path_of, topic_of
from kvnode.client import ABSENT, Change, EventItem, KvError, Quality, Uptodate
from kvnode.core.path import Path, Pattern
from kvnode.data.errors import Severity
from kvnode.model.about import MARKS
from kvnode.model.login_policy import LOGIN_POLICIES, LoginPolicy

if TYPE_CHECKING:
    from kvnode.core.ticks import Dot

from . import gateways, shelly
from .devices import AnnouncedDevice, devices_in, places, refused_devices
from .entries import EDITED, RENEWED, Adoption, area_of
from .in_use import in_use
from .lifecycle import Lifecycle, adopted_devices
from .senders import Senders, Signature

log: Final = logging.getLogger(__name__)

DISCOVERED: Final = Path(("@", "mqtt", "discovered"))
ANNOUNCING_S: Final = 1.0
"""A device announces its entities one by one. They are looked at this long after the first."""
RETURN_S: Final = 3.0
"""The time that a deleted announcement gets to return. To rename a device, Zigbee2MQTT deletes them for two seconds."""
BRIDGED_S: Final = 15.0
"""The time in which a bridge brings the old broker's retained announcements. MQTT does not mark their end."""
MOST_REACTIONS: Final = 10_000
_Error = tuple[str, str, Severity]
"""A code, a message and a severity."""


async def discover(spec: Discovery, link: Link, shared: Shared) -> None:
    """Run until cancelled."""
    link.up()
    try:
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(shared.catch_up.run, link, shared.events)
            await link.keep(link.path / "announcements", lambda: _Discoverer(spec, link, shared).run())
    finally:
        shared.announced.update(None)


class _Discoverer:
    def __init__(self, spec: Discovery, link: Link, shared: Shared) -> None:
        self._spec: Final = spec
        self._link: Final = link
        self._shared: Final = shared
        self._places: Final = places(spec.prefix)
        self._listed_at: Final = DISCOVERED / spec.root[2:]
        self._messages: Final[dict[str, str]] = {}
        self._times: Final[dict[str, float]] = {}
        self._retained: Final[dict[str, float]] = {}
        """The time of each message, and of each one that is retained."""
        self._signatures: Final[dict[str, Signature]] = {}
        """The sender of each message and list."""
        self._policies: Final[dict[str, LoginPolicy]] = {}
        self._lists: Final[dict[str, Any]] = {}
        """The gateways' lists of devices that have not been read yet."""
        self._triggers: Final[dict[str, dict[str, str]]] = {}
        self._topics: Final[dict[str, str]] = {}
        """The topic of each entity that was announced since the start."""
        self._followers: dict[str, list[Path]] = {}
        """The entries that follow each topic."""
        self._changed: Final[set[str]] = set()
        """The topics that have changed since the last review began."""
        self._known: Final[dict[Path, Any]] = {}
        self._dots: Final[dict[Path, frozenset[Dot]]] = {}
        """The versions of the known entries."""
        self._listed: Final[dict[Path, Any]] = {}
        self._areas: Final[dict[Path, Any]] = {}
        """The annotations of new devices that have not been written yet."""
        self._logged: Final[set[Path]] = set()
        self._errors: dict[Path, _Error] = {}
        self._interviews: Final = shelly.Interviews()
        self._reactions: Final[deque[shelly.Reaction]] = deque(maxlen=MOST_REACTIONS)
        self._is_complete: Final = anyio.Event()
        self._has_changed = anyio.Event()
        self._has_reactions = anyio.Event()
        self._is_urgent = False
        """True if a request or new rights have come since the last review began."""

    async def run(self) -> None:
        """Raises :class:`Failed`."""
        tops = [self._spec.root, self._listed_at, LOGIN_POLICIES, *self._places]
        patterns = [*(f"{Pattern.exact(top).text}.#" for top in tops), *shelly.PATTERNS, *gateways.PATTERNS]
        kv = self._link.kv
        unsubscribe = self._link.on_rights(self._hurry)
        try:
            with self._shared.events.tapped(self.hear):
                async with kv.follow(patterns) as stream, anyio.create_task_group() as tasks:
                    tasks.start_soon(self.react)
                    tasks.start_soon(self.work)
                    tasks.start_soon(self.ask_for_announcements)
                    while True:
                        for item in await stream.take():
                            self.hear(item)
        except* KvError as errors:
            raise Failed("discovery", f"devices cannot be discovered: {errors.exceptions[0]}") from None
        finally:
            unsubscribe()
            self._shared.announced.update({})

    def _hurry(self) -> None:
        self._is_urgent = True
        self._has_changed.set()

    def hear(self, item: object) -> None:
        if isinstance(item, Uptodate):
            self._is_complete.set()
            self._has_reactions.set()
        elif isinstance(item, Change) and item.path.is_below(self._listed_at):
            _put(self._listed, item.path, item.value)
        elif isinstance(item, Change) and item.path.is_below(LOGIN_POLICIES):
            self._policies[item.node] = LoginPolicy.from_value(item.value)
            self._has_changed.set()
        elif isinstance(item, Change) and item.path.is_below(self._spec.root):
            _put(self._known, item.path, item.value)
            _put(self._dots, item.path, item.dots or ABSENT)
            self._shared.announced.vacated.difference_update(_points_in([item.value]))
            self._is_urgent |= isinstance(item.value, dict) and "adopt_device" in item.value
            self._has_changed.set()
        elif isinstance(item, (Change, EventItem)) and (topic := topic_of(item.path)):
            payload = message_of(item.value)
            if any(item.path.is_below(place) for place in self._places):
                self._hear_announcement(topic, payload if payload and isinstance(payload, str) else ABSENT, item)
            elif topic.endswith(gateways.ZIGBEE_DEVICES):
                self._lists[topic] = payload
                self._signatures[topic] = Signature(item.author, item.principal, item.node)
                self._has_changed.set()
            elif isinstance(payload, str) and (reactions := self._interviews.hear(topic, payload)):
                self._reactions.extend(reactions)
                self._has_reactions.set()

    def _hear_announcement(self, topic: str, payload: Any, item: Change | EventItem) -> None:
        before = self._messages.get(topic, ABSENT)
        signature = ABSENT if payload is ABSENT else Signature(item.author, item.principal, item.node)
        if payload == before and signature == self._signatures.get(topic, ABSENT):
            return
        _put(self._signatures, topic, signature)
        _put(self._messages, topic, payload)
        time = (item.time if isinstance(item, Change) else self._link.wall()).timestamp()
        _put(self._times, topic, ABSENT if payload is ABSENT else time)
        _put(self._retained, topic, time if isinstance(item, Change) and payload is not ABSENT else ABSENT)
        if before is not ABSENT or "/device_automation/" not in topic:  # a first press must not wait
            self._changed.add(topic)
            self._shared.announced.hold_back(self._followers.get(topic, ()))
        self._has_changed.set()

    async def react(self) -> None:
        while True:
            await self._has_reactions.wait()
            self._has_reactions = anyio.Event()
            while self._reactions and self._is_complete.is_set():
                topic, payload, retain = self._reactions.popleft()
                try:
                    if not retain:
                        await self._shared.events.send(self._link, path_of(topic), payload)
                    elif payload != self._messages.get(topic):
                        await self._link.write({path_of(topic): payload})
                except (KvError, Failed, ValueError) as error:
                    log.warning("cannot ask a device for its description: %s", error, extra={"topic": topic})

    async def ask_for_announcements(self) -> None:
        """Send the birth message for those that are not retained. A trial does so only for a request without result."""
        await self._is_complete.wait()
        if not self._link.outputs.trial.is_guest:
            if requests_in(Config(self._spec.root, self._known)):
                self._shared.catch_up.ask([gateways.BIRTH])
            return
        await anyio.sleep(BRIDGED_S)
        adopted = adopted_devices(self._known)
        for request in requests_in(Config(self._spec.root, self._known)):
            if not adopted or (request.device is not None and request.device not in adopted):
                await send_questions(self._link, self._shared.events, [gateways.BIRTH])
                return

    async def work(self) -> None:
        await self._is_complete.wait()
        while True:
            self._has_changed = anyio.Event()
            self._is_urgent = False
            await self._review()
            await self._has_changed.wait()
            if self._changed or not self._is_urgent:
                await anyio.sleep(ANNOUNCING_S)
            if not self._changed <= self._messages.keys():
                await anyio.sleep(RETURN_S)

    async def _review(self) -> None:
        reported, self._errors = self._errors, {}
        if not self._messages and adopted_devices(self._known):
            await value_at(self._link.kv, self._places[0])  # fails without the right, or all would seem withdrawn
        await self._read_lists()
        trust = await self._link.kv.trust.get()
        self._changed.clear()
        messages, signatures = self._announcements()
        check = Senders(trust, signatures, self._known, dict(self._policies)).check
        times = dict(self._times)
        devices, problems = await anyio.to_thread.run_sync(devices_in, messages, self._spec.prefix, times, check)
        self._topics.update({entity.id: entity.topic for device in devices for entity in device.entities})
        for topic, why in problems.items():
            self._note_error(topic, "announcement", f"the announcement at {topic} is ignored: {why}", Severity.WARNING)

        def is_gone(announced: Mapping[str, Any]) -> bool:
            topic = str(announced.get("topic", ""))
            if not topic.startswith(tuple(f"{topic_of(place)}/" for place in self._places)):
                topic = self._topics.get(str(announced.get("id")), "")
            return bool(topic) and topic not in problems

        staying = await in_use(self._link.kv, self._newly_named(devices))
        root, known, dots = self._spec.root, dict(self._known), dict(self._dots)
        lifecycle = Lifecycle(root, known, requests_in(Config(root, known)), devices, is_gone, staying)
        for name, writes in lifecycle.changes():
            await self._write(name, writes, dots)
        ignored = (
            await anyio.to_thread.run_sync(refused_devices, messages, self._spec.prefix, problems) if problems else []
        )
        refused = await self._adopt_all(devices, ignored)
        self._release(refused)
        await self._annotate()
        self._report_errors(reported)

    def _newly_named(self, devices: Sequence[AnnouncedDevice]) -> list[Path]:
        adopted = adopted_devices(self._known)
        pairs = ((adopted[device.id], device) for device in devices if device.id in adopted)
        return [old.path for old, device in pairs if old.gets_first_name(device)]

    async def _read_lists(self) -> None:
        while self._lists:
            topic, payload = self._lists.popitem()
            if is_head(payload):
                parts = await values_below(self._link.kv, PARTS / str(payload["parts"]))
                payload = joined(payload, {path[-1]: piece for path, piece in parts.items()})
            self._triggers[topic] = await anyio.to_thread.run_sync(gateways.triggers, topic, payload, self._spec.prefix)

    def _announcements(self) -> tuple[dict[str, str], dict[str, Signature]]:
        """Return the messages, with the triggers of each device that has any, and the sender of each."""
        nodes = {topic.split("/")[-3] for topic in self._messages if topic.endswith("/config") and topic.count("/") > 2}
        messages, signatures = dict(self._messages), dict(self._signatures)
        for listed_at, triggers in self._triggers.items():
            for topic, payload in triggers.items():
                if topic not in messages and topic.split("/")[-3] in nodes:
                    messages[topic] = payload
                    signatures[topic] = self._signatures[listed_at]
        return messages, signatures

    async def _adopt_all(self, devices: Sequence[AnnouncedDevice], ignored: Sequence[Mapping[str, Any]]) -> set[Path]:
        """Adopt, renew and list. Return the entries that could not be written."""
        requests = requests_in(Config(self._spec.root, self._known))
        new = {device.id for device in devices} - adopted_devices(self._known).keys()
        awaited = await load_awaited(self._link.kv) if any(one.device in new for one in requests) else Awaited()
        asked = {
            str(one.device): {"adopt_device": one.device, "dest": one.dest} for one in requests if one.device in new
        }
        places = {device: awaited.named_after(request) for device, request in asked.items()}
        adoption = Adoption(self._spec.root, self._known, self._retained, places)
        dots = dict(self._dots)
        declined = {old for device in adopted_devices(self._known).values() for old in device.replaces}
        declined |= {str(entry.get("adopt_device")) for entry in self._known.values() if isinstance(entry, dict)}
        listed: dict[Path, Any] = {}
        refused: set[Path] = set()
        for device in devices:
            await anyio.lowlevel.checkpoint()
            applying = [one for one in requests if one.device == device.id or device.id not in declined]
            if (entries := self._entries_for(device, applying, adoption)) is not None:
                if entries and not await self._write(device.name, entries, dots):
                    refused.update(entries)
                elif entries and device.id not in adoption.adopted:
                    self._areas.update(area_of(device, Path.parse(next(iter(entries.values()))["device"]["path"])))
            elif self._spec.lists and len(listed) < MOST_LISTED:
                home = adoption.home(device)
                request = {"adopt_device": device.id, "dest": str(adoption.dest(device, USUAL_DEST))}
                listed[self._listed_at / home[-1:]] = {**device.row(), "adopt": {"path": str(home), "value": request}}
        for row in ignored[: MOST_LISTED - len(listed)] if self._spec.lists else ():
            listed.setdefault(self._listed_at / (element_of(row["name"]),), row)
        tell_offers(self._link, self._listed, listed)
        return refused

    def _entries_for(
        self, device: AnnouncedDevice, requests: Sequence[AdoptionRequest], adoption: Adoption
    ) -> dict[Path, Any] | None:
        """Return the new and changed entries of a device, or None if it is neither adopted nor asked for."""
        for request in requests:
            if request.device == device.id:
                wanted = device.entities
                dest = adoption.dest(device, USUAL_DEST) if device.id in adoption.adopted else request.dest
                break
            if request.levels and (wanted := [one for one in device.entities if is_meant(one, request.levels)]):
                dest = adoption.dest(device, request.dest)
                break
        else:
            if device.id not in adoption.adopted:
                return None
            wanted = [entity for entity in device.entities if entity.component == "device_automation"]
            dest = adoption.dest(device, USUAL_DEST)
        rows = list(adoption.rows(device, wanted, dest))
        for row in rows:
            if row.note == EDITED:
                self._note_error(device.name, "announcement", f"{row.path}: {EDITED}", Severity.WARNING)
            elif row.note and row.note != RENEWED:
                self._log(row.path, row.note)
        return {row.path: row.entry for row in rows if row.entry is not None}

    async def _write(self, name: str, writes: Mapping[Path, Any], dots: Mapping[Path, frozenset[Dot]]) -> bool:
        """Write what was planned from the entries with these `dots`, unless someone has changed them since."""
        points = _points_in(self._known.get(path) for path in writes)
        try:
            written = await self._link.write(writes, expect=dots)
        except (Failed, ValueError, OverflowError) as error:
            if not (isinstance(error, Failed) and error.code == "cas_failed"):
                self._note_error(name, "discovery", f"the entries of {name} cannot be written: {error}", Severity.ERROR)
                return False
            written = None
        if written is None:
            self._has_changed.set()
            return False
        stored = {path: frozenset((one.dot,)) for path, one in zip(writes, written, strict=False)}
        for path, value in writes.items():
            if path.is_below(self._spec.root):
                if self._dots.get(path) == dots.get(path):  # or the stream has brought this version or a later one
                    _put(self._known, path, value)
                    _put(self._dots, path, ABSENT if value is ABSENT else stored.get(path, frozenset()))
            elif value is ABSENT and path in points:
                self._shared.announced.vacated.add(path)
                self._link.tell(path, ABSENT)  # this follows the readings that are still on their way
        return True

    async def _annotate(self) -> None:
        """Write the areas of new devices. The right for that may be signed only after the adoption."""
        for path, value in list(self._areas.items()):
            try:
                old = await reading_at(self._link.kv, path)
                if old is None:
                    await self._link.kv.set(path, value, expect=ABSENT)
                elif isinstance(old.value, dict) and old.value.keys() <= set(MARKS):  # they have just returned
                    await self._link.kv.set(path, value | old.value, expect=old)
            except KvError as error:
                self._log(path, f"the area was not set: {error}")
                if error.code == "denied":
                    continue
            del self._areas[path]

    def _release(self, refused: set[Path]) -> None:
        """Let the entries read that agree with their announcements, and note the devices that are withdrawn."""
        checksums: dict[Path, int | None] = {}
        self._followers = {}
        for device in adopted_devices(self._known).values():
            for path, entry in device.entries.items():
                checksums[path] = entry["announced"].get("checksum")
                self._followers.setdefault(self._topics.get(str(entry["announced"].get("id")), ""), []).append(path)
                if entry["announced"].get("withdrawn") and entry.get("enabled", True):
                    what = f"{device.name} no longer announces {entry.get('dest')}; replace or remove it"
                    self._note_error(device.name, "withdrawn", what, Severity.ERROR)
        for path in refused & checksums.keys():
            self._link.reporter.doubt(path, Quality.UNKNOWN, "its entry does not follow the device")
        self._shared.announced.vacated.difference_update(_points_in(self._known.values()))
        self._shared.announced.update(checksums)
        changing = (path for topic in self._changed for path in self._followers.get(topic, ()))
        self._shared.announced.hold_back([*refused, *changing])

    def _note_error(self, subject: str, code: str, message: str, severity: Severity) -> None:
        self._errors.setdefault(self._link.path / ("devices", element_of(subject)), (code, message, severity))

    def _report_errors(self, reported: Mapping[Path, _Error]) -> None:
        for path in self._link.reporter.book.paths():
            if path.is_below(self._link.path / "devices") and path not in self._errors:
                self._link.works(path)
        for path, error in self._errors.items():
            if error != reported.get(path):
                self._link.failed(path, *error)

    def _log(self, path: Path, note: str) -> None:
        if path not in self._logged:
            self._logged.add(path)
            log.warning("%s", note, extra={"path": str(path)})


def _points_in(entries: Iterable[Any]) -> set[Path | None]:
    return {path_in(entry, "dest") for entry in entries if isinstance(entry, dict)}


def _put(found: dict[Any, Any], key: object, value: Any) -> None:
    if value is ABSENT:
        found.pop(key, None)
    else:
        found[key] = value
