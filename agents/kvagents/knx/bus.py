"""A KNX bus connection. It wraps xknx's connections, which need asyncio and start their own tasks.

Outgoing telegrams wait in our own queue, commands first: reading a thousand states occupies the bus for a
minute, and a lamp must not wait for that.
"""

from __future__ import annotations

import heapq
import logging
import math
from collections import defaultdict
from collections.abc import AsyncGenerator, Callable, Collection, Mapping
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from enum import IntEnum
from functools import partial
from typing import Any, Final, cast

import anyio
from xknx import XKNX
from xknx.core.connection_state import XknxConnectionState
from xknx.exceptions import (
    CommunicationError,
    ConfirmationError,
    CouldNotParseAddress,
    XKNXException,
)
from xknx.io import ConnectionConfig, ConnectionType, SecureConfig
from xknx.io.request_response.connectionstate import ConnectionState
from xknx.io.transport.tcp_transport import TCPTransport
from xknx.io.transport.udp_transport import UDPTransport
from xknx.secure.keyring import Keyring
from xknx.telegram import GroupAddress, IndividualAddress, Telegram
from xknx.telegram.apci import GroupValueRead, GroupValueResponse, GroupValueWrite

from kvagents.framework import Failed, Lost
from kvagents.framework.toolbox.tcp import discard_late_data
from kvagents.knx.backlog import Backlog
from kvagents.knx.config import Bus
from kvagents.knx.datapoints import Payload
from kvagents.knx.gateways import explain
from kvagents.knx.heard import Hear, Heard
from kvagents.knx.keys import load_keys, sender_address
from kvagents.knx.read_schedule import LineBudget, NextRead, ReadSchedule
from kvagents.knx.secure_sender import SenderLinks, advance_sequence, routing_sender
from kvagents.knx.unreadable import Unreadable
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM, until_next
from kvnode.model.hosts import SILENCE_S
from kvnode.model.needs import Need

LATE_PRESS_S: Final = 5.0
"""A telegram waits this long for its point to be configured. A person would not expect an older press to act."""
START_S: Final = 10.0
STOP_S: Final = 3.0
LOOK_EVERY_S: Final = 5.0
ROAMING_LOOK_EVERY_S: Final = 1.0
LOOK_S: Final = 2.0
LOOKS: Final = 3
"""A gateway that misses this many heartbeats is lost. UDP reports no disconnect, and xknx would wait over a minute."""
GAP_S: Final = 2.0
"""A gateway drops a tunnel that does not acknowledge a telegram within this time."""
APART_AFTER_CUT_S: Final = 4.5
"""Hosts can be apart for this long after the start of a much shorter cut, because TCP doubles its pauses."""
DOUBT_S: Final = 12.0
"""This long after the start of a cut, the agent has either kept the lead or left its tunnel."""
_DISCONNECT_REQUEST: Final = bytes.fromhex("06100209")
"""The start of that frame."""

logging.getLogger("xknx.log").setLevel(logging.WARNING)  # it announces every attempt to connect
logging.getLogger("xknx.data_secure").setLevel(logging.ERROR)  # dropped telegrams become errors


class Urgency(IntEnum):
    """The priority of an outgoing telegram."""

    COMMAND = 0
    ANSWER = 1
    READ = 2


@dataclass(order=True, slots=True)
class _Job:
    urgency: Urgency
    number: int
    telegram: Telegram = field(compare=False)
    sent: anyio.Event = field(compare=False, default_factory=anyio.Event)
    error: Failed | None = field(compare=False, default=None)
    is_abandoned: bool = field(compare=False, default=False)


