"""Requests to Modbus units, through ``pymodbus``. All I/O with devices is here.

The library runs on asyncio and starts tasks of its own; reconnecting is left to the framework, and retrying after
silence to the caller, so that neither happens unnoticed. This module adds checks that the library lacks: that a reply
belongs to its request (see :mod:`.late`) and has the requested length, that it is not an echo (see :mod:`.rtu`), and
that a lost connection is noticed immediately.
"""

from __future__ import annotations

import asyncio
import logging
import ssl
from collections import Counter, defaultdict
from collections.abc import AsyncGenerator, Callable, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import Final, cast

import anyio
from pymodbus import ModbusException
from pymodbus.client.base import ModbusBaseClient
from pymodbus.pdu import ModbusPdu, PDUexception
from pymodbus.pdu.data_message import (
    PDUmaskWriteRegister,
    PDUreadCoils,
    PDUreadDiscreteInputs,
    PDUreadHoldingRegisters,
    PDUreadInputRegisters,
    PDUwriteMultipleCoils,
    PDUwriteMultipleRegisters,
    PDUwriteSingleCoil,
    PDUwriteSingleRegister,
)

from kvagents.framework import Failed, Lost, TurnedAway
from kvagents.framework.driving.pending_writes import read_pauses
from kvagents.framework.toolbox.tcp import discard_late_data
from kvagents.modbus.bit_blocks import BitBlocks
from kvagents.modbus.clients import connect_client, make_client
from kvagents.modbus.config import Line
from kvagents.modbus.framers import TcpReplyFramer
from kvagents.modbus.late import Late, shape
from kvagents.modbus.pending_words import PendingWords
from kvagents.modbus.registers import ALL_BITS, TABLE_OF_FUNCTION, Table
from kvagents.modbus.rtu import COPIED_FUNCTIONS, ReplyFramer

logging.getLogger("pymodbus.logging").setLevel(logging.CRITICAL + 1)  # our error records cover the same failures

QUIET_S: Final = 0.05
"""After a time-out nothing is sent until a line has been silent for this long."""
MAX_PIECES: Final = 20
"""The maximum number of quiet periods to wait while stray data keeps arriving."""
DEAF_S: Final = 20.0
"""Some devices ignore a new connection for several seconds, so reconnecting sooner would never get an answer."""
BUSY: Final = 6
BUSY_PAUSES_S: Final = (0.1, 0.4)
"""The pauses before a request is repeated to a unit that is busy."""
ADDRESSES: Final = 0x10000
_READS: Final[Mapping[Table, Callable[..., ModbusPdu]]] = {
    Table.COIL: PDUreadCoils,
    Table.DISCRETE: PDUreadDiscreteInputs,
    Table.HOLDING: PDUreadHoldingRegisters,
    Table.INPUT: PDUreadInputRegisters,
}
NEVER: Final = 1 << 30
"""A timeout count so high that the library never closes a connection by itself."""

Connect = Callable[[Callable[[], None], Callable[[], None]], ModbusBaseClient]
"""Creates a client from two callbacks: one for incoming bytes, and one for a lost connection."""

EXCEPTIONS: Final = {
    1: ("illegal_function", "does not support this function"),
    2: ("illegal_address", "has no such address"),
    3: ("illegal_value", "does not accept this value"),
    4: ("device_failure", "reports an internal failure"),
    5: ("acknowledged", "needs more time"),
    6: ("busy", "is busy"),
    8: ("parity_error", "reports a memory parity error"),
    10: ("gateway", "is unreachable: the gateway has no path to it"),
    11: ("gateway", "does not answer the gateway"),
}
"""The error code and message for each Modbus exception."""


class Refused(Failed):
    """The unit answered with an exception."""

    def __init__(self, what: str, exception: int) -> None:
        code, text = EXCEPTIONS.get(exception, ("refused", f"returns exception {exception}"))
        super().__init__(code, f"{what}: the device {text}")
        self.exception = exception

    @property
    def is_about_address(self) -> bool:
        """True if a single register in the request may be the cause."""
        return self.exception in (1, 2, 3, 4)

    @property
    def is_from_gateway(self) -> bool:
        """True if the unit itself did not answer."""
        return self.exception in (10, 11)

    @property
    def is_transient(self) -> bool:
        """True if the unit is busy or out of reach, which says nothing about the request."""
        return self.exception in (5, BUSY) or self.is_from_gateway

    @property
    def is_unknown_function(self) -> bool:
        """True if another function code may work."""
        return self.exception == 1


