"""Create and connect ``pymodbus`` clients for TCP, TLS and serial lines."""

from __future__ import annotations

import errno
import os
import ssl
import sys
from collections.abc import Callable, Mapping
from typing import Any, Final

from pymodbus import FramerType
from pymodbus.client import AsyncModbusSerialClient, AsyncModbusTcpClient, AsyncModbusTlsClient
from pymodbus.client.base import ModbusBaseClient

from kvagents.framework import Failed, Lost, TurnedAway
from kvagents.framework.toolbox.tcp import resolve_host
from kvagents.framework.toolbox.tls import client_context
from kvagents.modbus.config import Line

if sys.platform == "win32":
    _SettingsError = ValueError
else:
    from termios import error as _SettingsError

_IN_USE: Final = "the port is in use, by another program (fuser -v shows it) or by an entry with other settings"
_PORT_ERRORS: Final[Mapping[int | None, str]] = {
    errno.EAGAIN: _IN_USE,
    errno.EBUSY: _IN_USE,
    errno.EACCES: "no permission to open the port; add this user to its group, usually dialout, and log in again",
    None: "not a serial port; look for the port's name in /dev/serial/by-id",
}


def make_client(
    line: Line, tls: ssl.SSLContext | None, hear: Callable[[], None], lose: Callable[[], None]
) -> ModbusBaseClient:
    """Create a client that calls `hear` when bytes arrive and `lose` when the connection is lost."""

    def pass_on(sending: bool, data: bytes) -> bytes:
        if not sending:
            hear()
        return data

    def note(is_connected: bool) -> None:
        if not is_connected:
            lose()

    common: dict[str, Any] = {
        "timeout": line.timeout_s,
        "retries": 0,
        "reconnect_delay": 0,
        "trace_packet": pass_on,
        "trace_connect": note,
    }
    if line.serial is not None:
        return AsyncModbusSerialClient(
            line.serial, baudrate=line.baud, parity=line.parity, stopbits=line.stop_bits, **common
        )
    if line.framing == "tls":
        context = tls or ssl.create_default_context()
        return AsyncModbusTlsClient(line.host or "", port=line.tcp_port, sslctx=context, **common)
    framer = FramerType.RTU if line.framing == "rtu" else FramerType.SOCKET
    return AsyncModbusTcpClient(line.host or "", port=line.tcp_port, framer=framer, **common)


def tls_context(files: Mapping[str, Any]) -> ssl.SSLContext:
    """Create a TLS context that trusts the CA in the file `ca`, or else the system's CAs.

    `certificate` is a file with the client certificate and key. Raises :class:`Failed`.
    """
    try:
        return client_context(files.get("ca"), files.get("certificate"), files.get("key"))
    except (OSError, TypeError) as error:
        raise Failed("tls", f"the certificates of the secrets file cannot be used: {_reason(error)}") from None


async def connect_client(client: ModbusBaseClient, line: Line) -> None:
    """Connect, or raise :class:`Lost`. The library hides the cause of a failure, so this wraps its connect call."""
    if line.serial is None and line.host:
        await resolve_host(line.host)
    reason, create = "the connection timed out", client.ctx.call_create
    failure = Lost

    async def create_and_note() -> Any:
        nonlocal reason, failure
        try:
            return await create()
        except (OSError, ValueError, _SettingsError) as error:
            reason = _reason(error) if line.serial is None else _port_reason(error, line)
            if isinstance(error, (ConnectionRefusedError, ConnectionResetError)):
                failure = TurnedAway
            raise OSError(reason) from error

    client.ctx.call_create = create_and_note
    if not await client.connect():
        raise failure("unreachable", f"{line}: {reason}")


def _port_reason(error: Exception, line: Line) -> str:
    """Explain why a serial port cannot be opened."""
    if isinstance(error, OSError):
        return _PORT_ERRORS.get(error.errno) or _reason(error)
    return f"the port does not support {line.baud} baud, 8{line.parity}{line.stop_bits}"


def _reason(error: Exception) -> str:
    """Extract a short reason from a verbose asyncio or pyserial error."""
    number = getattr(error, "errno", None)
    if isinstance(error, ssl.SSLCertVerificationError):
        return error.verify_message
    return os.strerror(number) if number is not None and number > 0 else str(error).partition("\n")[0]
