"""Reports a broker's status and client errors, and answers ``kv mqtt clients``, ``sessions`` and ``kick``."""

from __future__ import annotations

import logging
import math
import os
from collections.abc import AsyncIterator, Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from itertools import islice
from typing import Any, Final

import anyio
import msgspec

from kvagents.framework import (
    STATUS_EVERY_S,
    Failed,
    Follower,
    Questions,
    Reporter,
    WatchItem,
    say_goodbye,
    values_below,
)
from kvagents.framework.running.server import first_node, load_reporter
from kvagents.mqtt.codec import Connect, Reason
from kvagents.mqtt.session import Broker, Connection, Session
from kvagents.mqtt.session.drop import Drop
from kvnode.client import Change, Client, KvError
from kvnode.client.identity import Identity
from kvnode.client.points import visible
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM, until_next
from kvnode.data.errors import Severity
from kvnode.data.system.wakeup import Wakeup
from kvnode.model.applied import RECORD
from kvnode.model.dialling import ADDRESS, CALLERS, NODES, host_in, hosts_by_address
from kvnode.model.sources import STATUS

from .drops import Drops
from .origins import Origins, callers, container_networks
from .refusals import Refusals

log: Final = logging.getLogger(__name__)

KIND: Final = "broker"
"""The broker reports as an agent does, under this kind and its host's name."""
REPEAT_S: Final = 10.0
"""Minimum interval between reports of the same error for one client."""
QUIET_FOR: Final = timedelta(hours=1)
EXPOSED_FOR: Final = timedelta(days=7)
"""The warning of a secret that was sent unencrypted stays this long: silence does not mend that."""
ASSIGNED: Final = "auto-"
"""The prefix of client ids that the broker assigns."""
NAMELESS: Final = "nameless"
"""Clients without an id of their own share a record."""
UNEXPECTED_TLS: Final = "unexpected_tls"
LOGIN_REFUSED: Final = "login_refused"
TOO_MANY_CLIENTS: Final = "too_many_clients"
CLIENT_DROPPED: Final = "client_dropped"
MAX_DROPPED_CLIENTS: Final = 20
"""This many dropped clients get an error of their own. The others share one."""
MAX_REPORTED: Final = 10_000
STATUS_DELAY_S: Final = 2.0
"""Clients that come and go within this time change the status once."""
PART: Final = 100
"""The number of rows in each part of a reply."""