class NoAnswer(Failed):
    """No valid reply arrived in time."""

    def __init__(self, what: str) -> None:
        super().__init__("no_answer", f"{what}: no answer")


class Master:
    """A master that sends one request at a time. Raises :class:`Refused`, :class:`NoAnswer` and :class:`Lost`."""

    def __init__(self, line: Line, connect: Connect) -> None:
        self._line: Final = line
        self._connect: Final = connect
        self._client: ModbusBaseClient | None = None
        self._framer: ReplyFramer | None = None
        self._knows_adapter = False
        """True once a request on this connection has shown whether the adapter echoes."""
        self._lock: Final = anyio.Lock()
        self._late: Final = Late(line.timeout_s) if line.framing == "rtu" else None
        self._blocks: Final = defaultdict[tuple[int, Table], BitBlocks](BitBlocks)
        self._unsupported: Final[set[tuple[int, int]]] = set()
        """The unit and function code of each request type known to be unsupported."""
        self._ignored: Final[set[tuple[int, int]]] = set()
        """The same for write functions whose last request got no answer. Some devices ignore what they lack."""
        self._pending: Final = defaultdict[int, PendingWords](PendingWords)
        self._missed: Final = Counter[int]()
        self._returns: Final = Counter[int]()
        self._connections = 0
        self._asked_at = self._heard_at = self._connected_at = 0.0
        self._is_lost = False
        self._asking = anyio.CancelScope()
        self.arrivals = 0
        """How often bytes have arrived, valid or not."""

    # -- the connection ----------------------------------------------------------------------------------------

    @property
    def may_be_waking(self) -> bool:
        """True while a new connection has brought no reply, and the device may still be getting ready."""
        ready_at = self._connected_at + self._line.connect_delay_s
        return self._heard_at <= self._connected_at and anyio.current_time() < ready_at + DEAF_S

    @property
    def is_unanswered(self) -> bool:
        """True if the device has taken this network connection, and has sent nothing on it."""
        return self._line.serial is None and self._heard_at <= self._connected_at

    @property
    def heard_only_adapter(self) -> bool:
        """True if all that the last request has brought was its own echo, or zeros from the line's turning round."""
        return self._framer is not None and self._framer.is_silent

    def returns(self, unit: int) -> int:
        """Count the signs that a unit may have restarted: new connections, and replies after a silence."""
        return self._connections + self._returns[unit]

    async def renew(self) -> None:
        """Close the connection, if there is one, and open it. Raises :class:`Lost`."""
        async with self._lock:
            await self._renew()

    async def withdraw(self) -> None:
        """Keep TCP from delivering an unanswered request later, by renewing the connection. Raises :class:`Lost`."""
        async with self._lock:
            if self._client is not None and not self._is_lost and self._line.serial is None:
                await self._renew()

    async def open(self) -> None:
        """Open the connection, unless it is open. Raises :class:`Lost`."""
        async with self._lock:
            if self._is_lost or self._client is None:
                await self._renew()

    async def _renew(self) -> None:
        self.close()
        client = self._client = self._connect(self._hear, self._lose)
        client.set_max_no_responses(NEVER)
        if self._line.framing == "rtu":
            self._framer = client.ctx.framer = ReplyFramer()
            self._knows_adapter = False
        else:
            client.ctx.framer = TcpReplyFramer(is_request=False, get_mcb=None)
        self._is_lost = False
        try:
            await connect_client(client, self._line)
        except BaseException:
            self.close()
            raise
        discard_late_data(client.ctx.transport.get_extra_info("socket"))
        self._connected_at = anyio.current_time()
        self._connections += 1

    def close(self) -> None:
        """Close the connection."""
        client, self._client = self._client, None
        if client is not None:
            client.close()

    def _hear(self) -> None:
        self.arrivals += 1
        self._heard_at = asyncio.get_running_loop().time()  # anyio cannot detect its backend in a loop callback

    def _lose(self) -> None:
        """Mark the connection as lost and end any wait for a reply."""
        self._is_lost = True
        self._asking.cancel()

    # -- requests ----------------------------------------------------------------------------------------------

    async def read(self, unit: int, table: Table, address: int, count: int) -> list[int]:
        """The registers or bits from `address` on."""
        async with self._lock:
            return await self._read(unit, table, address, count)

    async def write(self, unit: int, table: Table, address: int, values: Sequence[int]) -> None:
        """Set registers or bits."""
        async with self._lock:
            await self._ask_either(_writes(unit, table, address, values))
            self._note_write(unit, table, address, values)

    async def write_multiple(self, unit: int, table: Table, address: int, values: Sequence[int]) -> None:
        """Set registers or bits by function 16 or 15, even a single one."""
        async with self._lock:
            await self._ask(_writes(unit, table, address, values)[-1])
            self._note_write(unit, table, address, values)

    async def set_bits(self, unit: int, address: int, keep: int, set: int, *, needs_multiple: bool = False) -> None:
        """Change bits of a holding register. Those in `keep` are preserved, and the others are taken from `set`.

        If the unit lacks or ignores that function, or `needs_multiple`, this falls back to read-modify-write, during
        which the unit or another master may change other bits.
        """
        await self._change_bits(unit, address, keep, set, needs_multiple=needs_multiple, is_pulse=False)

    async def pulse_bits(self, unit: int, address: int, keep: int, set: int, *, needs_multiple: bool = False) -> None:
        """Like :meth:`set_bits`, for bits that start an action. Later writes do not carry them over."""
        await self._change_bits(unit, address, keep, set, needs_multiple=needs_multiple, is_pulse=True)

    async def _change_bits(
        self, unit: int, address: int, keep: int, set: int, *, needs_multiple: bool, is_pulse: bool
    ) -> None:
        mask = ~keep & ALL_BITS
        request = PDUmaskWriteRegister(is_request=True, dev_id=unit, address=address, and_mask=keep, or_mask=set & mask)
        began = anyio.current_time()
        for pause_s in read_pauses():
            async with self._lock:
                is_written = not needs_multiple and await self._try_mask_write(request)
                if is_written or await self._try_write_back(request, began, needs_multiple=needs_multiple):
                    self._pending[unit].note_write(address, mask, set, anyio.current_time(), is_pulse=is_pulse)
                    return
            await anyio.sleep(pause_s)

    async def read_as_written(self, unit: int, address: int, count: int) -> list[int]:
        """Read holding registers, including the writes that the unit is still to show."""
        pending = self._pending[unit]
        pauses = read_pauses()
        began = anyio.current_time()
        while True:
            words = await self.read(unit, Table.HOLDING, address, count)
            waited_s = anyio.current_time() - began
            completed = [pending.completed(at, word, ALL_BITS, waited_s) for at, word in enumerate(words, address)]
            if None not in completed:
                return cast("list[int]", completed)
            await anyio.sleep(next(pauses))

    async def ask(self, request: ModbusPdu) -> ModbusPdu:
        """Send any other request and return its reply."""
        async with self._lock:
            return await self._ask(request)

    # -- called with the lock held -----------------------------------------------------------------------------

    def _note_write(self, unit: int, table: Table, address: int, values: Sequence[int]) -> None:
        if table is Table.HOLDING:
            for place, word in enumerate(values, address):
                self._pending[unit].note_write(place, ALL_BITS, word, anyio.current_time())

    async def _try_mask_write(self, request: PDUmaskWriteRegister) -> bool:
        """Send a mask write. Return False if the unit lacks that function."""
        known = request.dev_id, request.function_code
        if known in self._unsupported or known in self._ignored:
            return False
        try:
            await self._ask(request)
        except NoAnswer:
            self._ignored.add(known)
            raise
        except Refused as error:
            if not error.is_unknown_function:
                raise
            self._unsupported.add(known)
            return False
        return True

    async def _try_write_back(self, request: PDUmaskWriteRegister, began: float, *, needs_multiple: bool) -> bool:
        """Imitate a mask write by a read and a write. Return False if an earlier write has to show first."""
        unit = request.dev_id
        try:
            (reading,) = await self._read(unit, Table.HOLDING, request.address, 1)
        except NoAnswer:
            self._ignored.discard((unit, request.function_code))  # its silence said nothing about the function
            raise
        word = self._pending[unit].completed(request.address, reading, request.and_mask, anyio.current_time() - began)
        if word is None:
            return False
        writes = _writes(unit, Table.HOLDING, request.address, [word & request.and_mask | request.or_mask])
        await self._ask_either(writes[-1:] if needs_multiple else writes)
        return True

    async def _read(self, unit: int, table: Table, address: int, count: int) -> list[int]:
        wanted = range(address, address + count)
        if not table.has_bits:
            await self._rule_out_late_replies(unit, table, wanted)
            return await self._read_once(unit, table, wanted)
        blocks = self._blocks[unit, table]
        first_choice = blocks.covering(wanted)
        try:
            return await self._read_bits(unit, table, wanted)
        except Refused as error:
            if error.is_transient or blocks.covering(wanted) == first_choice:
                raise
        return await self._read_bits(unit, table, wanted)

    async def _read_bits(self, unit: int, table: Table, wanted: range) -> list[int]:
        blocks = self._blocks[unit, table]
        requested = blocks.covering(wanted)
        await self._rule_out_late_replies(unit, table, requested)
        try:
            bits = await self._read_once(unit, table, requested)
        except NoAnswer:
            blocks.failed(requested, is_refused=False)
            raise
        except Refused as error:
            blocks.failed(requested, is_refused=error.is_about_address)
            raise
        blocks.answered(requested)
        return [bits[address - requested.start] for address in wanted]

    async def _rule_out_late_replies(self, unit: int, table: Table, addresses: range) -> None:
        """Make a request of another shape, if a late reply could be taken for the one for these addresses."""
        if self._late is None or self._late.may_ask(unit, table, addresses, anyio.current_time()):
            return
        count = self._late.probe(unit, table, anyio.current_time())
        start = min(addresses.start, ADDRESSES - count)
        probe = range(start, start + count)
        try:
            await self._read_once(unit, table, probe)
        except Refused:
            self._late.answered(unit, table, probe, anyio.current_time())  # a refusal is a reply too

    async def _read_once(self, unit: int, table: Table, addresses: range) -> list[int]:
        count = len(addresses)
        expected = shape(table, count)
        request = _READS[table](is_request=True, dev_id=unit, address=addresses.start, count=count)
        try:
            answer = await self._ask(request)
            found = [int(bit) for bit in answer.bits] if table.has_bits else list(answer.registers)
            if shape(table, len(found)) != expected:  # a late reply to an abandoned request
                await self._drain()
                raise NoAnswer(_name(request))
        except (NoAnswer, anyio.get_cancelled_exc_class()):
            if self._late is not None:
                self._late.lost(unit, table, addresses, anyio.current_time())
            raise
        if self._late is not None:
            self._late.answered(unit, table, addresses, anyio.current_time())
        if table is Table.HOLDING:
            self._pending[unit].note_reading(addresses.start, found, anyio.current_time())
        return found[:count]

    async def _ask_either(self, requests: Sequence[ModbusPdu]) -> None:
        """Send the first of these requests that the unit supports.

        After no answer the next call prefers another function. This one gives up, as the unit may have obeyed.
        """
        usable = [one for one in requests if (one.dev_id, one.function_code) not in self._unsupported] or requests[-1:]
        usable = sorted(usable, key=lambda one: (one.dev_id, one.function_code) in self._ignored)
        for request in usable:
            known = request.dev_id, request.function_code
            try:
                await self._ask(request)
                return
            except NoAnswer:
                self._ignored.difference_update((one.dev_id, one.function_code) for one in requests)
                if len(requests) > 1:
                    self._ignored.add(known)
                raise
            except Refused as error:
                self._ignored.difference_update((one.dev_id, one.function_code) for one in requests)
                if not error.is_unknown_function or request is usable[-1]:
                    raise
                self._unsupported.add(known)

    @property
    def is_lost(self) -> bool:
        """True if the connection has broken."""
        return self._is_lost

    async def _ask(self, request: ModbusPdu) -> ModbusPdu:
        """Send a request, and repeat it if the unit is busy. A busy unit has not acted, so a write is repeated too."""
        if self._framer is not None and not self._knows_adapter and request.function_code in COPIED_FUNCTIONS:
            table = TABLE_OF_FUNCTION.get(request.function_code, Table.HOLDING)
            with suppress(Refused, NoAnswer):  # only its echo matters
                await self._read(request.dev_id, table, request.address, 1)
        for pause_s in BUSY_PAUSES_S:
            try:
                return await self._ask_once(request)
            except Refused as error:
                if error.exception != BUSY:
                    raise
            await anyio.sleep(pause_s)
        return await self._ask_once(request)

    async def _ask_once(self, request: ModbusPdu) -> ModbusPdu:
        answer: ModbusPdu | None = None
        if self._line.connect_delay_s:
            await anyio.sleep_until(self._connected_at + self._line.connect_delay_s)
        if self._line.silence_s:
            await anyio.sleep_until(self._heard_at + self._line.silence_s)
        self._asked_at = anyio.current_time()
        if not self._is_lost and self._client is not None:
            with anyio.CancelScope() as self._asking:
                with suppress(ModbusException):  # no answer in time
                    answer = await self._client.execute(False, request)
        if self._is_lost or self._client is None:
            failure = TurnedAway if self.is_unanswered else Lost
            raise failure("connection", f"{self._line}: the connection is lost")
        if request.function_code not in COPIED_FUNCTIONS:
            self._knows_adapter = True
        if answer is None or answer.function_code & 0x7F != request.function_code:
            self._missed[request.dev_id] += 1
            await self._drain()
            raise NoAnswer(_name(request))
        refusal = Refused(_name(request), answer.exception_code) if isinstance(answer, PDUexception) else None
        if refusal is not None and refusal.is_from_gateway:
            self._missed[request.dev_id] += 1
        elif self._missed.pop(request.dev_id, 0) > 1:
            self._returns[request.dev_id] += 1
        if refusal is not None:
            raise refusal
        return answer

    async def _drain(self) -> None:
        """Wait for stray data to pass; the library discards whatever arrives between requests.

        If the last reply belonged to an earlier request, the right one is still on its way. Without this wait,
        every reply would be one request behind.
        """
        if self._late is not None:
            await anyio.sleep_until(self._asked_at + self._line.timeout_s)
            for _ in range(MAX_PIECES):
                await anyio.sleep_until(self._heard_at + QUIET_S)


