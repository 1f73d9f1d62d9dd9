"""Assembles the parts of the broker into a process."""

from __future__ import annotations

import secrets
import sqlite3
import ssl
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from pathlib import Path as FilePath
from typing import Any, Final

import anyio
from anyio import to_thread
from anyio.abc import TaskStatus

from kvagents.framework import CannotServe, report_health
from kvagents.framework.running.late_key import report_shut_out
from kvagents.framework.toolbox.topics import EXACT
from kvagents.mqtt.session import Broker, Limits, Message
from kvagents.mqtt.tree import TreeUpstream, TreeView, TypedValues
from kvagents.mqtt.tree.paths import how_to_allow
from kvnode.client import Address, Client, connect
from kvnode.client import Options as ClientOptions
from kvnode.client.identity import Identity, identity_in
from kvnode.data.clock import SYSTEM, until_next
from kvnode.data.system.versions import software
from kvnode.model.dialling import ADDRESS, UNCERTIFIED
from kvnode.model.kinds import kinds
from kvnode.model.login_policy import NO_LOGIN, LoginPolicy

from .cluster_users import ClusterUsers
from .listeners import Certificate, ListenAddress, listen, renew
from .node_link import NodeLink
from .own_certificate import is_valid_for, own_certificate, publish
from .own_logins import OwnLogins
from .report import ASSIGNED, BrokerReporter
from .server import Login, Server
from .session_file import SessionFile, SessionKeeper
from .unsent_file import UnsentFile

CONNECTIONS: Final = 10_000
"""Maximum number of concurrent clients per listener."""
OWN_FILES: Final = 32
"""If the system allows few open files, this many stay free for the node's socket and the broker's folder."""

STATISTICS_EVERY_S: Final = 10.0
CLIENT_OPTIONS: Final = ClientOptions(
    write_without_disk=True, hands_over=EXACT, dates_events=True, on_shut_out=report_shut_out
)