class BrokerReporter:
    """Reports for one broker. Errors that occur before it first reaches a node are only logged."""

    def __init__(
        self, broker: Broker, flush: Callable[[], None], clients_changed: Wakeup | None = None, *, address: str = ""
    ) -> None:
        self._broker: Final = broker
        self._flush: Final = flush
        self._clients_changed: Final = clients_changed or Wakeup()
        self._root = Path(("agent", KIND))
        self._reporter: Reporter | None = None
        self._reported: dict[tuple[str, str], float] = {}
        self._tls_host: str | None = None
        self._drops: Final = Drops(address)
        self.refusals: Final = Refusals()
        self.on_agent_status: Callable[[Path, float | None], None] = lambda agent, stopped_at: None
        """See :meth:`kvagents.mqtt.tree.unread.Unread.on_status`."""
        self._login_error: str | None = ""
        """The message last recorded for them. At the start, one of an earlier run may be open."""

    def problem(self, client: str, code: str, message: str, severity: Severity = Severity.ERROR) -> None:
        """See :data:`kvagents.mqtt.tree.wills.Problem`."""
        client = _name_of(client)
        now, key = SYSTEM.steady(), (client, code)
        if now - self._reported.get(key, -REPEAT_S) < REPEAT_S:
            return
        if len(self._reported) > MAX_REPORTED:
            self._reported.clear()
        self._reported[key] = now
        if self._reporter is None:
            log.warning("%s", message, extra={"client": client})
        else:
            self._reporter.failed(self._root / ("client", client), code, message, severity)
            if code == LOGIN_REFUSED:
                self._login_error = message

    def is_metered(self, path: Path) -> bool:
        """Return True if writes to a path are known to cross a metered link."""
        return self._reporter is not None and self._reporter.metering.covers(path)

    def unexpected_tls(self, peer: str) -> None:
        """Warn of a client that speaks TLS to a plain port. It has not logged in, so all such share one record."""
        self._tls_host = host_in(peer)
        advice = "turn TLS off in the client, or give it a port of tls-listen"
        message = f"a client at {self._tls_host} uses TLS on a port without it: {advice}"
        self.problem(UNEXPECTED_TLS, UNEXPECTED_TLS, message, Severity.WARNING)

    def no_room(self) -> None:
        """Report that a new client cannot get in."""
        advice = "raise the system's limit on its open files, as with LimitNOFILE, or disconnect some"
        message = f"the broker has no room for more than its {len(self._broker.connections)} clients: {advice}"
        self.problem(TOO_MANY_CLIENTS, TOO_MANY_CLIENTS, message)

    def dropped(self, drop: Drop) -> None:
        """Log a dropped client, and open an error if that repeats. Anyone can claim an id, so strangers share one."""
        verdict = self._drops.judge(drop, SYSTEM.steady())
        if verdict.line:
            log.info("%s", verdict.line)
        if verdict.error:
            has_own_record = drop.was_admitted and self._has_room_for(drop.client)
            self.problem(drop.client if has_own_record else CLIENT_DROPPED, CLIENT_DROPPED, verdict.error)

    def _has_room_for(self, client: str) -> bool:
        if self._reporter is None:
            return False
        named = [record.path[-1] for record in self._reporter.book.open() if record.code == CLIENT_DROPPED]
        return _name_of(client) in named or len(named) < MAX_DROPPED_CLIENTS

    def admitted(self, peer: str) -> None:
        """Close the warning about TLS when that client has got in."""
        if host_in(peer) == self._tls_host:
            self._tls_host = None
            self.mended(UNEXPECTED_TLS)

    def on_login(self, packet: Connect, peer: str, is_valid: bool) -> None:
        """Keep one error open for the logins that are locked out."""
        now = SYSTEM.steady()
        login = packet.username or "", packet.client_id, host_in(peer)
        if is_valid:
            is_news = self.refusals.admitted(*login)
        else:
            is_news = self.refusals.refused(*login, now, has_will=packet.will is not None)
        if is_news:
            self._report_logins()

    def _report_logins(self) -> None:
        if message := self.refusals.message(SYSTEM.steady()):
            self.problem(LOGIN_REFUSED, LOGIN_REFUSED, message)
        else:
            self.mended(LOGIN_REFUSED)
            self._login_error = None

    def _update_login_error(self) -> None:
        """Catch up on the refusals that came too early or too quickly to be reported, or have been forgotten."""
        if self.refusals.message(SYSTEM.steady()) != self._login_error:
            self._report_logins()

    def mended(self, client: str, *, only: str | None = None) -> None:
        """Close a client's error, or `only` one with this code, since what was refused has now been accepted."""
        place = self._root / ("client", _name_of(client))
        if self._reporter is None or place not in self._reporter.book:
            return
        if only in (None, self._reporter.book[place].code):
            self._reported.pop((_name_of(client), self._reporter.book[place].code), None)
            self._reporter.works(place)

    async def run(self, kv: Client, name: str, places: Mapping[str, Any]) -> None:
        """Report under this name, or that of the first node, until cancelled. `places` says where the broker is."""
        node = await first_node(kv)
        name = name or node
        self._root /= name
        started = SYSTEM.now()
        self._reporter = reporter = await load_reporter(kv, KIND, name)
        follower = Follower(kv, reporter)
        follower.subscribe(STATUS / ("mqtt",), self._on_agent_status, config=self._root, below=True)
        async with anyio.create_task_group() as tasks:
            questions = Questions(tasks, kv, follower, Path((KIND, name)), self._root)
            tasks.start_soon(reporter.run)
            tasks.start_soon(follower.run)
            tasks.start_soon(self._report_origins, kv, reporter, Origins(node, places.get(ADDRESS) or ""))
            with (
                questions.answering("clients", self._clients),
                questions.answering("sessions", self._sessions),
                questions.answering("kick", self._kick),
            ):
                while True:
                    close_past_refusals(reporter, started, SYSTEM.now())
                    self._update_login_error()
                    facts = {"clients": len(self._broker.connections), "sessions": len(self._broker.sessions)}
                    reporter.tell_facts({**facts, **places, "pid": os.getpid()})
                    await anyio.sleep(until_next(STATUS_EVERY_S))

    def _on_agent_status(self, item: WatchItem) -> None:
        if not isinstance(item, Change):
            return
        if not isinstance(item.value, dict):
            self.on_agent_status(item.path, None)
        elif item.value.get("state") == "stopped":
            age_s = max((SYSTEM.now() - item.time).total_seconds(), 0.0)
            self.on_agent_status(item.path, SYSTEM.steady() - age_s)
        else:
            self.on_agent_status(item.path, math.inf)

    async def _report_origins(self, kv: Client, reporter: Reporter, origins: Origins) -> None:
        hosts: dict[str, str] = {}
        while True:
            await self._clients_changed.wait(until_next(STATUS_EVERY_S))
            await anyio.sleep(STATUS_DELAY_S)
            self._clients_changed.clear()
            with suppress(KvError):
                hosts = hosts_by_address(await values_below(kv, NODES))
            reporter.tell_facts(origins.facts(self._broker.connections, hosts, container_networks(), SYSTEM.steady()))
            with suppress(KvError):
                if await visible(kv, RECORD / ("hosts", self._root[-1])) is not None:
                    remote = msgspec.to_builtins(callers(self._broker.connections, container_networks()))
                    await kv.set(CALLERS / self._root[-1:], remote, if_changed=True, ack="lazy")

    async def say_goodbye(self, nodes: Sequence[str], identity: Identity | None) -> None:
        """Write the final status at shutdown."""
        if self._reporter is not None:
            await say_goodbye(self._reporter.farewell, nodes, "mqtt", identity)

    # -- questions ---------------------------------------------------------------------------------------------

    async def _clients(self, _: Mapping[str, Any]) -> AsyncIterator[Any]:
        now = SYSTEM.steady()
        for part in _parts(_client(one, now) for one in list(self._broker.connections) if one.session is not None):
            yield part

    async def _sessions(self, _: Mapping[str, Any]) -> AsyncIterator[Any]:
        now = SYSTEM.steady()
        for part in _parts(_session(session, now) for session in list(self._broker.sessions.values())):
            yield part

    async def _kick(self, arguments: Mapping[str, Any]) -> AsyncIterator[Any]:
        client = arguments.get("client")
        if not isinstance(client, str):
            raise Failed("bad_request", "no client was named")
        self._broker.now = SYSTEM.steady()
        found = self._broker.end_session(client, Reason.ADMINISTRATIVE_ACTION, "kv mqtt kick")
        self._flush()
        yield found