def _writes(unit: int, table: Table, address: int, values: Sequence[int]) -> list[ModbusPdu]:
    """Return the requests that would each write these values. The one for several values comes last."""
    if table is Table.COIL:
        bits = [bool(value) for value in values]
        single: ModbusPdu = PDUwriteSingleCoil(is_request=True, dev_id=unit, address=address, bits=bits)
        multiple: ModbusPdu = PDUwriteMultipleCoils(is_request=True, dev_id=unit, address=address, bits=bits)
    else:
        single = PDUwriteSingleRegister(is_request=True, dev_id=unit, address=address, registers=values)
        multiple = PDUwriteMultipleRegisters(is_request=True, dev_id=unit, address=address, registers=values)
    return [single, multiple] if len(values) == 1 else [multiple]


def _name(request: ModbusPdu) -> str:
    """Describe a request for messages."""
    table = TABLE_OF_FUNCTION.get(request.function_code)
    return f"unit {request.dev_id}" if table is None else f"{table.value} {request.address} of unit {request.dev_id}"


@asynccontextmanager
async def open_master(line: Line, tls: ssl.SSLContext | None = None) -> AsyncGenerator[Master]:
    """Connect. Raises :class:`Lost` when that is not possible."""
    master = Master(line, partial(make_client, line, tls))
    try:
        await master.renew()
        yield master
    finally:
        master.close()
