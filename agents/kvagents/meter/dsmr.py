"""The P1 port: DSMR and other lines of text after IEC 62056-21. Pure.

Older meters send seven bits with even parity and no CRC. They are read as eight bits, and the parity is checked here.
"""

from __future__ import annotations

import re
from typing import Final

from kvagents.meter.telegram import Garbled, Obis, Telegram, crc16

_SEVEN_BITS: Final = bytes(byte & 0x7F for byte in range(256))
_HEADER: Final = re.compile(rb"/[A-Za-z]{3}[^\r\n/]{0,96}\r?\n")
_END: Final = re.compile(rb"\n!([0-9A-Fa-f]{0,4})\r?\n")
_NUMBER: Final = r"([-+]?\d{1,12}(?:\.\d{1,12})?)"
_REGISTER: Final = re.compile(
    rf"^1-[01]:(\d{{1,3}})\.([78])\.(\d{{1,3}})(?:\*255)?\({_NUMBER}\*(\w+)\)\r?$", re.MULTILINE
)
_MEDIUM: Final = re.compile(r"^0-(\d):24\.1\.0\((\d{1,3})\)", re.MULTILINE)
_VOLUME: Final = re.compile(rf"^0-(\d):24\.2\.[13]\(\w*\)\({_NUMBER}\*m3\)", re.MULTILINE)
_OLD_VOLUME: Final = re.compile(rf"^0-(\d):24\.3\.0\(.{{0,80}}\(m3\)\r?\n\({_NUMBER}\)", re.MULTILINE)
_FACTORS: Final = {"kw": 1000, "kwh": 1000, "w": 1, "wh": 1, "v": 1, "a": 1, "hz": 1}
_MEDIA: Final = {3: "gas", 7: "water"}
_VERSION: Final = "1-3:0.2.8("
"""Only DSMR 4 and later have this line, and they must send a CRC."""


def checksum(frame: bytes) -> int:
    """The CRC of a frame from its slash to its exclamation mark."""
    return crc16(frame, polynomial=0xA001, start=0)


def split(data: bytes) -> tuple[bytes, bytes] | None:
    """The first frame and what follows it, or None if none has ended. A frame without its start is empty."""
    text = data.translate(_SEVEN_BITS)
    end = _END.search(text)
    if end is None:
        return None
    starts = [header.start() for header in _HEADER.finditer(text, 0, end.start() + 1)]
    return data[starts[-1] : end.end()] if starts else b"", data[end.end() :]


def parse(frame: bytes) -> Telegram:
    """Check and read a frame. Raises :class:`Garbled`."""
    text = frame.translate(_SEVEN_BITS).decode()
    body, _, crc = text.rstrip().rpartition("!")
    if crc:
        if int(crc, 16) not in (checksum(frame[: len(body) + 1]), checksum(f"{body}!".encode())):
            raise Garbled("wrong CRC")
    elif _VERSION in body:
        raise Garbled("no CRC")
    elif not frame.isascii() and any(byte.bit_count() % 2 for byte in frame):
        raise Garbled("wrong parity")
    registers: dict[Obis, float] = {}
    for quantity, measurement, tariff, number, unit in _REGISTER.findall(body):
        if unit.lower() in _FACTORS:
            registers[int(quantity), int(measurement), int(tariff)] = float(number) * _FACTORS[unit.lower()]
    media = {channel: _MEDIA.get(int(code)) for channel, code in _MEDIUM.findall(body)}
    others: dict[str, float] = {}
    for channel, number in (*_VOLUME.findall(body), *_OLD_VOLUME.findall(body)):
        if medium := media.get(channel, "gas"):
            others.setdefault(medium, float(number))
    return Telegram("DSMR", registers, others, has_crc=bool(crc))
