"""The program that holds the house's address. It stands for election like a roaming agent."""

from __future__ import annotations

import math
from contextlib import suppress
from functools import partial
from ipaddress import IPv4Address
from typing import Final

import anyio
import msgspec

from kvagents.framework.claims.membership import Membership
from kvagents.framework.running.farewell import say_goodbye
from kvagents.framework.running.server import Launch, first_node
from kvagents.framework.tree.reads import values_below
from kvagents.framework.tree.writer import write_all
from kvhouse.address.connections import Connection
from kvhouse.address.interface import Interface, OutsideNetwork
from kvhouse.host.lineup import ADDRESS
from kvnode.client import ABSENT, Client, KvError, connect
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM, until_next
from kvnode.data.errors import ErrorBook
from kvnode.data.system.wakeup import Wakeup
from kvnode.model.dialling import ADDRESS_ERRORS, OUTSIDE_NETWORK, hosts_outside_network
from kvnode.model.hosts import CLAIMS, HOSTS

NAME: Final = f"{ADDRESS}/house"
RENEW_S: Final = 1.0
ANNOUNCEMENTS: Final = 3
"""The address is announced this many times after each change among the hosts. Another lead may have had it."""
LIST_S: Final = 10.0
"""The standbys get the list of connections whenever it changes, and again at this interval."""
PATIENCE_S: Final = 10.0
"""A failure is reported after this time. A former lead may answer for a few seconds."""
REUNION_S: Final = 30.0
"""The lead reports an address outside its network after this time. Hosts that have moved have met again by then."""
RECHECK_S: Final = 10.0
"""The interval at which the holder asks whether another machine has taken the address too."""
_RECORD: Final = Path((ADDRESS,))
_CONNECTIONS: Final = CLAIMS / (ADDRESS, "house", "connections")
_NEEDS: Final = "this needs CAP_NET_ADMIN and CAP_NET_RAW, which sudo kv up --install provides"


def launch(address: str, node: str) -> Launch:
    """Prepare the program."""
    return Launch(ADDRESS, "info", partial(_serve, IPv4Address(address), node))


async def _serve(address: IPv4Address, node: str) -> None:
    membership = None
    try:
        # Its errors are about its own host. Under the name of a roaming agent, a standby's would be fenced.
        async with connect(node, author=ADDRESS, patient=True) as kv, anyio.create_task_group() as tasks:
            membership = Membership(kv, *NAME.split("/"))
            keeper = _Keeper(kv, membership, address, await first_node(kv))
            tasks.start_soon(membership.run)
            tasks.start_soon(keeper.hear_connections)
            tasks.start_soon(keeper.detect_conflicts)
            await keeper.run()
    finally:
        if membership is not None:
            await say_goodbye(membership.leave, [node], NAME, None)


def _taken_by(machine: str) -> str:
    return f"the device {machine} answers for it; choose an address that DHCP does not hand out"


