"""The connections, sessions and subscriptions of one broker, and message routing between them."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, Final

from kvagents.mqtt.codec import Connect, Property, Reason, Suback, Subscribe, Subscription, Unsuback, Unsubscribe
from kvagents.mqtt.codec.properties import property_bytes

from .connection import Connection
from .drop import Drop
from .limits import NEVER, Limits
from .message import Message
from .replay import DueSubscription
from .session import Granted, Session
from .topics import Filter, FilterError, FilterIndex, fits, parse_filter
from .upstream import Access, TopicRules, Upstream

_MAX_ROUTES: Final = 50_000
"""Maximum number of topics in the route cache."""
_HOW_TO_GRANT: Final = (
    "; kv/ needs a login with a password that the broker's option kv-login names. Home Assistant gets one from "
    "kv hass setup"
)
_REPORT_EVERY_S: Final = 10.0
"""Minimum interval between searches for the subscribers from whom a topic is withheld."""


class Group:
    """The subscribers that share a filter: each message goes to one of them."""

    def __init__(self) -> None:
        self.members: dict[Session, Granted] = {}

    def next(self, allows: Callable[[Session], bool]) -> tuple[Session, Granted] | None:
        """Pick the next member that is allowed to receive the message, preferring connected ones."""
        members = [session for session in self.members if allows(session)]
        if not members:
            return None
        session = next((s for s in members if s.connection and not s.connection.congested), members[0])
        granted = self.members.pop(session)
        self.members[session] = granted  # to the end of the line
        return session, granted


class _Route:
    """The recipients for a topic: one copy per client, with the highest QoS and all identifiers."""

    __slots__ = ("groups", "has_no_local", "next_report", "plain")

    def __init__(self, found: Iterable[tuple[Any, Granted | Group]]) -> None:
        self.groups: list[Group] = []
        self.has_no_local = False
        self.next_report = 0.0
        merged: dict[Session, Granted] = {}
        for owner, value in found:
            if isinstance(value, Group):
                self.groups.append(value)
                continue
            self.has_no_local |= value.no_local
            before = merged.get(owner)
            merged[owner] = value if before is None else _merged(before, value)
        self.plain: Final = [(session, *granted) for session, granted in merged.items()]


def _merged(one: Granted, other: Granted) -> Granted:
    published = one.retain_as_published or other.retain_as_published
    return Granted(max(one.qos, other.qos), one.no_local and other.no_local, published, one.ids + other.ids)


class Broker:
    """Routes messages between sessions and the upstream.

    `now` is the driver's monotonic clock in seconds. The driver sets it before each call.
    """

    def __init__(
        self, upstream: Upstream, limits: Limits, new_id: Callable[[], str], *, wants_login: bool = False
    ) -> None:
        self.upstream: Final = upstream
        self.limits: Final = limits
        self.new_id: Final = new_id
        self.wants_login = wants_login
        self.access: Access | None = None
        """The access control. None allows everything."""
        self.acl: TopicRules | None = None
        """Rules that apply in addition to `access`."""
        self.now = 0.0
        self.connections: dict[Connection, None] = {}
        self.sessions: dict[str, Session] = {}
        self.replaying: dict[Connection, None] = {}
        """Connections that are ready for more retained messages. See :meth:`replay`."""
        self.on_filter: Callable[[Filter], None] = lambda parsed: None
        """Called for each new subscription."""
        self.on_denied: Callable[[str, str], None] = lambda client, why: None
        """Called for a will or a subscription for which a client lacks the right."""
        self.on_allowed: Callable[[str], None] = lambda client: None
        """Called for a client that has got the rights for all its subscriptions."""
        self.how_to_allow: Callable[[str, str, str], str] = lambda user, mode, topic: ""
        """Returns the end of a denial's message, which names the remedy."""
        self.on_unexpected_tls: Callable[[str], None] = lambda peer: None
        """Called for a client that begins a TLS handshake at a port without TLS."""
        self.on_dropped: Callable[[Drop], None] = lambda drop: None
        """Called for each connection that the broker ends or refuses."""
        self.on_admitted: Callable[[str], None] = lambda peer: None
        self._in_replay: Final[set[Connection]] = set()
        """Connections whose replay has not finished, including those that are not ready for more."""
        self._dirty: list[Connection] = []
        self._filters: FilterIndex[Granted | Group] = FilterIndex()
        self._groups: dict[str, Group] = {}
        self._routes: dict[str, _Route] = {}
        self._deprived: Final[set[Session]] = set()
        """The sessions that have a subscription without the right to it."""

    # -- for the driver ----------------------------------------------------------------------------------------

    def mark(self, connection: Connection) -> None:
        """Mark a connection as having output to write."""
        if not connection.dirty:
            connection.dirty = True
            self._dirty.append(connection)

    def flushed(self) -> list[Connection]:
        """Return the connections with new output, and clear their marks."""
        dirty, self._dirty = self._dirty, []
        for connection in dirty:
            connection.dirty = False
        return dirty

    def awake(self, now: float) -> None:
        """Check for a pause of this process. Call before handling any client input.

        After a long pause that input is too old, and all clients must reconnect.
        """
        self.now = now
        if self.upstream.was_stopped(now):
            for connection in list(self.connections):
                connection.drop(Reason.SERVER_UNAVAILABLE, "the broker was suspended for too long", will=True)

    def tick(self, now: float) -> None:
        """Discard expired state. Call about once a second."""
        self.awake(now)
        self.upstream.tick(now)
        is_reading = not self.upstream.is_full
        for connection in list(self.connections):
            if not is_reading:
                connection.unread_until = now  # its pings wait in the socket
            connection.check(now)
        for session in [s for s in self.sessions.values() if s.ends is not None and s.ends <= now]:
            self._end_session(session)

    # -- sessions ----------------------------------------------------------------------------------------------

    def open_session(self, connection: Connection, client_id: str, packet: Connect) -> tuple[Session, bool, int | None]:
        """Open the session of a connecting client, ending its previous connection.

        Returns the session, whether it already existed, and its expiry if that differs from the requested one.
        """
        session = self.sessions.get(client_id)
        if session is not None and session.user != connection.user:  # its queued messages belong to another user
            self._end_session(session)
            session = None
        if session is not None and session.connection is not None:
            why = f"a connection from {connection.peer} has the same client id"
            session.connection.fail(Reason.SESSION_TAKEN_OVER, why)
            session = self.sessions.get(client_id)
        if session is not None and packet.clean_start:
            self._end_session(session)
            session = None
        present = session is not None
        if session is None:
            session = self.sessions[client_id] = Session(client_id, self.limits)
            session.user = connection.user
        session.prune(partial(self._may_read, session))
        asked = packet.properties.get(Property.SESSION_EXPIRY, 0)
        if packet.level < 5:
            asked = 0 if packet.clean_start else NEVER
        session.expiry_s = self.expiry_of(asked)
        changed = int(session.expiry_s) if packet.level == 5 and session.expiry_s != asked else None
        return session, present, changed

    def restore(self, session: Session) -> None:
        """Restore the session of an offline client."""
        self.sessions[session.client_id] = session
        session.is_restored = True
        session.ends = self.now + session.expiry_s
        for text, granted in session.filters.items():
            self.add(session, text, parse_filter(text), granted)

    def is_taken(self, client_id: str, user: str) -> bool:
        """Return True if another user is connected with this client id."""
        session = self.sessions.get(client_id)
        return session is not None and session.connection is not None and session.user != user

    def expiry_of(self, asked: int) -> float:
        """Return the session expiry granted for a requested number of seconds."""
        return min(float(asked), self.limits.session_s)

    def connection_ended(self, connection: Connection, will: bool) -> None:
        """Handle the end of a connection, whichever side closed it."""
        self.connections.pop(connection, None)
        self.replaying.pop(connection, None)
        self._in_replay.discard(connection)
        session = connection.session
        if session is None:
            return
        if session.connection is connection:
            session.connection = None
            session.changes += 1
            if session.expiry_s:
                session.ends = self.now + session.expiry_s
                self._bound_sessions()
            else:
                self._end_session(session)
        self.upstream.ended(connection, will)

    def _bound_sessions(self) -> None:
        if len(self.sessions) > self.limits.sessions:
            away = [session for session in self.sessions.values() if session.ends is not None]
            if away:
                self._end_session(min(away, key=lambda session: session.ends or 0.0))

    def end_session(self, client: str, reason: Reason, why: str) -> bool:
        """Disconnect a client and discard its session. Return True if it had one."""
        session = self.sessions.get(client)
        if session is None:
            return False
        if session.connection is not None:
            session.connection.fail(reason, why)
        self._end_session(session)
        return True

    def review(self, is_removed: Callable[[str], bool]) -> None:
        """Apply a change of users or rights. A removed user leaves neither a will nor a session for a namesake."""
        self.upstream.review_wills(lambda client: not is_removed(client.user) and self.may_leave_will(client))
        for session in list(self.sessions.values()):
            if is_removed(session.user):
                self.end_session(session.client_id, Reason.NOT_AUTHORIZED, "the login was withdrawn")
            else:
                self._review_subscriptions(session)

    def may_leave_will(self, connection: Connection) -> bool:
        """Return True if a client has a will, and the right to it. As in mosquitto, an ACL lets it in without."""
        if connection.connect is None or connection.connect.will is None or connection.session is None:
            return False
        will = connection.connect.will
        if self.access is not None and not self.access.may_leave(connection.user, will.topic, will.payload):
            return False
        return self.may(connection.user, connection.session.client_id, will.topic, write=True)

    def _end_session(self, session: Session) -> None:
        if self.sessions.get(session.client_id) is session:
            del self.sessions[session.client_id]
        self._deprived.discard(session)
        for text in list(session.filters):
            self._drop(session, text)

    # -- subscriptions -----------------------------------------------------------------------------------------

    def subscribe(self, connection: Connection, packet: Subscribe) -> Suback:
        """Grant the permitted subscriptions. Retained messages follow in :meth:`replay`."""
        session = connection.session
        assert session is not None
        number = packet.properties.get(Property.SUBSCRIPTION_ID)
        ids = property_bytes({Property.SUBSCRIPTION_ID: number}) if number else b""
        bridge = connection.connect is not None and connection.connect.bridge
        reasons: list[int] = []
        for wanted in packet.subscriptions:
            try:
                parsed = parse_filter(wanted.filter)
            except FilterError:
                reasons.append(Reason.TOPIC_FILTER_INVALID)
                continue
            is_new = wanted.filter not in session.filters
            if is_new and len(session.filters) >= self.limits.subscriptions:
                reasons.append(Reason.QUOTA_EXCEEDED)
                continue
            if parsed.group and wanted.no_local:
                connection.fail(Reason.PROTOCOL_ERROR, "a shared subscription must not set No Local")
                break
            granted = Granted(wanted.qos, wanted.no_local or bridge, wanted.retain_as_published or bridge, ids)
            self.add(session, wanted.filter, parsed, granted)
            reasons.append(wanted.qos)
            if self._lacks_right(session.user, parsed):
                self._report_subscription(session, parsed)
            if not parsed.group and _wants_retained(wanted, is_new):
                self._replay_later(connection, parsed, granted)
        return Suback(packet.packet_id, tuple(reasons))

    def _review_subscriptions(self, session: Session) -> None:
        """Report a client that has lost a right that it needs, or has got the last one."""
        lacking = self._lacking_filters(session)
        if lacking and session not in self._deprived:
            self._report_subscription(session, lacking[0])
        elif not lacking and session in self._deprived:
            self._deprived.remove(session)
            self.on_allowed(session.client_id)

    def _lacking_filters(self, session: Session) -> list[Filter]:
        return [wanted for wanted in map(parse_filter, session.filters) if self._lacks_right(session.user, wanted)]

    def _report_subscription(self, session: Session, wanted: Filter, consequence: str = "") -> None:
        self._deprived.add(session)
        topics = "/".join(wanted.levels)
        remedy = self.remedy(session.user, "read", topics)
        reader = session.user or "this client"
        self.on_denied(session.client_id, f"{reader} may not read all of {topics[:200]}{consequence}{remedy}")

    def remedy(self, user: str, mode: str, topic: str) -> str:
        """Return the end of an error that says how to allow a topic."""
        return _HOW_TO_GRANT if self.withholds(user, topic) else self.how_to_allow(user, mode, topic)

    def withholds(self, user: str, topic: str) -> bool:
        """See :meth:`TopicRules.withholds`."""
        return self.acl is not None and self.acl.withholds(user, topic)

    def _report_withheld(self, route: _Route, topic: str) -> None:
        """Report the subscriptions that miss a message. The error from when they were made may have closed."""
        route.next_report = self.now + _REPORT_EVERY_S
        members = (session for group in route.groups for session in group.members)
        for session in dict.fromkeys([*(recipient[0] for recipient in route.plain), *members]):
            if session in self._deprived and not self._may_read(session, topic):
                for wanted in self._lacking_filters(session):
                    if fits(wanted.levels, topic):
                        self._report_subscription(session, wanted, f", so it did not get a message to {topic[:200]}")

    def _lacks_right(self, user: str, wanted: Filter) -> bool:
        """Return True if a subscription is likely to miss what it is meant for.

        It is enough to read one's own share of a topic for all users: OwnTracks always asks for ``owntracks/+/+``.
        """
        if self.withholds(user, "/".join(wanted.levels)):
            return True
        if self.access is None or wanted.levels[0].startswith(("+", "#", "$")):
            return False
        for name in ("any", user):
            sample = "/".join(name if level in ("+", "#") else level for level in wanted.levels)
            if self.access.may(user, sample, write=False):
                return False
        return True

    def add(self, session: Session, text: str, parsed: Filter, granted: Granted) -> None:
        """Add or replace a subscription."""
        session.changes += 1
        session.filters[text] = granted
        self._routes.clear()
        self.on_filter(parsed)
        if parsed.group:
            group = self._groups.setdefault(text, Group())
            group.members[session] = granted
            self._filters.put(parsed.levels, text, group)
        else:
            self._filters.put(parsed.levels, session, granted)

    def unsubscribe(self, connection: Connection, packet: Unsubscribe) -> Unsuback:
        """Remove subscriptions."""
        session = connection.session
        assert session is not None
        found = [self._drop(session, text) for text in packet.filters]
        return Unsuback(packet.packet_id, tuple(0 if had else Reason.NO_SUBSCRIPTION_EXISTED for had in found))

    def _drop(self, session: Session, text: str) -> bool:
        if session.filters.pop(text, None) is None:
            return False
        session.changes += 1
        self._routes.clear()
        parsed = parse_filter(text)
        if not parsed.group:
            self._filters.remove(parsed.levels, session)
            return True
        group = self._groups[text]
        group.members.pop(session, None)
        if not group.members:
            del self._groups[text]
            self._filters.remove(parsed.levels, text)
        return True

    # -- retained messages for new subscribers -----------------------------------------------------------------

    def _replay_later(self, connection: Connection, parsed: Filter, granted: Granted) -> None:
        messages = self.upstream.retained(parsed.levels)
        connection.replay.add(DueSubscription(parsed.levels, messages, qos=granted.qos, ids=granted.ids))
        self.replaying[connection] = None
        self._in_replay.add(connection)

    def replay(self, now: float) -> bool:
        """Send a chunk of retained messages to new subscriptions. Return True if more can be sent now."""
        self.now = now
        if self.upstream.is_loading:
            return False
        left = self.limits.replay
        while self.replaying and left > 0:
            connection = next(iter(self.replaying))
            del self.replaying[connection]
            left = self._replay(connection, left, now)
        return bool(self.replaying)

    def _replay(self, connection: Connection, left: int, now: float) -> int:
        """Continue one connection's replay, move it to the back, and return the remaining budget."""
        session = connection.session
        assert session is not None
        while connection.replay.due and not connection.congested and len(session.queue) < connection.window:
            if 2 * session.queued_bytes > self.limits.queued_bytes:
                break  # acknowledgements resume the replay
            if not left:
                self.replaying[connection] = None
                return 0
            left -= 1
            delivery = connection.replay.step()
            if delivery is None:
                continue
            message, qos, ids = delivery
            if self._is_deliverable(session, message, now):
                session.deliver(message, qos, ids, True, now)
                message.sent()
        if not connection.replay.due:
            self._in_replay.discard(connection)
        return left

    def _order_with_replays(self, route: _Route, message: Message) -> None:
        """Keep unfinished replays from following a message with an older one of its topic, or with itself."""
        for session, qos, _, _, _ in route.plain:
            connection = session.connection
            if connection is None or not connection.replay.due or not self._may_read(session, message.topic):
                continue
            is_dropped = connection.congested and not min(qos, message.qos)
            if is_dropped and message.retain:
                connection.replay.put_back(message.topic)
            elif message.retain:
                connection.replay.take_out(message.topic)
            elif not is_dropped:
                self._replay_topic(session, message.topic, connection.replay.take_out(message.topic))

    def _replay_topic(self, session: Session, topic: str, subscriptions: list[DueSubscription]) -> None:
        for subscription in subscriptions:
            for message in self.upstream.retained(tuple(topic.split("/"))):
                if message is not None and self._is_deliverable(session, message, self.now):
                    session.deliver(message, min(subscription.qos, message.qos), subscription.ids, True, self.now)
                    message.sent()

    def _is_deliverable(self, session: Session, message: Message, now: float) -> bool:
        """Return True if a retained message is still valid and this user may read it."""
        if message.expires is not None and message.expires <= now:
            return False
        return self._may_read(session, message.topic)

    # -- messages ----------------------------------------------------------------------------------------------

    def deliver(self, message: Message) -> None:
        """Send a message to the subscribers of its topic."""
        route = self._routes.get(message.topic)
        if route is None:
            route = self._route(message.topic)
        now, most, retain = self.now, message.qos, message.retain
        if self._in_replay:
            self._order_with_replays(route, message)
        if route.has_no_local and message.source:
            route = self._route_without_echo(message)
        plain = route.plain if self.access is None and self.acl is None else self._allowed(route, message.topic)
        for session, qos, _, published, ids in plain:
            session.deliver(message, qos if qos < most else most, ids, published and retain, now)
        for group in route.groups:
            self._deliver_to_group(message, group)
        message.sent()

    def deliver_to(self, message: Message, is_chosen: Callable[[Session], bool]) -> frozenset[Session]:
        """Send a message to some of its subscribers, and return them. A group counts only with all its members."""
        route = self._route_without_echo(message)
        reached = set()
        for session, qos, _, published, ids in self._allowed(route, message.topic):
            if is_chosen(session):
                reached.add(session)
                session.deliver(message, min(qos, message.qos), ids, published and message.retain, self.now)
        for group in route.groups:
            if all(map(is_chosen, group.members)):
                reached.update(group.members)
                self._deliver_to_group(message, group)
        message.sent()
        return frozenset(reached)

    def _deliver_to_group(self, message: Message, group: Group) -> None:
        chosen = group.next(lambda session: self._may_read(session, message.topic))
        if chosen is not None:
            session, (qos, _, published, ids) = chosen
            session.deliver(message, min(qos, message.qos), ids, published and message.retain, self.now)

    def _route(self, topic: str) -> _Route:
        if len(self._routes) >= _MAX_ROUTES:
            self._routes.clear()
        route = self._routes[topic] = _Route(self._filters.matches(topic))
        return route

    def may(self, user: str, client: str, topic: str, *, write: bool) -> bool:
        """Return True if a client may publish to a topic, or receive from it."""
        if self.acl is not None and not self.acl.may(user, client, topic, write=write):
            return False
        return self.access is None or self.access.may(user, topic, write=write)

    def _may_read(self, session: Session, topic: str) -> bool:
        return self.may(session.user, session.client_id, topic, write=False)

    def _allowed(self, route: _Route, topic: str) -> list[tuple[Session, int, bool, bool, bytes]]:
        """Restrict a route to the recipients that may read this topic."""
        if self._deprived and self.now >= route.next_report:
            self._report_withheld(route, topic)
        return [found for found in route.plain if self._may_read(found[0], topic)]

    def _route_without_echo(self, message: Message) -> _Route:
        """Return the route of a message, without the publisher's own No Local subscriptions."""
        source = self.sessions.get(message.source)
        found = self._filters.matches(message.topic)
        wanted = [(o, g) for o, g in found if not (o is source and isinstance(g, Granted) and g.no_local)]
        return _Route(wanted)


def _wants_retained(wanted: Subscription, is_new: bool) -> bool:
    return wanted.retain_handling == 0 or (wanted.retain_handling == 1 and is_new)
