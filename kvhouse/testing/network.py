"""The faults of a house's network, applied to real sockets.

Each socket belongs to the :class:`Owner` in whose tasks it was opened, and each owner is at a *place*: a host or a
device. Data that may not arrive yet stays in the receiver's kernel buffer, as if TCP were still retransmitting it. It
is lost if its sender has closed the connection by then. Datagrams are lost at once.
"""

from __future__ import annotations

import errno
import math
import os
import random
import socket
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress
from contextvars import ContextVar
from dataclasses import dataclass
from ipaddress import ip_address
from typing import Any, Final

import anyio

from kvnode.building.election.witnesses import PROBE_S, PROMPT_S

HOST: Final = "127.0.0.1"
ROUTER: Final = "router"
DIAL_TIMEOUT_S: Final = 127
"""Linux gives up a connection attempt after this time."""
_RETRANSMIT_S: Final = 0.2
"""TCP repeats a lost segment after this time, which doubles with each further loss."""
_BURST_S: Final = 0.001
_CHUNK: Final = 1 << 16
_NARROW_STEP_S: Final = 0.25


@dataclass(eq=False, slots=True)
class Owner:
    """One run of a program. Once it `is_dead`, nothing that it sends arrives."""

    name: str
    place: str
    network: Network
    is_dead: bool = False


OWNER: Final = ContextVar[Owner | None]("owner", default=None)


def running_place() -> str:
    """Return the place of the running task."""
    owner = OWNER.get()
    return "" if owner is None else owner.place


@dataclass(eq=False, slots=True)
class _End:
    """A socket. The remote port of a datagram socket is 0."""

    sock: socket.socket
    owner: Owner
    ports: tuple[int, int]
    was_held: bool = False
    is_reset: bool = False
    due: float | None = None
    transport: Any = None

    def shut(self) -> None:
        if self.ports[1]:
            with suppress(OSError):
                self.sock.shutdown(socket.SHUT_RDWR)

    def drain(self) -> None:
        with suppress(OSError):
            while self.sock.recv(_CHUNK):
                pass


