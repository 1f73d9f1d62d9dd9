"""Addresses in their text forms: ``HOST:PORT``, ``[IPv6]:PORT``, ``unix:PATH`` and, in tests, ``memory:NAME``.

A peer may also be ``serial:PORT?OPTIONS``.
"""

from __future__ import annotations

from dataclasses import dataclass
from ipaddress import ip_address
from typing import Final, Literal, NamedTuple

from kvnode.data.text.host_port import join_host

DEFAULT_PORT: Final = 27590
MIN_BAUD: Final = 1_200
MAX_BAUD: Final = 12_000_000
_SWITCH: Final = {"1": True, "true": True, "yes": True, "0": False, "false": False, "no": False}
_NAMED: Final[tuple[tuple[Literal["unix", "memory"], str], ...]] = (("unix", "unix:"), ("memory", "memory:"))


class AddressError(ValueError):
    """An invalid address; the message is one line and says what was expected."""


class LineSettings(NamedTuple):
    """The options of a serial address."""

    baud: int = 115_200
    key_file: str = ""
    half_duplex: bool = False
    rtscts: bool = False


_DEFAULT_LINE: Final = LineSettings()


@dataclass(frozen=True, slots=True)
class Address:
    """Where to dial or listen. `host` and `port` for ``tcp``; `path` for the other kinds; `line` for ``serial``."""

    kind: Literal["tcp", "unix", "memory", "serial"]
    host: str = ""
    port: int = 0
    path: str = ""
    line: LineSettings = _DEFAULT_LINE

    def __str__(self) -> str:
        if self.kind != "tcp":
            return f"{self.kind}:{self.path}"
        return join_host(self.host, self.port)

    @property
    def is_loopback(self) -> bool:
        """True if only this machine can reach it, judging by the text alone. No name but localhost counts."""
        if self.kind != "tcp" or self.host.lower() == "localhost":
            return True
        host = self.host.partition("%")[0]
        return _is_ip(host) and ip_address(host).is_loopback


def parse_address(text: str, default_port: int | None = None) -> Address:
    """Parse an address. The port is required unless there is a `default_port`. Raises AddressError."""
    if _is_list(text):
        raise AddressError(f"{text!r} is not one address; give each separately, as by repeating the option")
    for kind, prefix in _NAMED:
        if text.startswith(prefix):
            if not text[len(prefix) :]:
                raise AddressError(f"{text!r} names no {'file' if kind == 'unix' else 'endpoint'}")
            return Address(kind, path=text[len(prefix) :])
    host, port = _split(text)
    if not host or any(c.isspace() or c in "/[]" for c in host):
        raise AddressError(f"{text!r} is not an address; use HOST:PORT, [IPv6]:PORT or unix:PATH")
    if not port:
        if default_port is None:
            raise AddressError(f"{text!r} lacks a port; use HOST:PORT, for example {host}:{DEFAULT_PORT}")
        return Address("tcp", host, default_port)
    if not (port.isascii() and port.isdigit() and int(port) < 65536):
        raise AddressError(f"{port!r} in {text!r} is not a port; use a number from 0 to 65535")
    return Address("tcp", host, int(port))


def _is_list(text: str) -> bool:
    """Return True for addresses that are joined by commas. The name of a socket's file may contain a comma."""
    first, comma, rest = text.partition(",")
    return ":" in rest if first.startswith("unix:") else bool(comma)


def parse_peer(text: str) -> Address:
    """Parse the address of a peer, which may be a serial port. Raises AddressError."""
    if not text.startswith("serial:/"):  # serial:27590 is a host
        return parse_address(text)
    path, _, query = text.removeprefix("serial:").partition("?")
    line = _DEFAULT_LINE
    for option in filter(None, query.split("&")):
        line = _with_option(line, option)
    if line.half_duplex and line.rtscts:
        raise AddressError("half=1 and flow=rtscts cannot be combined, because RS-485 uses RTS for the direction")
    return Address("serial", path="/" + path.lstrip("/"), line=line)


def _with_option(line: LineSettings, option: str) -> LineSettings:
    name, _, value = option.partition("=")
    match name.lower(), value.lower():
        case "baud", rate:
            if not (rate.isdecimal() and len(rate) < 10 and MIN_BAUD <= int(rate) <= MAX_BAUD):
                raise AddressError(f"baud must be a number from {MIN_BAUD} to {MAX_BAUD}, not {value!r}")
            return line._replace(baud=int(rate))
        case "key", file:
            if "/" not in file:  # not repeated in the message: it may be the key itself
                raise AddressError("key must be the path of a file, such as key=/etc/kvnode/line.key or key=./line.key")
            return line._replace(key_file=value)
        case "half", switch if switch in _SWITCH:
            return line._replace(half_duplex=_SWITCH[switch])
        case "flow", "rtscts" | "none" as flow:
            return line._replace(rtscts=flow == "rtscts")
    raise AddressError(f"{option!r} is not a serial option; use baud=N, key=FILE, half=1 or flow=rtscts, joined by &")


def _split(text: str) -> tuple[str, str]:
    scheme, slashes, rest = text.partition("://")
    if slashes:
        raise AddressError(f"{text!r} is not an address; write it without {scheme}://, as in {rest.strip('/')}")
    if text.startswith("/"):
        raise AddressError(f"{text!r} is not an address; a socket is written unix:{text}")
    if text.startswith("["):
        host, bracket, rest = text[1:].partition("]")
        if not bracket or ":" not in host or (rest and not rest.startswith(":")):
            raise AddressError(f"{text!r} is not an address; an IPv6 address is written [IPv6]:PORT")
        return host, rest[1:]
    if text.count(":") > 1:
        host, _, port = text.rpartition(":")
        right = f"[{text}]:{DEFAULT_PORT}" if _is_ip(text) or not _is_ip(host) else f"[{host}]:{port}"
        raise AddressError(f"{text!r} is not an address; an IPv6 address is written in brackets: {right}")
    host, _, port = text.partition(":")
    return host, port


def _is_ip(text: str) -> bool:
    try:
        ip_address(text)
    except ValueError:
        return False
    return True
