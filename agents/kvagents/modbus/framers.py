"""Framers that accept the harmless deviations of real devices and masters from the standard.

The library's own drop the connection if a frame is padded. And they report a reply with an unusual field as an
exception of the device, even if it confirms a write that the device has carried out.
"""

from __future__ import annotations

import struct
from typing import Final

from pymodbus.framer.base import FramerBase, FramerSocket
from pymodbus.pdu import DefinePDU, ModbusPdu, PDUexception, unpack_bitstring
from pymodbus.pdu.diag_message import PDUreadDeviceInformation

_READS_BITS: Final = (1, 2)
_READS_REGISTERS: Final = (3, 4)
_WRITES_SEVERAL: Final = (15, 16, 23)
_EXCEPTION_BIT: Final = 0x80
_CONFIRMATION_SIZE: Final = 6
"""The unit, the function, an address, and a value or count."""


class MasterFramer(FramerBase):
    """Decodes only those fields of a reply that a master needs. Subclasses find the frames."""

    def handleFrame(self, data: bytes, exp_devid: int, exp_tid: int) -> tuple[int, ModbusPdu | None]:
        """Return the number of bytes used, and the first reply in them from this unit and for this transaction."""
        used = 0
        while used < len(data):
            size, unit, transaction, frame = self.intern_decode(data[used:])
            used += size
            if not frame:
                break
            is_expected = exp_devid in (0, unit) and transaction in (0, exp_tid)  # some devices always send 0
            if is_expected and (reply := _decode_reply(frame)) is not None:
                reply.transaction_id = transaction
                return used, reply
        return used, None


class TcpReplyFramer(MasterFramer, FramerSocket):
    """A master's framer for TCP and TLS."""


class TcpRequestFramer(FramerSocket):
    """A server's framer."""

    def intern_decode(self, data: bytes) -> tuple[int, int, int, bytes]:
        """Find a request and remove its padding. In a write of several values, surplus bytes remain an error."""
        used, unit, transaction, frame = super().intern_decode(data)
        kind = DefinePDU.lookupPduClass(frame)
        if kind is not None and kind.function_code not in _WRITES_SEVERAL:
            frame = frame[: kind.calculatePduSize(True, frame) or len(frame)]
        return used, unit, transaction, frame


def _decode_reply(frame: bytes) -> ModbusPdu | None:
    """Decode a frame that begins with its unit and function. Return None if it is cut short."""
    unit, function = frame[:2]
    reply = ModbusPdu(False, unit)
    reply.function_code = function
    try:
        if function & _EXCEPTION_BIT:
            return PDUexception(unit, function, frame[2])
        if function in _READS_BITS:
            reply.bits = unpack_bitstring(frame[3:])
        elif function in _READS_REGISTERS:
            reply.registers = struct.unpack_from(f">{frame[2] // 2}H", frame, 3)
        elif function == PDUreadDeviceInformation.function_code:
            reply = PDUreadDeviceInformation(False, unit)
            reply.from_bytes(frame)
        elif len(frame) < _CONFIRMATION_SIZE:
            return None
    except (IndexError, struct.error):
        return None
    return reply