class Network:
    """The sockets of a house, and the faults between its places. `now` returns the true time."""

    def __init__(self, now: Callable[[], float]) -> None:
        self.now: Final = now
        self.off: Final[set[str]] = set()
        """The places without power."""
        self.asleep: Final[dict[str, float]] = {}
        """The suspended places, each with the time at which it fell asleep."""
        self.delay_s: Final[dict[str, float]] = {}
        """The extra time that data from each slow place takes, and that each slow program takes to read its node."""
        self.latency_s = 0.0
        """The time that data takes between two programs of one place. It is not a fault."""
        self.bytes_per_s: Final[dict[str, int]] = {}
        """The rate at which each host with a narrow link receives over TCP, on each connection."""
        self.loss: Final[dict[str, float]] = {}
        """The share of packets that each host with a bad link loses."""
        self.unplugged: Final[set[str]] = set()
        """The hosts whose cable is out."""
        self.witnesses: Final[set[str]] = set()
        """The router, and the devices on the network."""
        self.chips: Final[set[str]] = set()
        """The devices that are part of a host."""
        self.has_address = False
        self.address_until: Final[dict[str, float]] = {}
        """When the house's address expires on each host that has had it. The last to announce it comes last."""
        self._shared: Final[dict[int, dict[str, int]]] = {}
        """For each port at the house's address, the port that stands for it on each host."""
        self.dials: Final = Counter[str]()
        """The connection attempts of each program."""
        self._cuts: Final[dict[frozenset[str], bool]] = {}
        """The cuts in force, each with True if it is loud."""
        self._places: Final[dict[int, str]] = {}
        self._reserved: Final[list[socket.socket]] = []
        self._by_fd: Final[dict[int, _End]] = {}
        self._by_ports: Final[dict[tuple[int, int], _End]] = {}
        self._delayed: Final[set[_End]] = set()

    def reserve(self, place: str) -> int:
        """Return a port for a server at `place`. It stays bound, so that no other process gets it during a restart."""
        sock = socket.socket()
        self._reserved.append(sock)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        sock.bind((HOST, 0))
        port: int = sock.getsockname()[1]
        self._places[port] = place
        return port

    def place_at(self, port: int) -> str | None:
        """Return the place for which a port is reserved."""
        return self._places.get(port)

    def close(self) -> None:
        """Free the reserved ports."""
        for sock in self._reserved:
            sock.close()

    # -- the house's address -----------------------------------------------------------------------------------

    def share(self) -> int:
        """Return a port at the house's address. Each host can listen on it. Raises ValueError."""
        if not self.has_address:
            raise ValueError("this needs a house with an address")
        port = self.reserve("")
        self._shared[port] = {}
        return port

    def own_port(self, port: int, host: str) -> int:
        """Return the port that stands for a shared one on a host. Any other port stands for itself."""
        if port not in self._shared:
            return port
        if host not in self._shared[port]:
            self._shared[port][host] = self.reserve(host)
        return self._shared[port][host]

    def holders(self, place: str) -> list[str]:
        """Return the hosts that answer for the address when `place` asks."""
        return [host for host, until in self.address_until.items() if self.now() < until and self.connects(place, host)]

    def announce(self, host: str) -> None:
        """Make devices use this host for the address. It resets the connections that they had to another one."""
        self.address_until[host] = self.address_until.pop(host)
        elsewhere = {port for ports in self._shared.values() for other, port in ports.items() if other != host}
        for end in self._by_fd.values():
            if end.ports[1] in elsewhere and self.connects(end.owner.place, host):
                end.is_reset = True
                end.shut()

    # -- faults ------------------------------------------------------------------------------------------------

    def cut(self, one: str, other: str, *, loudly: bool = False) -> None:
        """Separate two places. A loud cut ends their connections, and a silent one lets nothing through."""
        pair = frozenset((one, other))
        self._cuts[pair] = loudly
        for end in self._by_fd.values() if loudly else ():
            peer = self._peer(end)
            if peer is not None and {end.owner.place, peer.owner.place} == pair:
                end.shut()

    def heal(self, *places: str) -> None:
        """End the cuts that involve all of these places."""
        for pair in [pair for pair in self._cuts if pair.issuperset(places)]:
            del self._cuts[pair]
        self.unplugged.difference_update([host for host in self.unplugged if {host}.issuperset(places)])

    @property
    def cuts(self) -> list[frozenset[str]]:
        """The pairs of places that are separated."""
        return list(self._cuts)

    def is_loud(self, pair: frozenset[str]) -> bool:
        """Return whether one of the cuts is loud."""
        return self._cuts[pair]

    def kill(self, owner: Owner) -> None:
        """End a program's connections, as the kernel does when it dies."""
        owner.is_dead = True
        for end in self._by_fd.values():
            if end.owner is owner:
                end.shut()

    # -- called by the event loop ------------------------------------------------------------------------------

    def add(self, sock: socket.socket) -> None:
        """Note a new connection or datagram socket of the running task."""
        owner = OWNER.get()
        self._by_fd.pop(sock.fileno(), None)
        if owner is None or sock.family == socket.AF_UNIX:
            return
        with suppress(OSError):  # it was reset already
            remote = sock.getpeername()[1] if sock.type == socket.SOCK_STREAM else 0
            end = _End(sock, owner, (sock.getsockname()[1], remote))
            self._by_fd[sock.fileno()] = self._by_ports[end.ports] = end
            if owner.is_dead:
                end.shut()

    def attach(self, sock: socket.socket, transport: Any) -> None:
        """Note the transport of a connection. A narrow link limits how much it reads at a time."""
        if (end := self._by_fd.get(sock.fileno())) is not None:
            end.transport = transport

    async def dial(self, host: str, port: int) -> int:
        """Wait until the running task can reach an address, and return the port that stands for it.

        Raises OSError, at once for an address outside this machine.
        """
        if not ip_address(host).is_loopback:
            raise _error(errno.ENETUNREACH)
        owner = OWNER.get()
        if owner is None:
            return port
        self.dials[owner.name] += 1
        if port in self._shared:
            holders = self.holders(owner.place)
            if not holders:
                raise _error(errno.EHOSTUNREACH)
            port = self.own_port(port, holders[-1])
        place = self._places.get(port)
        for _ in range(DIAL_TIMEOUT_S):
            if owner.is_dead or self._cuts.get(frozenset((owner.place, place or ""))):
                raise _error(errno.EHOSTUNREACH)
            if place is None or self.passes(owner.place, place):
                return port
            await anyio.sleep(1)
        raise _error(errno.ETIMEDOUT)

    def delivers(self, fd: int, now: float) -> bool:
        """Return whether the data that waits at a file descriptor may be read now."""
        end = self._by_fd.get(fd)
        if end is None or end.sock.fileno() != fd or end.is_reset:
            return True
        peer = self._peer(end) if end.ports[1] else self._next_sender(end)
        if peer is None:
            return bool(end.ports[1])
        here, there = end.owner.place, peer.owner.place
        if here == there and end.owner.name in self.delay_s and not end.owner.is_dead:
            return self._has_waited(end, self.delay_s[end.owner.name], now)
        if here == there and self.latency_s and not end.owner.is_dead:
            return self._has_waited(end, self.latency_s, now)
        if here == there or end.owner.is_dead:
            return True
        if not self.connects(here, there) and not self._cuts.get(frozenset((here, there))):
            end.was_held = True
            return False
        if end.was_held and (peer.owner.is_dead or peer.sock.fileno() < 0):
            end.drain()
        end.was_held = False
        if end.transport is not None:
            rate = self.bytes_per_s.get(here)
            end.transport.max_size = _CHUNK * 4 if rate is None else int(rate * _NARROW_STEP_S)
            if rate is not None:
                return self._has_its_turn(end, now)
        delay_s = self.delay_s.get(there, 0.0)
        if self.loss and end.ports[1]:
            delay_s += self._retransmission_s(here, there)
        return self._has_waited(end, delay_s, now)

    def _retransmission_s(self, one: str, other: str) -> float:
        losses = 0
        while self._loses(one, other):
            losses += 1
        return float(_RETRANSMIT_S * (2**losses - 1))

    def _loses(self, one: str, other: str) -> bool:
        share = max(self.loss.get(one, 0.0), self.loss.get(other, 0.0))
        is_on_the_network = one != other and self.chips.isdisjoint((one, other))
        return share > 0 and is_on_the_network and random.random() < share  # seeded by the house

    def passes(self, one: str, other: str) -> bool:
        """Return True if a single packet gets from one place to another."""
        return self.connects(one, other) and not self._loses(one, other)

    def _has_its_turn(self, end: _End, now: float) -> bool:
        """Let a connection on a narrow link read once in each step."""
        if end.due is not None and now < end.due:
            return False
        end.due = now + _NARROW_STEP_S
        self._delayed.add(end)
        return True

    def next_delivery(self, now: float) -> float:
        """Return the time at which delayed data arrives next, or infinity."""
        return min((end.due for end in self._delayed if end.due is not None and end.due > now), default=math.inf)

    def connects(self, one: str, other: str) -> bool:
        """Return True if data passes between two places."""
        if one in self.off or other in self.off or one in self.asleep or other in self.asleep:
            return False
        for host, far in ((one, other), (other, one)):
            if host in self.unplugged and far != host and far not in self.chips:
                return False
        return not self._cuts or frozenset((one, other)) not in self._cuts

    def _peer(self, end: _End) -> _End | None:
        return self._by_ports.get((end.ports[1], end.ports[0]))

    def _next_sender(self, end: _End) -> _End | None:
        """Drop the datagrams that are lost, and return the sender of the next one, if there is one."""
        with suppress(OSError):
            while True:
                sender = self._by_ports.get((end.sock.recvfrom(1, socket.MSG_PEEK)[1][1], 0), end)
                if not sender.owner.is_dead and self.passes(end.owner.place, sender.owner.place):
                    return sender
                end.sock.recv(1)
        return None

    def _has_waited(self, end: _End, delay_s: float, now: float) -> bool:
        """Hold new data back. All that has gathered by the end of the delay then passes together."""
        if end.due is not None and now > end.due + _BURST_S:
            end.due = None
        if delay_s and end.due is None:
            end.due = now + delay_s
            self._delayed.add(end)
        if end.due is not None and now < end.due:
            return False
        self._delayed.discard(end)
        return True


@dataclass(frozen=True, slots=True)
class Surroundings:
    """The witnesses of a house, as the node at `place` finds them."""

    network: Network
    place: str

    def witnesses(self, devices: Sequence[str], known: Sequence[str]) -> Sequence[str]:
        """Return the devices, and the router if there is one. As with DHCP, a host without a cable has no route."""
        has_route = ROUTER in self.network.witnesses and self.place not in self.network.unplugged
        return [ROUTER, *devices] if has_route else devices

    def witness_at(self, host: str, port: int) -> str | None:
        """Return the device that listens at a port."""
        place = self.network.place_at(port)
        return place if place in self.network.witnesses else None

    async def answers(self, witness: str) -> bool:
        """Return True if one of two packets reaches the witness."""
        for wait_s in (PROMPT_S, PROBE_S - PROMPT_S):
            if self.network.passes(self.place, witness):
                return True
            await anyio.sleep(wait_s)
        return False

    async def count_answers(self, witness: str, packets: int) -> int:
        """Return the number of packets that reach the witness."""
        return sum(self.network.passes(self.place, witness) for _ in range(packets))


def _error(number: int) -> OSError:
    return OSError(number, os.strerror(number))
