"""A serial port that never blocks, with errors that say what to do."""

from __future__ import annotations

import array
import codecs
import errno
import fcntl
import hashlib
import os
import select
import termios
from contextlib import suppress
from typing import Any, Final

import anyio

from kvnode.data.system.extras import install_command

from .address import LineSettings
from .connection import TransportError

READ_BYTES: Final = 4096
MIN_KEY_CHARACTERS: Final = 32
MAX_KEY_FILE_BYTES: Final = 4096
_TIOCGRS485: Final = 0x542E
_TIOCSRS485: Final = 0x542F
_RS485_ENABLED: Final = 1
_RS485_RTS_ON_SEND: Final = 2
_IN_USE: Final = "the port is in use; stop the program that has it open (fuser -v shows it)"
_OPEN_ERRORS: Final[dict[int | None, str]] = {
    errno.ENOENT: "no such port; plug the adapter in, or look for its name in /dev/serial/by-id",
    errno.EACCES: "no permission to open the port; add this user to its group, usually dialout, and log in again",
    errno.EPERM: "no permission to open the port; allow the device in the service or container",
    errno.EBUSY: _IN_USE,
    errno.EAGAIN: _IN_USE,
    None: "not a serial port; look for the port's name in /dev/serial/by-id",
}


class PortError(TransportError):
    """The port cannot be used. The text is "what is wrong; what to do"."""


class SerialPort:
    """An open, locked port with 8 data bits, no parity and one stop bit. Methods raise PortError."""

    def __init__(self, path: str, settings: LineSettings) -> None:
        self._serial: Final = _open(path, settings)
        self._fd: Final[int] = self._serial.fileno()
        self._unwritten = b""
        self._poll: Final = select.poll()
        self._poll.register(self._fd, select.POLLIN)
        with suppress(ValueError, NotImplementedError):  # FTDI adapters otherwise hold input back for 16 ms
            self._serial.set_low_latency_mode(True)
        if settings.half_duplex:
            _enable_rs485(self._fd)

    async def readable(self) -> None:
        """Wait for input, or for the port to disappear."""
        await anyio.wait_readable(self._fd)

    def read(self) -> bytes:
        """Return the bytes that have arrived, if any."""
        if not self._poll.poll(0):
            return b""
        try:
            data = os.read(self._fd, READ_BYTES)
        except BlockingIOError:
            return b""
        except OSError:
            data = b""
        if not data:
            raise PortError("the port has gone; check the adapter, and that no other program reads from it")
        return data

    def write(self, data: bytes = b"") -> bool:
        """Write as much as the kernel takes and keep the rest for the next call. Return whether nothing is left."""
        self._unwritten += data
        try:
            if self._unwritten:
                self._unwritten = self._unwritten[os.write(self._fd, self._unwritten) :]
        except BlockingIOError:
            pass
        except OSError as error:
            raise PortError("the port has gone; check the adapter") from error
        return not self._unwritten

    def close(self) -> None:
        """Release the port."""
        if self._serial.rtscts:  # without CTS, closing would wait 30 s for the output to drain
            with suppress(OSError, termios.error):
                self._serial.reset_output_buffer()
        self._serial.close()


def _open(path: str, settings: LineSettings) -> Any:
    try:
        import serial
    except ImportError:
        raise PortError(f"pyserial is not installed; run {install_command('serial')}") from None
    try:
        return serial.Serial(path, settings.baud, rtscts=settings.rtscts, timeout=0, exclusive=True)
    except OSError as error:
        other = f"cannot open the port: {os.strerror(error.errno or 0).lower()}; check its name and the adapter"
        raise PortError(_OPEN_ERRORS.get(error.errno, other)) from error
    except (ValueError, termios.error) as error:
        raise PortError(f"the port does not support {settings.baud} baud; choose a standard rate") from error


def _enable_rs485(fd: int) -> None:
    """Let the kernel drive the direction pin. USB adapters refuse this and switch by themselves."""
    config = array.array("I", [0] * 8)
    with suppress(OSError):
        fcntl.ioctl(fd, _TIOCGRS485, config)
        if not config[0] & _RS485_ENABLED:  # a polarity from the device tree is kept
            config[0] = (config[0] or _RS485_RTS_ON_SEND) | _RS485_ENABLED
            fcntl.ioctl(fd, _TIOCSRS485, config)


def read_key(path: str) -> bytes:
    """Return the key in a file: the SHA-256 of its content, ignoring a byte order mark and white space."""
    advice = "create it with openssl rand -hex 32, and copy it to both ends"
    try:
        with open(os.path.expanduser(path), "rb") as file:
            content = file.read(MAX_KEY_FILE_BYTES + 1)
    except PermissionError as error:
        raise PortError(f"no permission to read the key file {path}; give it to the node's user") from error
    except OSError as error:
        raise PortError(f"cannot read the key file {path}: {error.strerror}; {advice}") from error
    if len(content) > MAX_KEY_FILE_BYTES:
        raise PortError(f"the key file {path} is longer than {MAX_KEY_FILE_BYTES} bytes; {advice}")
    if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        with suppress(UnicodeError):
            content = content.decode("utf-16").encode()
    content = b"".join(content.removeprefix(codecs.BOM_UTF8).split())
    if len(content) < MIN_KEY_CHARACTERS:
        raise PortError(f"the key in {path} is shorter than {MIN_KEY_CHARACTERS} characters; {advice}")
    return hashlib.sha256(content).digest()
