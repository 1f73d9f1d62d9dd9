"""Discovers and announces nodes on the local network with mDNS and DNS-SD (RFC 6762, RFC 6763).

Any responder may be an impostor. A node therefore announces itself only if links are encrypted, so that peers must
authenticate, and discovery only produces a list for a person to choose from.

The zeroconf library runs an asyncio loop in its own thread. It is called only from worker threads, so that it behaves
the same on every backend. It is slow to import, so it is imported lazily.
"""

from __future__ import annotations

import logging
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from hashlib import blake2b
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import anyio
import anyio.to_thread

from kvnode.data.system.extras import install_command
from kvnode.node.errors import StartError
from kvnode.node.peers.discovery import own_addresses
from kvnode.transport.address import Address, parse_address

if TYPE_CHECKING:
    from zeroconf import ServiceInfo, Zeroconf

_log = logging.getLogger(__name__)

RECHECK_S: Final = 30.0
SERVICE: Final = "_kvnode._tcp.local."
MOST_FOUND: Final = 256
"""The maximum number of nodes that one search returns."""
MOST_ADDRESSES: Final = 8
ASK_MS: Final = 1_000
"""The timeout for fetching the details of one node."""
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
    return await anyio.to_thread.run_sync(_find, seconds, service, interfaces)


def _find(seconds: float, service: str, interfaces: Sequence[str] | None) -> list[Found]:
    zeroconf = _open(interfaces)
    try:
        from zeroconf import DNSQuestionType, ServiceBrowser

        names: dict[str, None] = {}

        def heard(**change: Any) -> None:
            if len(names) < MOST_FOUND:
                names[change["name"]] = None

        # Ask for multicast replies. A unicast reply would reach only one of the listeners on this machine.
        kind = DNSQuestionType.QM
        browser = ServiceBrowser(zeroconf, service, handlers=[heard], question_type=kind)
        browser.join(seconds)  # the thread runs until it is cancelled
        browser.cancel()
        infos = [zeroconf.get_service_info(service, name, ASK_MS, kind) for name in list(names)]
        return sorted(found_of(info, service) for info in infos if info is not None)
    finally:
        zeroconf.close()


def _open(interfaces: Sequence[str] | None) -> Zeroconf:
    try:
        from zeroconf import InterfaceChoice, Zeroconf
    except ImportError:
        raise MdnsUnavailable(f"{MISSING}: {install_command('mdns')}") from None
    try:
        return Zeroconf(interfaces=list(interfaces) if interfaces is not None else InterfaceChoice.All)
    except OSError as err:
        raise MdnsUnavailable(f"mDNS cannot be used here: {err}") from err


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

    Raises StartError if links are not `encrypted` or mDNS is unavailable.
    """
    if not encrypted:
        raise StartError("mdns: a node announces itself only if its links are encrypted; secure the cluster first")
    try:
        zeroconf = await anyio.to_thread.run_sync(_announce, name, cluster, hosts, port, service, interfaces)
    except MdnsUnavailable as err:
        raise StartError(f"mdns: {err}") from err
    try:
        yield
    finally:
        with anyio.CancelScope(shield=True):
            await anyio.to_thread.run_sync(zeroconf.close)


async def keep_announced(
    announce: Callable[[list[str]], AbstractAsyncContextManager[None]],
    hosts: Callable[[], list[str]],
    started: Callable[[], None],
    recheck_s: float = RECHECK_S,
) -> None:
    """Announce again whenever the addresses change: after a power cut, DHCP may answer late. Only the first
    announcement raises StartError.
    """
    is_started = False
    while True:
        try:
            async with announce(current := hosts()):
                if not is_started:
                    is_started = True
                    started()
                while True:
                    await anyio.sleep(recheck_s)
                    if hosts() != current:
                        break
        except StartError as err:
            if not is_started:
                raise
            _log.warning("cannot announce the node", extra={"why": str(err)})
            await anyio.sleep(recheck_s)


def machine_hosts(listen: Address) -> list[str]:
    """Return the local addresses that the wildcard `listen` covers, or loopback if there are no others."""
    try:
        import ifaddr
    except ImportError:
        raise StartError(f"mdns: {MISSING}: {install_command('mdns')}") from None
    ips = [ip.ip for adapter in ifaddr.get_adapters() for ip in adapter.ips]
    found = own_addresses(listen, (ip for ip in ips if isinstance(ip, str)))
    if ":" in listen.host:
        found += own_addresses(listen, (ip[0] for ip in ips if isinstance(ip, tuple)))
    return [parse_address(text).host for text in found] or ["127.0.0.1"]


def _announce(
    name: str, cluster: str, hosts: Sequence[str], port: int, service: str, interfaces: Sequence[str] | None
) -> Zeroconf:
    zeroconf = _open(interfaces)
    from zeroconf import Error, ServiceInfo

    host = blake2b(f"{cluster}/{name}".encode(), digest_size=8).hexdigest()
    info = ServiceInfo(
        service,
        f"{name.replace('.', '-')}.{service}",  # a label cannot contain dots; the properties have the real name
        parsed_addresses=list(hosts),
        port=port,
        properties={"name": name, "cluster": cluster},
        server=f"kvnode-{host}.local.",
    )
    try:
        zeroconf.register_service(info)
    except (Error, OSError) as err:
        zeroconf.close()
        raise MdnsUnavailable(f"the name {name!r} cannot be announced: {str(err) or type(err).__name__}") from err
    return zeroconf