class KnxConnection:
    """An open bus, see :func:`connected`."""

    def __init__(self, bus: Bus, xknx: XKNX, keyring: Keyring | None = None) -> None:
        self._bus: Final = bus
        self._xknx: Final = xknx
        self._listeners: Final[defaultdict[int | None, list[Hear]]] = defaultdict(list)
        self._jobs: Final[list[_Job]] = []
        self._count = 0
        self._queued = anyio.Event()
        self._budget: Final = LineBudget(bus.rate)
        self._polls: Final = ReadSchedule()
        self._missed: Final[dict[int, tuple[Heard, float]]] = {}
        """The last value at each address where no point listened, as happens during an edit, and its time."""
        self._backlogs: Final[dict[Path, Backlog]] = {}
        self._polls_changed = anyio.Event()
        self._awake_at = math.inf
        self._is_outdated = False
        self._answered_at = math.inf
        self._cut_at = -math.inf
        self.unreadable: Final = Unreadable(bus, keyring)
        self._links: Final = None if keyring is None else SenderLinks(keyring)
        self.lost: Final = anyio.Event()
        self.roams: Callable[[], bool] = lambda: False
        """Returns True if another host could take over the bus."""

    def is_outdated(self) -> bool:
        """Return True, for good, once this process has stood still for so long that another host may have taken over.

        A gateway drops a tunnel that acknowledges nothing, and gives its channel number to the next client. knxd does
        so without notice, and takes any frame with that number for the new client's.
        """
        now = SYSTEM.steady()
        if now >= self._awake_at + SILENCE_S and self.roams():
            self._is_outdated = True
            self.lost.set()
        self._awake_at = now
        return self._is_outdated

    def since_cut_s(self) -> float:
        """Return the time since the gateway last fell silent while another host could take over, or infinity."""
        self._look_for_gap()
        return SYSTEM.steady() - self._cut_at

    def may_disconnect(self) -> bool:
        """Return False after a hang or a cut: a request to disconnect could close the tunnel of the next lead."""
        return not self.is_outdated() and self.since_cut_s() >= DOUBT_S

    def _look_for_gap(self) -> None:
        if SYSTEM.steady() >= self._answered_at + GAP_S and self.roams():
            self._cut_at = self._answered_at

    @property
    def waiting(self) -> int:
        """The number of queued telegrams."""
        return len(self._jobs) + self._polls.count_due(anyio.current_time())

    def on(self, address: int | None, hear: Hear) -> Callable[[], None]:
        """Call `hear` for each telegram to a group address, and return a function that unsubscribes.

        None matches all addresses, and includes telegrams sent from here.
        """
        self._listeners[address].append(hear)
        return partial(self._listeners[address].remove, hear)

    def keep_backlog(self, entry: Path, addresses: Collection[int | None], start_now: Callable[[], None]) -> None:
        """Keep the telegrams for a binding that waits for its turn. The first one calls `start_now`."""
        self.take_backlog(entry)
        self._backlogs[entry] = Backlog(self.on, addresses, start_now)
        if not self._missed.keys().isdisjoint(addresses):
            start_now()

    def take_backlog(self, entry: Path) -> list[Heard]:
        """Return the telegrams that were kept for a binding, which listens itself from now on."""
        backlog = self._backlogs.pop(entry, None)
        return [] if backlog is None else backlog.take()

    def take_missed(self, address: int) -> Heard | None:
        """Return a telegram that has only just come, before any point listened at its address."""
        if address not in self._missed:
            return None
        heard, heard_at = self._missed[address]
        if SYSTEM.steady() - heard_at > LATE_PRESS_S:
            return None
        del self._missed[address]
        return heard

    async def write(self, address: int, payload: Payload, *, is_secured: bool = False) -> None:
        """Send a value; returns when the bus has taken it. Raises :class:`Failed`.

        Nothing goes unencrypted to an address that `is_secured`, or at which secured telegrams have been heard.
        """
        self._require_key(address, is_secured=is_secured)
        await self._send(address, GroupValueWrite(payload), Urgency.COMMAND)

    async def answer(self, address: int, payload: Payload, *, is_secured: bool = False) -> None:
        """Respond to a read request, under the conditions of :meth:`write`. Raises :class:`Failed`."""
        self._require_key(address, is_secured=is_secured)
        await self._send(address, GroupValueResponse(payload), Urgency.ANSWER)

    def unlinked(self, address: int) -> str | None:
        """Return the message for a secured address whose devices do not know this sender, or None."""
        return None if self._links is None else self._links.problem(self._xknx.current_address, address)

    def _advance_sequence(self) -> None:
        if self._links is not None and (data_secure := self._xknx.cemi_handler.data_secure) is not None:
            advance_sequence(data_secure, self._xknx.current_address, datetime.now(UTC))

    def _require_key(self, address: int, *, is_secured: bool) -> None:
        refusal = self.unreadable.refusal(address, is_secured=is_secured) or self.unlinked(address)
        if refusal is not None:
            raise Failed("secrets", refusal)

    async def read(self, address: int) -> None:
        """Request the value at an address. Any response arrives like other telegrams. Raises :class:`Failed`."""
        await self._send(address, GroupValueRead(), Urgency.READ)

    def keep_reading(
        self, address: int, again_s: NextRead, first_s: float | None = 0.0, *, need: Callable[[], Need] | None = None
    ) -> Callable[[], None]:
        """Request the value at an address after `first_s`, and return a function that ends this.

        After each request, `again_s` gets its error or None. It returns the time until the next, or None to stop.
        `need` ranks a first request that is due at once. An address whose telegram was missed goes before all.
        """
        if first_s is None:
            return lambda: None
        if need is not None and address in self._missed:
            del self._missed[address]
            poll = self._polls.add(address, -math.inf, again_s, lambda: Need.HOLD)
        else:
            poll = self._polls.add(address, anyio.current_time() + first_s, again_s, None if first_s else need)
        if poll.due == self._polls.next_due:
            self._polls_changed.set()
        return partial(self._polls.end, poll)

    def reorder_reads(self) -> None:
        """Rank the waiting requests again, after a change of their needs."""
        self._polls.reorder()

    async def _poll_all(self) -> None:
        """Queue one read request at a time, so that thousands of waiting ones take little memory."""
        while True:
            due = max(self._polls.next_due, self._budget.next_read_at)
            if due > anyio.current_time():
                self._polls_changed = anyio.Event()
                with anyio.CancelScope(deadline=due):
                    await self._polls_changed.wait()
                continue
            poll = self._polls.pop()
            error = None
            try:
                if poll.again_s is not None:
                    self._budget.begin_read(anyio.current_time())
                    await self.read(poll.address)
            except Lost:
                raise
            except Failed as failure:
                error = failure
            if poll.again_s is not None and (pause_s := poll.again_s(error)) is not None:
                self._polls.repeat(poll, anyio.current_time() + pause_s)

    async def _send(self, address: int, payload: Any, urgency: Urgency) -> None:
        self._count += 1
        job = _Job(urgency, self._count, Telegram(destination_address=GroupAddress(address), payload=payload))
        heapq.heappush(self._jobs, job)
        self._queued.set()
        try:
            await job.sent.wait()
        finally:
            job.is_abandoned = True
        if job.error is not None:
            raise job.error

    async def run(self) -> None:
        """Send queued telegrams and monitor the gateway. Raises :class:`Lost`."""
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(self._send_all)
            tasks.start_soon(self._poll_all)
            if self._bus.host is not None:
                tasks.start_soon(self._check_tunnel)
            while not self.lost.is_set() and not self.is_outdated():
                with anyio.move_on_after(until_next(1.0)):
                    await self.lost.wait()
            if self._is_outdated:
                raise Lost("closed", f"the agent has stood still, and has to connect to {self._bus} again")
            raise Lost("closed", f"the KNX gateway {self._bus} has closed the connection")

    async def _send_all(self) -> None:
        self._advance_sequence()
        while True:
            while not self._jobs:
                self._queued = anyio.Event()
                await self._queued.wait()
            job = heapq.heappop(self._jobs)
            if job.is_abandoned:
                continue
            began = anyio.current_time()
            self._budget.count_telegram(began)
            self._advance_sequence()
            try:
                await self._xknx.cemi_handler.send_telegram(job.telegram)
                self._hear(job.telegram, str(self._xknx.current_address), is_own=True)
            except ConfirmationError:
                job.error = Failed("not_confirmed", f"the KNX bus behind {self._bus} does not confirm telegrams")
            except CommunicationError:
                job.error = Lost("unreachable", f"the KNX gateway {self._bus} does not take telegrams")
                raise job.error from None
            finally:
                job.sent.set()
            await anyio.sleep_until(began + self._budget.slot_s)

    async def _check_tunnel(self) -> None:
        """Ask the gateway whether it still knows of this tunnel. TCP needs it too: a pulled cable is silent."""
        tunnel: Any = self._xknx.knxip_interface._interface  # xknx has no public accessor
        self._answered_at = SYSTEM.steady()
        await anyio.sleep(ROAMING_LOOK_EVERY_S)  # the points have not set `roams` yet
        while True:
            for _ in range(LOOKS):
                if tunnel.communication_channel is None:
                    return
                request = ConnectionState(tunnel.transport, tunnel.communication_channel, tunnel.local_hpai)
                with anyio.move_on_after(LOOK_S), suppress(CommunicationError):
                    await request.request()
                    break
            else:
                raise Lost("unreachable", f"the KNX gateway {self._bus} does not answer")
            self._look_for_gap()
            self._answered_at = SYSTEM.steady()
            await anyio.sleep(ROAMING_LOOK_EVERY_S if self.roams() else LOOK_EVERY_S)

    def tell_points(self, address: int, payload: Payload, *, is_answer: bool) -> None:
        """Show the points at an address a telegram that was sent from here, but not by them."""
        for hear in tuple(self._listeners.get(address, ())):
            hear(Heard(str(self._xknx.current_address), address, payload, is_answer, is_own=True))

    def take(self, telegram: Telegram) -> None:
        """Handle an incoming telegram."""
        self._budget.count_telegram(anyio.current_time())
        if not self.is_outdated():
            self._hear(telegram, str(telegram.source_address))

    def on_dropped(self, telegram: Telegram) -> None:
        """Handle a telegram that KNX Data Secure has rejected."""
        self.unreadable.on_dropped(telegram, self._xknx.cemi_handler.data_secure)

    def _hear(self, telegram: Telegram, source: str, *, is_own: bool = False) -> None:
        address, payload = telegram.destination_address, telegram.payload
        if not isinstance(address, GroupAddress):
            return
        if isinstance(payload, (GroupValueWrite, GroupValueResponse)):
            value, is_answer = payload.value, isinstance(payload, GroupValueResponse)
        elif isinstance(payload, GroupValueRead):
            value, is_answer = None, False
        else:
            return
        heard = Heard(source, address.raw, value, is_answer, is_own)
        if value is not None and not is_own:
            self.unreadable.on_read(address.raw, source)
            if not self._listeners.get(address.raw):
                self._missed[address.raw] = heard, SYSTEM.steady()
        points = () if is_own else self._listeners.get(address.raw, ())
        for hear in (*points, *self._listeners.get(None, ())):
            hear(heard)

    def state(self, state: XknxConnectionState) -> None:
        """Handle a change of connection state."""
        if state is XknxConnectionState.DISCONNECTED:
            self.lost.set()