@dataclass(frozen=True, slots=True)
class Options:
    """The command-line options."""

    places: Sequence[ListenAddress]
    nodes: Sequence[str]
    users: FilePath | None = None
    insecure: bool = False
    """Admit anyone. Without this or a password file, a secured cluster requires its users to log in."""
    cluster_users: bool = False
    """Ask for a login even while the cluster is not secured. With a password file, also admit the cluster's users."""
    data: FilePath | None = None
    """The folder for persistent sessions. Without one, sessions end with the process."""
    certificate: Certificate | None = None
    name: str = ""
    limits: Limits = field(default_factory=Limits)
    will_grace_s: float = 0.0
    """The time that a lost client has to reconnect, to any host, before its will is published."""
    acl: FilePath | None = None
    anonymous: bool = False
    """Beside the users of the password file, admit clients that give no user name."""
    address: str = ""
    """The house's address, which moves between hosts."""
    max_files: int | None = None
    """The number of files that the process may open."""
    kv_logins: tuple[str, ...] = ()
    """If there are any, no other login of the broker's own may use the topics below ``kv/``."""

    @property
    def trusts_names(self) -> bool:
        """True if a client needs no proof of a name that is not in the password file."""
        if self.users is None:
            return self.insecure or not self._asks_for_certificates
        return self.insecure and bool(self.kv_logins)

    @property
    def _asks_for_certificates(self) -> bool:
        return self.certificate is not None and self.certificate.cafile is not None

    @property
    def max_clients(self) -> int:
        """The number of concurrent clients per listener."""
        if self.max_files is None:
            return CONNECTIONS
        return min(CONNECTIONS, max(self.max_files - OWN_FILES, self.max_files // 2))

    def login_policy(self) -> LoginPolicy:
        """Return who gets in, apart from what the files say."""
        granted = tuple(name for name in self.kv_logins if name != NO_LOGIN) if self.kv_logins else None
        if self.users is None:
            return LoginPolicy(any_name=self.insecure, cluster_users=not self.insecure, kv_logins=granted)
        any_name = self._asks_for_certificates or self.trusts_names
        cluster_users = self.cluster_users and not any_name  # a client could name one of them
        return LoginPolicy(any_name=any_name, anonymous=self.anonymous, cluster_users=cluster_users, kv_logins=granted)


class Parts:
    """A broker with its server, node link and reporter."""

    def __init__(self, options: Options, kv: Client, login: Login | None, *, wants_login: bool) -> None:
        clock = SYSTEM.steady
        self._view: Final = TreeView(TypedValues(_type_of_kind, SYSTEM.now), clock)
        self.downtime: Final = self._view.downtime
        upstream = TreeUpstream(
            self._view, secrets.token_hex(4), clock(), self._problem, host=options.name, grace_s=options.will_grace_s
        )
        self.broker: Final = Broker(upstream, options.limits, _new_id, wants_login=wants_login)
        upstream.broker = self.broker
        self.upstream: Final = upstream
        self.broker.on_denied = lambda client, why: self._problem(client, "not_authorized", why)
        self.broker.how_to_allow = how_to_allow
        self.server: Final = Server(self.broker, clock, login)
        self.server.next_due = upstream.presence.next_due
        self.link: Final = NodeLink(kv, upstream, clock, self.server.flush)
        self.report: Final = BrokerReporter(
            self.broker, self.server.flush, self.server.clients_changed, address=options.address
        )
        upstream.is_metered = self.report.is_metered
        self.report.on_agent_status = upstream.outbox.unread.on_status
        self.server.on_login = self.report.on_login
        self.server.on_secret_changed = self.report.refusals.secret_changed
        upstream.admission.mended = self.report.mended
        self.broker.on_allowed = lambda client: self.report.mended(client, only="not_authorized")
        self.broker.on_unexpected_tls = self.report.unexpected_tls
        self.broker.on_dropped = self.report.dropped
        self.broker.on_admitted = self.report.admitted

    def cluster_users(self, own: OwnLogins, *, now: bool) -> ClusterUsers:
        """Require cluster logins: immediately if `now`, otherwise once the cluster is secured."""
        users = ClusterUsers(self.server, self._problem, SYSTEM.steady, self._view.typed, own)
        self.upstream.admission.roles = users
        if now:
            users.take_over()
        return users

    async def publish_statistics(self) -> None:
        """Publish the ``$SYS`` topics that mosquitto dashboards commonly use, until cancelled."""
        begin = SYSTEM.steady()
        while True:
            numbers = {
                "version": f"kvnode {software()}",
                "uptime": f"{SYSTEM.steady() - begin:.0f} seconds",
                "clients/connected": len(self.broker.connections),
                "clients/total": len(self.broker.sessions),
                "retained messages/count": self._view.index.count,
            }
            for name, value in numbers.items():
                message = Message(f"$SYS/broker/{name}", str(value).encode(), 0, True)
                self._view.index.put(message)
                self.broker.deliver(message)
            self.server.flush()
            await anyio.sleep(until_next(STATISTICS_EVERY_S))

    def _problem(self, client: str, code: str, message: str) -> None:
        self.report.problem(client, code, message)


async def serve(options: Options, *, task_status: TaskStatus[list[Address]] = anyio.TASK_STATUS_IGNORED) -> None:
    """Run a broker until cancelled. Signals `task_status` once it listens. Raises CannotServe."""
    logins = OwnLogins(options.login_policy(), options.users, options.acl, trusts_names=options.trusts_names)
    await logins.load()
    login = logins if options.users or options.acl else None
    certificate, own = options.certificate, ""
    if certificate is None and options.data is not None and any(place.tls for place in options.places):
        hosts = [place.address.host for place in options.places]
        if options.address:
            hosts.append(options.address)
        certificate, own = await to_thread.run_sync(own_certificate, options.data, hosts)
    context = certificate.context() if certificate is not None else None
    wants_login = (
        login is not None or options.cluster_users or (context is not None and context.verify_mode is ssl.CERT_REQUIRED)
    )
    has_passwords = (options.cluster_users or options.users is not None) and not options.anonymous
    if options.users is not None and options.trusts_names:
        has_passwords = False
    async with AsyncExitStack() as stack:
        listeners = await listen(
            options.places,
            context,
            any_page=has_passwords,
            on_dropped=lambda drop: parts.report.dropped(drop),
            on_full=lambda: parts.report.no_room(),
        )
        for listener in listeners:
            stack.push_async_callback(_shielded, listener.aclose)
        identity = await _identity(options.data)
        kv = await stack.enter_async_context(
            connect(options.nodes, author="mqtt", patient=True, identity=identity, options=CLIENT_OPTIONS)
        )
        parts = Parts(options, kv, login, wants_login=wants_login)
        parts.broker.acl = logins if options.acl or options.kv_logins else None
        stack.push_async_callback(parts.report.say_goodbye, options.nodes, identity)
        async with anyio.create_task_group() as tasks:
            if options.data is not None:
                keeper = SessionKeeper(
                    SessionFile(options.data), parts.broker, SYSTEM.steady, SYSTEM.wall, downtime=parts.downtime
                )
                await _load(keeper, options.data)
                tasks.start_soon(keeper.run)
                unsent = UnsentFile(options.data, parts.upstream)
                await unsent.load()
                tasks.start_soon(unsent.run)
            logins.watch_over(parts.server)
            tasks.start_soon(logins.follow)
            tasks.start_soon(logins.publish, kv, options.name)
            if logins.policy.cluster_users:
                users = parts.cluster_users(logins, now=options.cluster_users or identity is not None)
                tasks.start_soon(users.run, kv)
                tasks.start_soon(users.uses.run, kv)
            if options.certificate is not None and context is not None:
                tasks.start_soon(renew, options.certificate, context)
            if own:
                tasks.start_soon(publish, kv, options.name, own)
            tasks.start_soon(parts.link.run)
            tasks.start_soon(parts.publish_statistics)
            tasks.start_soon(report_health, kv)
            tasks.start_soon(parts.report.run, kv, options.name, _places(options, own))
            tasks.start_soon(parts.server.run, listeners, options.max_clients, parts.link.loaded)
            task_status.started([listener.address for listener in listeners])


def _places(options: Options, pem: str) -> dict[str, Any]:
    """Return the fields of the status that say where clients find the broker."""
    places: dict[str, Any] = {ADDRESS: options.address or None}
    for place in options.places:
        if not place.websocket:
            places.setdefault("tls_listen" if place.tls else "listen", []).append(str(place.address))
    if pem and options.address and not is_valid_for(pem, options.address):
        places[UNCERTIFIED] = True
    return places


async def _shielded(call: Callable[[], Awaitable[None]]) -> None:
    with anyio.CancelScope(shield=True):
        await call()


async def _identity(folder: FilePath | None) -> Identity | None:
    """Load the key in the data folder, which the broker uses to log in to a secured cluster."""
    try:
        return None if folder is None else await to_thread.run_sync(identity_in, folder)
    except ValueError as error:
        raise CannotServe(f"--data: {error}") from None


async def _load(keeper: SessionKeeper, folder: FilePath) -> None:
    try:
        await keeper.load()
    except (OSError, sqlite3.Error) as error:
        raise CannotServe(f"--data: {folder}: {error}") from None


def _type_of_kind(name: str) -> str | None:
    kind = kinds().get(name)
    return None if kind is None else kind.type


def _new_id() -> str:
    return f"{ASSIGNED}{secrets.token_hex(8)}"
