"""Discovers and announces nodes on the local network with mDNS and DNS-SD (RFC 6762, RFC 6763).

Any responder may be an impostor. A node therefore announces itself only if links are encrypted, so that peers must
authenticate. An announcement is only a hint: for a person, or for :mod:`.search`.

The zeroconf library runs an asyncio loop in its own thread. It is called only from worker threads, so that it behaves
the same on every backend. It is slow to import, so it is imported lazily.
"""

from __future__ import annotations

import logging
import secrets
import time
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager, suppress
from functools import partial
from importlib.util import find_spec
from ipaddress import ip_address, ip_network
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import anyio
import anyio.to_thread
from anyio.abc import TaskStatus

from kvnode.data.system.extras import install_command
from kvnode.node.config.model import NodeConfig
from kvnode.node.errors import StartError
from kvnode.node.peers.discovery import (
    MAX_ADDRESSES,
    default_hosts,
    is_like_a_bridge,
    most_reachable_first,
    own_addresses,
)
from kvnode.transport.address import Address, AddressError, parse_address
from kvnode.transport.names import is_ip_address

if TYPE_CHECKING:
    from zeroconf import ServiceInfo, Zeroconf

_log = logging.getLogger(__name__)

RECHECK_S: Final = 5.0
"""The interval for checking whether this machine's addresses have changed."""
SERVICE: Final = "_kvnode._tcp.local."
MOST_FOUND: Final = 256
"""The maximum number of nodes that one search returns."""
MOST_ADDRESSES: Final = 2 * MAX_ADDRESSES
"""The maximum number of addresses to read for one node. Release 1.0.0 announces eight of each family."""
MOST_INTERFACES: Final = 16
"""Linux lets a socket listen for multicast on only twenty interfaces."""
ASK_MS: Final = 1_000
"""The timeout for fetching the details of one node."""
ASK_ALL_S: Final = 3.0
"""After this time, the details of further nodes count only if they have come unasked."""
LISTEN_S: Final = 2.0
"""How long a node listens for the answers to its question."""
MISSING: Final = "the package zeroconf is missing"


class MdnsUnavailable(Exception):
    """mDNS is unavailable: the library is missing or cannot listen on the network. The message is one line."""


class Found(NamedTuple):
    """A node's announcement, entirely unauthenticated."""

    name: str
    addresses: tuple[str, ...]
    cluster: str


async def find(seconds: float, *, service: str = SERVICE, interfaces: Sequence[str] | None = None) -> list[Found]:
    """Listen for `seconds`, and return the announced nodes ordered by name.

    `interfaces` lists local addresses (None for all). Raises MdnsUnavailable.
    """
    return await anyio.to_thread.run_sync(_find, seconds, service, interfaces, abandon_on_cancel=True)


def _find(seconds: float, service: str, interfaces: Sequence[str] | None) -> list[Found]:
    zeroconf = _open(interfaces)
    try:
        from zeroconf import DNSQuestionType, Error, ServiceBrowser

        names: dict[str, None] = {}

        def heard(**change: Any) -> None:
            if len(names) < MOST_FOUND:
                names[change["name"]] = None

        # Ask for multicast replies. A unicast reply would reach only one of the listeners on this machine.
        kind = DNSQuestionType.QM
        browser = ServiceBrowser(zeroconf, service, handlers=[heard], question_type=kind)
        browser.join(seconds)  # the thread runs until it is cancelled
        browser.cancel()
        deadline = time.monotonic() + ASK_ALL_S
        nodes = set()
        for name in list(names):
            timeout_ms = ASK_MS if time.monotonic() < deadline else 0
            with suppress(Error):  # a name that the standard does not allow
                if info := zeroconf.get_service_info(service, name, timeout_ms, kind):
                    nodes.add(found_of(info, service))
        return sorted(nodes)
    finally:
        zeroconf.close()


def _open(interfaces: Sequence[str] | None) -> Zeroconf:
    try:
        from zeroconf import Zeroconf
    except ImportError:
        raise MdnsUnavailable(f"{MISSING}: {install_command('mdns')}") from None
    try:
        return Zeroconf(interfaces=list(interfaces) if interfaces is not None else _best_interfaces())
    except OSError as err:
        raise MdnsUnavailable(f"mDNS cannot be used here: {err}") from err


def _best_interfaces() -> list[str]:
    """Return the IPv4 addresses on which other nodes are most likely to be heard."""
    routed = default_hosts(Address("tcp", "", 0))
    hosts = most_reachable_first((host for host in _interface_hosts() if ":" not in host), linked=(), routed=routed)
    return hosts[:MOST_INTERFACES]


def _interface_hosts() -> list[str]:
    import ifaddr

    return [ip.ip if isinstance(ip.ip, str) else ip.ip[0] for adapter in ifaddr.get_adapters() for ip in adapter.ips]


def found_of(info: ServiceInfo, service: str) -> Found:
    """Parse an untrusted response."""
    label = info.name.removesuffix(f".{service}")
    hosts = info.parsed_scoped_addresses()[:MOST_ADDRESSES]
    addresses = tuple(str(Address("tcp", host, info.port or 0)) for host in hosts)
    return Found(_text(info, b"name") or label, addresses, _text(info, b"cluster"))


def _text(info: ServiceInfo, key: bytes) -> str:
    return (info.properties.get(key) or b"").decode(errors="replace")


