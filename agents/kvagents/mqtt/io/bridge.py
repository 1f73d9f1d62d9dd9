"""A bridge that exchanges messages between this cluster and another broker.

Messages are never echoed to their origin: the bridge writes with its own name as author. Outgoing messages carry the
cluster's id in a user property, and incoming messages with that id are dropped, which also prevents loops in a ring of
brokers. On ``both`` topics an MQTT 5 broker is asked to send them back, as proof that it has taken them.

The two sides are reconciled on every connect. A retained message is sent if it has changed locally since the bridge
was last connected, is still queued, or is missing remotely. For all others the remote broker wins. A message
that both sides were seen to have, and that one of them has deleted meanwhile, is deleted on the other.
"""

from __future__ import annotations

import logging
import secrets
import ssl
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any, Final

import anyio

from kvagents.framework import Failed, Link, WatchItem, first_error, value_at
from kvagents.framework.toolbox.tls import context_from_secrets
from kvagents.framework.toolbox.topics import EXACT, TYPED
from kvagents.mqtt.adoption import shelly
from kvagents.mqtt.codec import Connect, Property, Publish, Subscription
from kvagents.mqtt.codec.properties import PASSED_ON, property_bytes
from kvagents.mqtt.config import Bridge, Exchange
from kvagents.mqtt.io.bridge_outbox import Outbox
from kvagents.mqtt.io.client import ClientError, LoginRefused, MqttClient, VersionRefused, connected
from kvagents.mqtt.own_events import OwnEvents
from kvagents.mqtt.session import Message
from kvagents.mqtt.session.topics import before_wildcard
from kvagents.mqtt.tree.authors import event_marks
from kvagents.mqtt.tree.large import is_head
from kvagents.mqtt.tree.paths import TopicError, path_of, topic_of
from kvagents.mqtt.tree.payloads import exact_value, payload_of
from kvagents.mqtt.tree.records import event_message, event_value, meta_of, parsed, read_meta
from kvagents.mqtt.tree.view import RETAINED
from kvnode.client import AckTimeout, Change, Del, EventItem, KvError, NotFound, Put, Unavailable, Uptodate
from kvnode.client.errors import UNKNOWN
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.data.lateness import PROMPT_S, delayed, repeated
from kvnode.model.hosts import agent_of
from kvnode.model.outcomes import unmarked

log: Final = logging.getLogger(__name__)

BRIDGES: Final = Path(("@", "mqtt", "bridges"))
MARK: Final = "kvnode"
"""The user property that lists the clusters a message has passed through."""
KEEP_ALIVE_S: Final = 60
RETRY_S: Final = 1.0
"""The pause before a message is offered again to a node that has not answered."""
SEEN_EVERY_S: Final = 60.0
SHARED_EVERY_S: Final = 1.0
"""The delay before a new or deleted topic is recorded in the tree."""
QUIET_S: Final = 1.0
"""After subscribing, this much time without a new retained topic marks the end of the retained messages."""
LONGEST_RECONCILE_S: Final = 60.0
AT_ONCE: Final = 500
"""Maximum number of messages in one batch of writes."""
BATCH_BYTES: Final = 1 << 20
"""The size at which a batch is written. Larger messages are skipped."""


async def run_bridge(path: Path, spec: Bridge, link: Link, events: OwnEvents) -> None:
    """Exchange messages until cancelled, queueing those that cannot be sent yet."""
    tops = [place for top in _tops(spec.exchanges) for place in (RETAINED / top[1:], top)]
    bridge = _Bridge(path, spec, link, events, len(tops))
    ends = [events.subscribe(link, top, bridge.hear, below=True) for top in tops]
    link.up()
    try:
        while True:
            with link.outputs.trial.until_changed(path):  # then the two sides are reconciled
                await link.keep(path, bridge.serve)
    finally:
        bridge.leave()
        for end in ends:
            end()


def _tops(exchanges: Sequence[Exchange]) -> list[Path]:
    """Return disjoint subtrees that cover all exported topics."""
    tops = set()
    for exchange in exchanges:
        if exchange.direction != "in":
            levels = tuple((exchange.here + "/".join(exchange.levels)).split("/"))
            tops.add(Path((EXACT, *before_wildcard(levels))))
    return [top for top in tops if not any(top != other and top.is_below(other) for other in tops)]