def close_past_refusals(reporter: Reporter, started: datetime, now: datetime) -> None:
    """Close the errors of clients that have not recurred since the start, or lately. A client may never come back."""
    for record in reporter.book.open():
        since = now - EXPOSED_FOR if record.code == "denied" else max(started, now - QUIET_FOR)
        if record.path[3:4] == ("client",) and record.last < since and record.code != LOGIN_REFUSED:
            reporter.works(record.path)


def _name_of(client: str) -> str:
    return NAMELESS if not client or client.startswith(ASSIGNED) else client


def _parts(rows: Iterable[dict[str, Any]]) -> Iterable[list[dict[str, Any]]]:
    rows = iter(rows)
    while part := list(islice(rows, PART)):
        yield part


def _client(connection: Connection, now: float) -> dict[str, Any]:
    session = connection.session
    assert session is not None
    return {
        "client": session.client_id,
        "user": connection.user,
        "address": connection.peer,
        "protocol": {3: "3.1", 4: "3.1.1"}.get(connection.level, "5"),
        "since_s": round(now - connection.since),
        "subscriptions": len(session.filters),
        "waiting": len(session.queue) + len(session.inflight),
        "dropped": session.dropped,
    }


def _session(session: Session, now: float) -> dict[str, Any]:
    return {
        "client": session.client_id,
        "connected": session.connection is not None,
        "ends_s": None if session.ends is None else max(round(session.ends - now), 0),
        "filters": list(session.filters)[:PART],
        "waiting": len(session.queue) + len(session.inflight),
        "dropped": session.dropped,
    }