class _Keeper:
    def __init__(self, kv: Client, membership: Membership, address: IPv4Address, host: str) -> None:
        self._kv: Final = kv
        self._membership: Final = membership
        self._address: Final = address
        self._host: Final = host
        self._book: Final = ErrorBook(Path((ADDRESS, host)))
        self._changed: Final = Wakeup()
        self._worked_at = SYSTEM.steady()
        self._inherited: list[Connection] = []
        """The connections to the address that another host has last reported."""
        self._listed: list[Connection] = []
        self._listed_at = -math.inf
        self._has_held = False
        self._held_on: Interface | None = None
        self._intruder: str | None = None
        """The machine that answers for the address while this host holds it."""
        self._proxy: str | None = None
        """The machine that has answered ARP for the last holder, and nothing else."""
        membership.on_change(self._changed.set)

    async def hear_connections(self) -> None:
        """Follow the reports of the host that holds the address, until cancelled."""
        while True:
            with suppress(KvError, msgspec.ValidationError):
                async with self._kv.events(_CONNECTIONS) as events:
                    async for event in events:
                        if event.node != self._membership.node:
                            self._inherit(msgspec.convert(event.value, list[Connection]))
            await anyio.sleep(RENEW_S)

    def _inherit(self, connections: list[Connection]) -> None:
        if connections != self._inherited:
            self._inherited = connections
            if self._membership.is_here:
                self._changed.set()

    async def detect_conflicts(self) -> None:
        """Probe for the address while this host holds it, until cancelled. Giving it up would cut off all devices."""
        previous = None
        while True:
            await anyio.sleep(until_next(RECHECK_S))
            owner = None
            if self._held_on is not None:
                with suppress(OSError):
                    owner = await self._held_on.other_owner()
            if owner == previous:  # one answer may come from a former lead, and one may get lost
                intruder = None if owner == self._proxy else owner
                if intruder != self._intruder:
                    self._intruder = intruder
                    self._changed.set()  # announce the address, to win the devices back
            previous = owner

    async def run(self) -> None:
        """Hold the address whenever this host is elected, until cancelled."""
        with suppress(KvError):
            for path, value in (await values_below(self._kv, self._book.top)).items():
                self._book.adopt(path, value)
        while True:
            self._changed.clear()
            try:
                await self._take_turn(Interface(self._address))
            except OutsideNetwork as error:
                await self._report_outside(error)
                await self._changed.wait(RENEW_S if self._membership.is_here else PATIENCE_S)
            except OSError as error:
                await self._report(_NEEDS if isinstance(error, PermissionError) else error.strerror or str(error))
                await self._changed.wait(RENEW_S if self._membership.is_here else PATIENCE_S)

    async def _take_turn(self, interface: Interface) -> None:
        interface.remove()  # on a standby, this shows early whether it could take over
        if not self._membership.is_here:
            await self._report(None)
            await self._changed.wait()
            self._worked_at = SYSTEM.steady()
        elif (owner := await self._other_owner(interface)) is not None:
            await self._report(_taken_by(owner))
            await self._changed.wait(0 if SYSTEM.steady() < self._worked_at + PATIENCE_S else PATIENCE_S)
        else:
            may_expire = False
            try:
                await self._hold(interface)
            except anyio.get_cancelled_exc_class():
                # Without a successor, nothing tickles the devices. The servers need the address to hang up on them.
                may_expire = NAME not in self._membership.standing.covered
                raise
            finally:
                self._held_on = None
                self._intruder = None
                if not may_expire:
                    with suppress(OSError):
                        interface.remove()
            # Devices may have dialled this host after it was replaced. Those that it drops now cannot hear of that.
            await self._share(sorted({*self._listed, *interface.connections()}))

    async def _other_owner(self, interface: Interface) -> str | None:
        """Once the house has had the address, an answer to ARP alone may be a proxy's, for the last holder."""
        owner = await interface.other_owner()
        was_ours = self._has_held or self._membership.taken_over is not None
        if owner is not None and was_ours and not await interface.is_served():
            self._proxy = owner
            return None
        return owner

    async def _hold(self, interface: Interface) -> None:
        announcements = ANNOUNCEMENTS
        self._has_held = True
        self._held_on = interface
        while self._membership.is_here and interface.is_current() and await self._node_answers():
            interface.renew()
            if announcements:
                announcements -= 1
                self._listed_at = -math.inf
                interface.announce()
                interface.tickle(self._inherited)
            if NAME in self._membership.standing.covered:
                await self._share(interface.connections())
            await self._report(None if self._intruder is None else _taken_by(self._intruder))
            self._changed.clear()
            await self._changed.wait(until_next(RENEW_S))
            if self._changed.is_set():
                # An offline host would draw the devices away from its successor as soon as its cable is back.
                announcements = 0 if self._membership.standing.offline else ANNOUNCEMENTS

    async def _share(self, connections: list[Connection]) -> None:
        if connections != self._listed or SYSTEM.steady() >= self._listed_at + LIST_S:
            with anyio.move_on_after(RENEW_S), suppress(KvError):
                await self._kv.send(_CONNECTIONS, connections)
                self._listed = connections
                self._listed_at = SYSTEM.steady()

    async def _node_answers(self) -> bool:
        """Return False if the node hangs, so that another host is about to take over."""
        if NAME not in self._membership.standing.covered:
            return True
        with anyio.move_on_after(2 * RENEW_S), suppress(KvError):
            await self._kv.get(HOSTS / (self._membership.node,))
            return True
        return False

    async def _report_outside(self, error: OutsideNetwork) -> None:
        """Report that the address is in another network. After a change of router, the lead does so for all hosts."""
        failing_s = SYSTEM.steady() - self._worked_at
        if self._membership.is_here:
            if failing_s >= REUNION_S or self._book.open():
                what = (
                    f"the house's address {self._address} is not in the network of {self._host}, which has {error.own}"
                )
                how = "set address in the house's file to a free one there, run kv apply, and enter it in your devices"
                self._fail(OUTSIDE_NETWORK, f"{what}; {how}")
        elif await self._has_lead_reported():
            self._book.works(_RECORD, SYSTEM.now())
        elif failing_s >= REUNION_S + PATIENCE_S:
            await self._report(error.strerror)
        await self._write_errors()

    async def _has_lead_reported(self) -> bool:
        with suppress(KvError):
            return bool(hosts_outside_network(await values_below(self._kv, ADDRESS_ERRORS)) - {self._host})
        return False

    async def _report(self, problem: str | None) -> None:
        if problem is None:
            self._worked_at = SYSTEM.steady()
            self._book.works(_RECORD, SYSTEM.now())
        elif SYSTEM.steady() >= self._worked_at + PATIENCE_S:
            self._fail(ADDRESS, f"this host cannot hold {self._address} for devices and bookmarks: {problem}")
        await self._write_errors()

    def _fail(self, code: str, message: str) -> None:
        if not any(record.message == message for record in self._book.open()):
            self._book.fail(_RECORD, code, message, SYSTEM.now())

    async def _write_errors(self) -> None:
        if changed := self._book.take_changed():
            try:
                await write_all(self._kv, {self._book.place(path): value or ABSENT for path, value in changed.items()})
            except KvError:
                self._book.not_written(changed)