class _Outlet:
    """Stands in for xknx's UDP socket, and drops the frames that could hit another host's tunnel."""

    def __init__(self, socket: Any, connection: KnxConnection) -> None:
        self._socket: Final = socket
        self._connection: Final = connection

    def __getattr__(self, name: str) -> Any:
        return getattr(self._socket, name)

    def sendto(self, data: bytes, addr: tuple[str, int]) -> None:
        if data.startswith(_DISCONNECT_REQUEST) and not self._connection.may_disconnect():
            return
        if not self._connection.is_outdated():
            self._socket.sendto(data, addr)


@asynccontextmanager
async def connected(bus: Bus, secrets: Mapping[str, Any]) -> AsyncGenerator[KnxConnection]:
    """Connect to a bus for the block, which is cancelled if the bus is lost. Raises :class:`Failed`."""
    keys = await load_keys(bus, secrets)
    sender = sender_address(bus, secrets)
    if sender is None and bus.host is None and keys.keyring is not None:
        sender = routing_sender(keys.keyring)
    xknx = XKNX(connection_config=_settings(bus, keys, sender))
    connection = KnxConnection(bus, xknx, keys.keyring)
    xknx.telegram_queue.register_data_secure_group_key_issue_cb(connection.on_dropped)
    xknx.telegram_queue.register_telegram_received_cb(connection.take)
    xknx.connection_manager.register_connection_state_changed_cb(connection.state)
    try:
        try:
            with anyio.fail_after(START_S):
                await xknx.start()
        except (XKNXException, OSError) as error:  # OSError includes TimeoutError
            raise await explain(bus, error, has_secrets=bool(secrets)) from None
        interface: Any = xknx.knxip_interface._interface
        if isinstance(udp := interface.transport, UDPTransport) and udp.transport is not None:
            udp.transport = cast("Any", _Outlet(udp.transport, connection))
            if bus.host is None:
                connection.unreadable.watch_routing(udp)
        elif isinstance(tcp := interface.transport, TCPTransport) and tcp.transport is not None:
            discard_late_data(tcp.transport.get_extra_info("socket"))
        try:
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(connection.run)
                yield connection
                tasks.cancel_scope.cancel()
        except* Lost:
            if (wait_s := APART_AFTER_CUT_S - connection.since_cut_s()) > 0 and not connection.is_outdated():
                await anyio.sleep(wait_s)  # with a new tunnel at once, two leads would both act on a press
            raise
    finally:
        tunnel: Any = xknx.knxip_interface._interface
        if not connection.may_disconnect() and hasattr(tunnel, "communication_channel"):
            tunnel.communication_channel = None  # or xknx would wait for an answer to its request to disconnect
        # xknx first flushes its queue, to a gateway that may be gone.
        with anyio.move_on_after(STOP_S, shield=True):
            async with anyio.create_task_group() as stopping:
                stopping.start_soon(_stop, xknx)


async def _stop(xknx: XKNX) -> None:
    """Needs a task of its own: before Python 3.11.3, as in Debian 12, xknx's time limits fail in a cancelled task."""
    with suppress(XKNXException, OSError):
        await xknx.stop()


def _settings(bus: Bus, keys: SecureConfig, sender: IndividualAddress | None) -> ConnectionConfig:
    shared: dict[str, Any] = {
        "local_ip": bus.local_ip,
        "auto_reconnect": False,
        "secure_config": keys,
        "individual_address": sender,
    }
    try:
        if bus.host is None:
            kind = ConnectionType.ROUTING_SECURE if bus.secure else ConnectionType.ROUTING
            return ConnectionConfig(connection_type=kind, multicast_group=bus.routing or "", **shared)
        kind = ConnectionType.TUNNELING_TCP if bus.transport == "tcp" else ConnectionType.TUNNELING
        if bus.secure:
            kind = ConnectionType.TUNNELING_TCP_SECURE
        return ConnectionConfig(connection_type=kind, gateway_ip=bus.host, gateway_port=bus.port, **shared)
    except (XKNXException, CouldNotParseAddress, ValueError) as error:
        raise Failed("config", f"KNX {bus}: {error}") from None