def _tls_context(spec: Bridge, secret: Mapping[str, Any]) -> ssl.SSLContext | None:
    """Load the certificates that the secrets file names. Raises :class:`Failed`."""
    files = {key: str(secret[key]) for key in ("ca", "certificate", "key") if secret.get(key)}
    if not spec.tls:
        if files:
            raise Failed("secrets", f"the secrets file names certificates for {spec.secrets}: set tls to true")
        return None
    return context_from_secrets(files.get("ca"), files.get("certificate"), files.get("key"))


class _Bridge:
    def __init__(self, path: Path, spec: Bridge, link: Link, events: OwnEvents, parts: int) -> None:
        self._spec: Final = spec
        self._link: Final = link
        self._events: Final = events
        self._author: Final = f"bridge/{'.'.join(map(str, path[2:]))}"
        self._place: Final = BRIDGES / path[2:]
        self._shared_place: Final = self._place / ("shared topics",)
        self._settings: Final = f"{spec.address} {sorted({(e.here, e.there) for e in spec.exchanges})}"
        self._here: dict[str, Change] = {}
        """Local retained messages on exported topics."""
        self._properties: dict[Path, bytes] = {}
        """Their properties, by path below :data:`RETAINED`. These are written before the message."""
        self._outbox: Final = Outbox(self._report)
        self._mark = ""
        self._arrived_at = 0.0
        """When the messages that are being imported have arrived, at the earliest."""
        self._incomplete = parts
        """The number of subtrees whose snapshot is still arriving."""
        self._is_complete: Final = anyio.Event()
        if not parts:
            self._is_complete.set()

    # -- this cluster ------------------------------------------------------------------------------------------

    def hear(self, item: WatchItem) -> None:
        """Handle a local change or event."""
        if isinstance(item, Uptodate) and self._incomplete:
            self._incomplete -= 1
            if not self._incomplete:
                self._is_complete.set()
        if isinstance(item, Change) and item.path.is_below(RETAINED):
            self._properties.pop(item.path, None)
            if more := _retained_properties(item.value):
                self._properties[item.path] = more
            return
        if not isinstance(item, (Change, EventItem)) or (topic := topic_of(item.path)) is None:
            return
        if isinstance(item, EventItem):
            message = event_message(topic, item.value, item.author)
            message.retain = False  # it had nothing to clear here, and must clear nothing there
            is_overdue = not message.qos and item.age > 0  # it has waited for the agent or for a node
            is_own = unmarked(item.author) == unmarked(self._author)
            stays = is_own or is_overdue or self._is_held_back(item)
            if not stays and (packet := self._packet(message)):
                self._outbox.add_live(packet, is_once=not message.qos)
        elif any(exchange.to_there(topic) for exchange in self._spec.exchanges):
            if topic in self._here and self._here[topic].dot == item.dot:
                return  # a repeated snapshot
            self._here[topic] = item
            is_news = not self._incomplete and (item.author != self._author or self._outbox.holds(topic))
            if is_news and not self._is_held_back(item):
                self._queue(topic)

    def _is_held_back(self, item: Change | EventItem) -> bool:
        """Return True for a message that a trial keeps here. The agent's own have passed the trial already."""
        if not self._link.in_trial(item.path):
            return False
        is_own = not item.author or agent_of(item.author) == self._link.reporter.book.subsystem
        is_own_record = item.path.is_below(path_of(shelly.PREFIX))
        return not is_own or is_own_record

    def _queue(self, topic: str) -> None:
        change = self._here[topic]
        if is_head(change.value):
            log.warning("a message was skipped: it is too large", extra={"topic": topic[:200]})
            return
        more = b"" if change.deleted else self._properties.get(RETAINED / change.path[1:], b"")
        if packet := self._packet(Message(topic, payload_of(change.value), retain=True, properties=more)):
            self._outbox.add_retained(topic, packet, change)

    def _packet(self, message: Message) -> Publish | None:
        """Return a local message as the remote broker gets it, or None if its topic is not exported."""
        for exchange in self._spec.exchanges:
            if there := exchange.to_there(message.topic):
                more = parsed(message.properties)
                qos = exchange.qos if message.retain else min(exchange.qos, message.qos)
                return Publish(there, message.payload, qos, message.retain, properties=more)
        return None

    def _report(self, problem: str | None) -> None:
        if problem is None:
            self._link.works(self._link.path)
        else:
            self._link.failed(self._link.path, "broker", f"{self._spec.address}: {problem}")

    # -- the other broker --------------------------------------------------------------------------------------

    async def serve(self) -> None:
        """Run one connection to the remote broker. Raises :class:`Failed`."""
        await self._is_complete.wait()
        if not self._mark:
            self._outbox.shared.load(await self._stored(self._shared_place), self._settings)
            self._mark = await self._cluster_mark()
        self._outbox.mark = (MARK, self._mark)
        seen = await self._last_seen()
        try:
            try:
                await self._connected(5, seen)
            except VersionRefused:
                await self._connected(4, seen)
        except* LoginRefused as refusals:
            advice = f"check the user and password of {self._spec.secrets} in the secrets file"
            raise Failed("secrets", f"{first_error(refusals)}; {advice}") from None
        except* ClientError as errors:
            where = f"{self._spec.address}: "
            raise Failed("broker", where + str(first_error(errors)).removeprefix(where)) from None

    async def _connected(self, level: int, seen: datetime | None) -> None:
        spec, secret = self._spec, self._link.machine.secret(self._spec.secrets)
        user, password = secret.get("user"), secret.get("password")
        packet = Connect(
            level,
            spec.client_id,
            keep_alive=KEEP_ALIVE_S,
            username=None if user is None else str(user),
            password=None if password is None else str(password).encode(),
            bridge=level == 4,
        )
        async with connected(spec.address, packet, _tls_context(spec, secret)) as client:
            await self._subscribe(client)
            await self._reconcile(client, seen)
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(self._outbox.run, client)
                tasks.start_soon(self._record_seen, client, seen)
                tasks.start_soon(self._record_shared)
                await self._import(client)

    async def _import(self, client: MqttClient) -> None:
        """Take the remote broker's messages. Those that have queued up behind a wait count as from its beginning."""
        is_catching_up = False
        while True:
            messages = await self._next(client)
            if not is_catching_up:
                self._arrived_at = SYSTEM.steady()
            await self._take(messages)
            is_catching_up = SYSTEM.steady() - self._arrived_at >= PROMPT_S and not client.messages.is_empty

    async def _subscribe(self, client: MqttClient) -> None:
        wanted = [
            Subscription(e.there + "/".join(e.levels), e.qos, no_local=e.direction == "in", retain_as_published=True)
            for e in self._spec.exchanges
            if e.direction != "out"
        ]
        if wanted:
            await client.subscribe(wanted)

    async def _next(self, client: MqttClient) -> list[Publish]:
        """Wait for at least one message and return all received. Raises ClientError on disconnect."""
        found: list[Publish] = []
        try:
            found.append(await client.messages.receive())
            while len(found) < AT_ONCE:
                found.append(client.messages.receive_nowait())
        except anyio.WouldBlock:
            pass
        except anyio.EndOfStream:
            if not found:
                raise ClientError(client.gone) from None
        return found

    async def _reconcile(self, client: MqttClient, seen: datetime | None) -> None:
        """Read the remote retained messages and decide, for each topic, which side wins."""
        there: dict[str, Publish] = {}
        live: list[Publish] = []
        own: dict[str, Publish] = {}
        for message in await self._first_messages(client):
            if (echoed := self._echoed_topic(message)) is not None:
                own[echoed] = message
            topic = self._topic_here(message)
            if topic is not None and message.retain:
                there[topic] = message
            elif topic is not None:
                live.append(message)
        self._arrived_at = SYSTEM.steady()
        if self._link.in_trial():
            await self._take([*there.values(), *live])
            return
        gone = self._pass_on_deletions(own | there)
        for topic in reconciled(self._here, there, seen, self._author, self._is_known_there):
            if topic not in gone:
                self._queue(topic)
        for topic in gone:
            await self._write({path_of(topic): Del(path_of(topic))})
        taken = [message for topic, message in there.items() if not self._outbox.holds(topic)]
        await self._take([*own.values(), *taken, *live])

    def _pass_on_deletions(self, there: Mapping[str, Publish]) -> set[str]:
        """Queue the local deletions that this bridge has missed, and return the topics that were deleted remotely."""
        shared, exchanges = self._outbox.shared, self._spec.exchanges
        exported = {topic for topic in shared.topics() if any(e.to_there(topic) for e in exchanges)}
        imported = {topic for topic in shared.topics() if any(e.imports(topic) for e in exchanges)}
        payloads = {topic: packet.payload for topic, packet in there.items()}
        for topic in exported.intersection(shared.deleted_here(self._here, payloads, exported - imported)):
            if packet := self._packet(Message(topic, b"", retain=True)):
                self._outbox.add_retained(topic, packet, None)
        return {
            topic
            for topic in shared.deleted_there(imported, there)
            if not self._outbox.holds(topic)
            and (topic not in self._here or shared.has(topic, payload_of(self._here[topic].value)))
        }

    async def _first_messages(self, client: MqttClient) -> list[Publish]:
        """Read until the retained messages have arrived. MQTT does not mark their end, and other traffic goes on."""
        if all(exchange.direction == "out" for exchange in self._spec.exchanges):
            return []
        found: list[Publish] = []
        retained: set[str] = set()
        with anyio.move_on_after(LONGEST_RECONCILE_S), anyio.move_on_after(QUIET_S) as quiet:
            while True:
                for message in await self._next(client):
                    found.append(message)
                    if message.retain and message.topic not in retained:
                        retained.add(message.topic)
                        quiet.deadline = anyio.current_time() + QUIET_S
        return found

    def _is_known_there(self, topic: str) -> bool:
        """Return True if the remote broker reports its state for this topic."""
        return any(e.direction == "both" and e.to_there(topic) for e in self._spec.exchanges)

    def _is_own(self, message: Publish) -> bool:
        return (MARK, self._mark) in message.properties.get(Property.USER_PROPERTY, ())

    def _mapped(self, message: Publish) -> str | None:
        return next((t for e in self._spec.exchanges if (t := e.to_here(message.topic)) is not None), None)

    def _topic_here(self, message: Publish) -> str | None:
        return None if self._is_own(message) else self._mapped(message)

    def _echoed_topic(self, message: Publish) -> str | None:
        """Return the local topic of a retained message that this cluster has sent."""
        return self._mapped(message) if message.retain and message.payload and self._is_own(message) else None

    def _note_echo(self, message: Publish) -> None:
        topic = self._echoed_topic(message)
        if topic is not None and topic in self._here and payload_of(self._here[topic].value) == message.payload:
            self._outbox.shared.note(topic, message.payload)

    async def _take(self, messages: Sequence[Publish]) -> None:
        """Write messages from the remote broker to the tree."""
        writes: dict[Path, Put | Del] = {}
        size = 0
        for packet in messages:
            self._note_echo(packet)
            topic = self._topic_here(packet)
            if topic is None or topic.startswith(TYPED):
                continue
            more = property_bytes({k: v for k, v in packet.properties.items() if k in PASSED_ON})
            message = Message(topic, packet.payload, packet.qos, packet.retain, more)
            try:
                path = path_of(topic)
            except TopicError as error:
                log.warning("a message was skipped: %s", error, extra={"topic": topic[:200]})
                continue
            length = len(topic) + len(packet.payload) + len(more)
            if length > BATCH_BYTES:
                log.warning("a message was skipped: it is too large", extra={"topic": topic[:200]})
                continue
            if not packet.retain or len(writes) >= AT_ONCE or size >= BATCH_BYTES:
                await self._write(writes)
                size = 0
            size += length
            if not packet.retain:
                await self._send(path, message)
            elif packet.payload:
                if meta := meta_of(message):
                    writes[RETAINED / path[1:]] = Put(RETAINED / path[1:], meta, if_changed=True)
                writes[path] = Put(path, exact_value(packet.payload), if_changed=True)
            else:
                writes[path] = Del(path)
        await self._write(writes)

    async def _send(self, path: Path, message: Message) -> None:
        """Send a live message as an event, and wait for the node if need be. The other broker will not repeat it."""
        author = self._author + event_marks(message)
        mark = delayed
        while True:
            delay_s = SYSTEM.steady() - self._arrived_at
            try:
                await self._events.send(self._link, path, event_value(message), mark(author, delay_s))
            except Unavailable as error:
                if error.outcome == UNKNOWN:
                    mark = repeated
                await anyio.sleep(RETRY_S)
            else:
                return

    async def _write(self, writes: dict[Path, Put | Del]) -> None:
        while writes:
            try:
                await self._link.kv.batch(list(writes.values()), idempotent=True, author=self._author, timeout=10)
            except AckTimeout:
                break  # the writes were applied
            except Unavailable:
                await anyio.sleep(RETRY_S)  # the messages behind these have been acknowledged too
            except KvError as error:
                if error.code != "wrong_type":
                    raise Failed(error.code, f"messages cannot be written: {error}") from None
                log.warning("a message was skipped: %s", error)  # reconnecting would only bring it back
                path = Path.parse(error.fields["path"])
                del writes[path]
                writes.pop(RETAINED / path[1:], None)
            else:
                break
        for path, write in writes.items():
            if topic := topic_of(path):
                self._outbox.shared.note(topic, payload_of(write.value) if isinstance(write, Put) else b"")
        writes.clear()

    # -- state stored in the tree ------------------------------------------------------------------------------

    async def _cluster_mark(self) -> str:
        """Return this cluster's id. The first bridge creates it."""
        kv = self._link.kv
        for _ in range(3):
            try:
                return str((await kv.get(BRIDGES)).value["id"])
            except (NotFound, KeyError, TypeError):
                await kv.set(BRIDGES, {"id": secrets.token_hex(8)}, timeout=10, idempotent=True)
            except KvError as error:
                raise Failed(error.code, f"no node is reachable: {error}") from None
        raise Failed("conflict", f"another writer keeps overwriting {BRIDGES}")

    async def _stored(self, place: Path) -> Any:
        try:
            return await value_at(self._link.kv, place)
        except KvError as error:
            raise Failed(error.code, f"no node is reachable: {error}") from None

    async def _record_shared(self) -> None:
        while True:
            if self._outbox.shared.is_due:
                self._link.tell(self._shared_place, self._outbox.shared.value(self._settings))
            await anyio.sleep(SHARED_EVERY_S)

    def leave(self) -> None:
        """Have the record of shared messages written, also if the agent is stopping."""
        if self._mark and self._outbox.shared.has_changed:
            self._link.leave(self._shared_place, self._outbox.shared.value(self._settings))

    async def _last_seen(self) -> datetime | None:
        found = await self._stored(self._place)
        seen = found.get("seen") if isinstance(found, dict) else None
        return seen if isinstance(seen, datetime) else None

    async def _record_seen(self, client: MqttClient, before: datetime | None) -> None:
        """Record up to when local changes have reached the broker, so that later ones win after a restart."""
        while True:
            seen = self._link.wall() - timedelta(seconds=client.silent_s)
            if (oldest := self._outbox.oldest()) is not None:
                oldest -= timedelta(milliseconds=1)
                seen = min(seen, max(oldest, before or oldest))
            self._link.tell(self._place, {"seen": seen})
            self._outbox.shared.is_due |= self._outbox.shared.has_changed
            await anyio.sleep(SEEN_EVERY_S)


def _retained_properties(meta: Any) -> bytes:
    """Return stored properties without marks, which outlive their message and would get a later one dropped."""
    found = parsed(read_meta(meta)[1])
    pairs = [pair for pair in found.get(Property.USER_PROPERTY, ()) if pair[0] != MARK]
    return property_bytes({**found, Property.USER_PROPERTY: pairs})


def reconciled(
    here: Mapping[str, Change],
    there: Mapping[str, Publish],
    seen: datetime | None,
    author: str,
    is_known_there: Callable[[str], bool],
) -> list[str]:
    """Return the topics whose retained messages must be sent after a disconnection.

    `seen` is when the bridge was last connected, or None for a new bridge.
    """
    goes_out = []
    for topic, change in here.items():
        is_newer = seen is not None and change.time > seen and change.author != author
        is_missing = topic not in there and (seen is None or is_known_there(topic))
        if is_newer or (is_missing and not change.deleted):
            goes_out.append(topic)
    return goes_out