@asynccontextmanager
async def announced(
    name: str,
    cluster: str,
    hosts: Sequence[str],
    port: int,
    *,
    encrypted: bool,
    service: str = SERVICE,
    interfaces: Sequence[str] | None = None,
) -> AsyncIterator[None]:
    """Announce the node at these local addresses for the duration of the block.

    Raises StartError if links are not `encrypted`, and MdnsUnavailable.
    """
    if not encrypted:
        raise StartError("mdns: a node announces itself only if its links are encrypted; secure the cluster first")
    zeroconf = await anyio.to_thread.run_sync(_announce, name, cluster, hosts, port, service, interfaces)
    try:
        yield
    finally:
        with anyio.CancelScope(shield=True):
            await anyio.to_thread.run_sync(zeroconf.close)


async def keep_announced(
    announce: Callable[[list[str]], AbstractAsyncContextManager[None]],
    hosts: Callable[[], list[str]],
    started: Callable[[], None] | None,
    recheck_s: float = RECHECK_S,
) -> None:
    """Announce again whenever the addresses change: after a power cut, DHCP may answer late.

    If a caller waits for `started`, the first announcement raises StartError for a wrong setting. Other failures are
    logged once, and tried again. An announcement is only a hint, so a network without mDNS must not stop the node.
    """
    failure = ""
    while True:
        try:
            async with announce(current := hosts()):
                failure = ""
                if started is not None:
                    started()
                    started = None
                while True:
                    await anyio.sleep(recheck_s)
                    if hosts() != current:
                        break
        except (StartError, MdnsUnavailable) as err:
            if started is not None:
                if isinstance(err, StartError):
                    raise
                started()
                started = None
            if str(err) != failure:
                failure = str(err)
                _log.warning("cannot announce the node", extra={"why": failure})
            await anyio.sleep(recheck_s)


def machine_hosts(listen: Address) -> list[str]:
    """Return the best local addresses that the wildcard `listen` covers, or loopback if there are no others."""
    try:
        covered = [host for host in _interface_hosts() if ":" not in host or ":" in listen.host]
    except ImportError:
        raise StartError(f"mdns: {MISSING}: {install_command('mdns')}") from None
    ranked = own_addresses(listen, (), default_hosts(listen).intersection(covered), covered)
    return [parse_address(text).host for text in ranked] or ["127.0.0.1"]


def is_neighbour(address: Address) -> bool:
    """Return True for an address of another machine in one of this machine's networks. mDNS reaches no further."""
    import ifaddr

    if not address.port or address.is_loopback or not is_ip_address(address.host):
        return False
    host = ip_address(address.host.partition("%")[0])
    if is_like_a_bridge(str(host)) and str(host) in _interface_hosts():
        return False  # the other machine has a bridge with the same address
    networks = []
    for adapter in ifaddr.get_adapters():
        for ip in adapter.ips:
            own = ip.ip if isinstance(ip.ip, str) else ip.ip[0]
            networks.append(ip_network((own, ip.network_prefix), strict=False))
    return any(host in network for network in networks)


class Mdns:
    """The local network, for the search of a node that has the listener `listen`. `hosts` returns its addresses.

    Without a key or without the library, it announces and finds nothing.
    """

    def __init__(self, config: NodeConfig, listen: Address, hosts: Callable[[], list[str]]) -> None:
        self._config: Final = config
        self._hosts: Final = hosts
        self._is_on_demand: Final = config.mdns == "auto" and not listen.is_loopback
        self._announced: Final = partial(announced, config.name, config.cluster, port=listen.port, encrypted=True)

    @property
    def _is_usable(self) -> bool:
        return self._config.encrypted and find_spec("zeroconf") is not None

    def own_hosts(self) -> list[str]:
        """Return the node's addresses."""
        return self._hosts() if self._is_usable else []

    async def announce_always(self, *, task_status: TaskStatus[None] = anyio.TASK_STATUS_IGNORED) -> None:
        """Announce the node, as ``mdns: true`` asks, until cancelled. Raises StartError."""
        announce = partial(self._announced, encrypted=self._config.encrypted)
        await keep_announced(announce, self._hosts, task_status.started)

    async def announce(self) -> None:
        """Announce the node until cancelled, unless it always is, or no other machine could dial it."""
        if self._is_on_demand and self._is_usable:
            await keep_announced(self._announced, self._hosts, None)

    async def find(self) -> dict[str, list[Address]]:
        """Return the announced addresses of each node that claims to be in this cluster."""
        if not self._is_usable:
            return {}
        try:
            nodes = await find(LISTEN_S)
        except MdnsUnavailable:  # announcing fails too, and logs why
            return {}
        addresses: dict[str, list[Address]] = {}
        for node in nodes:
            if node.cluster == self._config.cluster:
                with suppress(AddressError):
                    addresses.setdefault(node.name, []).extend(filter(is_neighbour, map(parse_address, node.addresses)))
        return addresses


def _announce(
    name: str, cluster: str, hosts: Sequence[str], port: int, service: str, interfaces: Sequence[str] | None
) -> Zeroconf:
    zeroconf = _open(interfaces)
    from zeroconf import Error, ServiceInfo

    unique = secrets.token_hex(4)  # two clusters may each have a node called raspberrypi
    label = name[:50].replace(".", "-")  # a label has no dots and at most 63 bytes; the properties have the real name
    info = ServiceInfo(
        service,
        f"{label}-{unique}.{service}",
        parsed_addresses=[host for host in hosts if is_ip_address(host)],
        port=port,
        properties={"name": name, "cluster": cluster},
        server=f"kvnode-{unique}.local.",
    )
    try:
        zeroconf.register_service(info, cooperating_responders=True)  # the name is unique, so skip the probes
    except (Error, OSError) as err:
        zeroconf.close()
        raise MdnsUnavailable(f"the name {name!r} cannot be announced: {str(err) or type(err).__name__}") from err
    return zeroconf
