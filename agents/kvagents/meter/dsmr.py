"""The P1 port: DSMR and other lines of text after IEC 62056-21. Pure.

Older meters send seven bits with even parity and no CRC. They are read as eight bits, and the parity is checked here.
Parity cannot show a lost character, and many adapters strip it, so the widths of their fields are checked too.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime, timedelta
from typing import Final, NamedTuple

from kvagents.framework.toolbox.crc import crc_of
from kvagents.meter.telegram import Garbled, Obis, Telegram, obis_of

_SEVEN_BITS: Final = bytes(byte & 0x7F for byte in range(256))
_HEADER: Final = re.compile(rb"/[A-Za-z]{3}[^\r\n/]{0,96}\r?\n")
_END: Final = re.compile(rb"\n!([0-9A-Fa-f]{0,4})\r?\n")
_NUMBER: Final = r"([-+]?\d{1,12}(?:\.\d{1,12})?)"
_REGISTER: Final = re.compile(
    rf"^(?:1-[01]:)?(\d{{1,3}})\.([78])(?:\.(\d{{1,3}}))?(?:\*255)?\( *{_NUMBER}(?:[* ](\w+))?\)\r?$", re.MULTILINE
)
_MEDIUM: Final = re.compile(r"^0-(\d):24\.1\.0\((\d{1,3})\)", re.MULTILINE)
_UNPAIRED: Final = re.compile(r"^0-(\d):96\.1\.[01]\(\)", re.MULTILINE)
_VOLUME: Final = re.compile(rf"^0-(\d):24\.2\.[13]\((\w*)\)\({_NUMBER}\*[mM]3\)", re.MULTILINE)
_OLD_VOLUME: Final = re.compile(rf"^0-(\d):24\.3\.0\((\w*)\).{{0,80}}\(m3\)\r?\n\({_NUMBER}\)", re.MULTILINE)
_DSMR_ONLY: Final = re.compile(r"^0-0:96\.(?:1\.1|14\.0)\(", re.MULTILINE)
_FACTORS: Final = {"kw": 1000, "kwh": 1000, "w": 1, "wh": 1, "v": 1, "a": 1, "hz": 1}
_ZEROS: Final = str.maketrans("123456789", "0" * 9, "+-")
SILENT_FOR: Final = timedelta(hours=3)
"""Attached meters report at least hourly. One that is this far behind another has been replaced."""
_MEDIA: Final = {3: "gas", 7: "water"}
_VERSION: Final = "1-3:0.2.8("
"""Only DSMR 4 and later have this line, and they must send a CRC."""


class _Field(NamedTuple):
    number: str
    unit: str

    @property
    def shape(self) -> str:
        """The format, such as ``0000.00 kw``."""
        return f"{self.number.translate(_ZEROS)} {self.unit}"


class _Volume(NamedTuple):
    channel: str
    stamp: str
    number: str

    @property
    def time(self) -> datetime:
        """The meter's local time of the reading. Channels without one send a date that does not exist."""
        try:
            return datetime.strptime(self.stamp[:12], "%y%m%d%H%M%S").replace(tzinfo=UTC)
        except ValueError:
            return datetime.min.replace(tzinfo=UTC)


def checksum(frame: bytes) -> int:
    """The CRC of a frame from its slash to its exclamation mark."""
    return crc_of(frame, polynomial=0xA001)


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
    fields = _fields(body)
    volumes = [_Volume(*found) for found in (*_VOLUME.findall(body), *_OLD_VOLUME.findall(body))]
    if not crc:
        _check_widths(fields, volumes, is_dsmr=bool(_DSMR_ONLY.search(body)))
    registers = {obis: float(field.number) * _FACTORS[field.unit] for obis, field in fields.items()}
    layout = (
        *(f"{obis} {field.shape}" for obis, field in fields.items()),
        *(f"{volume.channel} {volume.number.translate(_ZEROS)}" for volume in volumes),
    )
    return Telegram("DSMR", registers, _attached(body, volumes), has_crc=bool(crc), layout=layout)


def _fields(body: str) -> dict[Obis, _Field]:
    fields = {}
    for quantity, measurement, tariff, number, unit in _REGISTER.findall(body):
        obis = obis_of(int(quantity), int(measurement), int(tariff or 0))
        field = _Field(number, unit.lower())
        if not unit and obis[:2] in ((1, 8), (2, 8)):  # as an early eHZ sends its totals
            field = _Field(number, "kwh")
        if field.unit in _FACTORS:
            fields[obis] = field
    return fields


def _check_widths(fields: Mapping[Obis, _Field], volumes: Sequence[_Volume], *, is_dsmr: bool) -> None:
    """Look for lost characters. DSMR gives all its totals one format with decimals, and both powers another."""
    fractions = [field.number for field in fields.values() if field.unit == "kw" or (is_dsmr and field.unit == "kwh")]
    if any("." not in number for number in (*fractions, *(volume.number for volume in volumes))):
        raise Garbled("a decimal point is missing")
    for measurement in (7, 8):
        shapes = {field.shape for obis, field in fields.items() if obis[:2] in ((1, measurement), (2, measurement))}
        if is_dsmr and len(shapes) > 1:
            raise Garbled("a field has the wrong width")


def _attached(body: str, volumes: Sequence[_Volume]) -> dict[str, float]:
    """The first meter of each medium that is in use. A replaced one stays listed, with its last reading."""
    media = {channel: _MEDIA.get(int(code)) for channel, code in _MEDIUM.findall(body)}
    unpaired = _UNPAIRED.findall(body)
    readings = {}
    for medium in _MEDIA.values():
        meters = [one for one in volumes if media.get(one.channel, "gas") == medium]
        meters = [one for one in meters if one.channel not in unpaired or float(one.number)]
        if meters:
            newest = max(one.time for one in meters)
            readings[medium] = next(float(one.number) for one in meters if newest - one.time < SILENT_FOR)
    return readings
