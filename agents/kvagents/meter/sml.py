"""Smart Message Language 1.04, as German meters send it through their optical interface. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final, NamedTuple

from kvagents.framework.toolbox.crc import crc_of
from kvagents.meter.telegram import Garbled, Obis, Telegram, obis_of

ESCAPE: Final = b"\x1b" * 4
START: Final = ESCAPE + b"\x01" * 4
END: Final = ESCAPE + b"\x1a"
GET_LIST_RESPONSE: Final = 0x0701
MAX_DEPTH: Final = 16
_TRAILER: Final = len(END) + 3
"""The end mark, the number of padding bytes, and the CRC."""
_OCTETS, _BOOLEAN, _SIGNED, _UNSIGNED, _LIST = 0, 4, 5, 6, 7
_PAST_PERIODS: Final = range(96, 101)
"""In the last group of a name, these mark the consumption of the last day, week and so on."""
_EXPORTING: Final = 1 << 11
"""The direction bit in the status word of the import register."""


class _Integer(NamedTuple):
    value: int
    size: int


def checksum(frame: bytes) -> bytes:
    """The CRC of a frame up to its last two bytes."""
    return (crc_of(frame, polynomial=0x8408, start=0xFFFF) ^ 0xFFFF).to_bytes(2, "little")


def split(data: bytes) -> tuple[bytes, bytes] | None:
    """The first frame and what follows it, or None if none has ended. A frame without its start is empty."""
    end = data.find(END)
    while end >= 0 and _is_escaped(data, end):
        end = data.find(END, end + 1)
    if end < 0 or len(data) < end + _TRAILER:
        return None
    start = data.rfind(START, 0, end)
    return data[start : end + _TRAILER] if start >= 0 else b"", data[end + _TRAILER :]


def _is_escaped(data: bytes, at: int) -> bool:
    return data.endswith(ESCAPE, 0, at)


def parse(frame: bytes) -> Telegram:
    """Check and read a frame. Raises :class:`Garbled`."""
    kermit = crc_of(frame[:-2], polynomial=0x8408).to_bytes(2, "big")  # some Holley meters use this one
    if frame[-2:] not in (checksum(frame[:-2]), kermit):
        raise Garbled("wrong CRC")
    data, at = frame[len(START) : -_TRAILER].replace(ESCAPE * 2, ESCAPE), 0
    registers: dict[Obis, float] = {}
    while at < len(data):
        message, at = _element(data, at, 0)
        match message:
            case [_, _, _, [_Integer(tag, _), [_, server, _, _, list(entries), *_]], *_] if tag == GET_LIST_RESPONSE:
                registers.update(_registers(entries, is_dzg=isinstance(server, bytes) and b"DZG" in server))
    return Telegram("SML", registers)


def _registers(entries: list[Any], *, is_dzg: bool) -> Iterator[tuple[Obis, float]]:
    is_importing = False
    for entry in entries:
        match entry:
            case [bytes(name), status, _, _, scaler, _Integer(value, size), *_] if len(name) == 6 and name[0] == 1:
                if name[5] in _PAST_PERIODS:
                    continue
                obis = obis_of(name[2], name[3], name[4])
                if obis == (1, 8, 0) and isinstance(status, _Integer):
                    is_importing = not status.value & _EXPORTING
                if is_dzg and is_importing and obis == (16, 7, 0) and value < 0 and size == 2:
                    value += 1 << 16  # some DZG meters mark an unsigned number as signed
                exponent = scaler.value if isinstance(scaler, _Integer) else 0
                if abs(exponent) <= 12:
                    yield obis, value * 10.0**exponent


def _element(data: bytes, start: int, depth: int) -> tuple[Any, int]:
    """Decode the element at `start`, and return it with the position after it."""
    at, length, has_more = start, 0, True
    while has_more:
        if at >= len(data) or at - start > 3 or depth > MAX_DEPTH:
            raise Garbled("malformed SML")
        length, has_more, at = length << 4 | data[at] & 0x0F, bool(data[at] & 0x80), at + 1
    kind = data[start] >> 4 & 7
    if kind == _LIST:
        items = []
        for _ in range(length):
            item, at = _element(data, at, depth + 1)
            items.append(item)
        return items, at
    if data[start] == 0:  # the end of a message, or padding
        return None, at
    end = start + length
    if not at <= end <= len(data) or kind not in (_OCTETS, _BOOLEAN, _SIGNED, _UNSIGNED):
        raise Garbled("malformed SML")
    if kind in (_SIGNED, _UNSIGNED) and 0 < end - at <= 8:
        return _Integer(int.from_bytes(data[at:end], signed=kind == _SIGNED), end - at), end
    return data[at:end], end
