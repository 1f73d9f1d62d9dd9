"""MessagePack without extension types, small enough for a board."""

import struct
from io import BytesIO

MAX_DEPTH = 8

# The first code of each type. The codes after it are for wider numbers, or wider lengths.
_BYTES = 0xC4
_FLOAT = 0xCA
_UNSIGNED = 0xCC
_SIGNED = 0xD0
_TEXT = 0xD9
_LIST = 0xDC
_MAP = 0xDE

# A short value has its length added to one of these codes.
_SHORT_MAP = 0x80
_SHORT_LIST = 0x90
_SHORT_TEXT = 0xA0

# The struct format of the number or length that follows each code from C0 to DF. A dash means that none is supported.
_FORMATS = "----BHI---fdBHIQbhiq-----BHIHIHI"


def pack(value: object, depth: int = MAX_DEPTH) -> bytes:
    """Encode a value. Raises ValueError if MessagePack has no form for it."""
    if depth < 0:
        raise ValueError("nested too deeply")
    if value is None:
        return b"\xc0"
    if isinstance(value, bool):
        return b"\xc3" if value else b"\xc2"
    if isinstance(value, int):
        if -32 <= value < 128:
            return bytes((value & 255,))
        return _smallest(_UNSIGNED if value > 0 else _SIGNED, 4, value)
    if isinstance(value, float):
        if abs(value) < 3.4e38 and struct.unpack(">f", struct.pack(">f", value))[0] == value:
            return struct.pack(">Bf", _FLOAT, value)
        return struct.pack(">Bd", _FLOAT + 1, value)
    if isinstance(value, str):
        data = value.encode()
        header = bytes((_SHORT_TEXT + len(data),)) if len(data) < 32 else _smallest(_TEXT, 3, len(data))
        return header + data
    if isinstance(value, (bytes, bytearray)):
        return _smallest(_BYTES, 3, len(value)) + bytes(value)
    if not isinstance(value, (list, tuple, dict)):
        raise ValueError("cannot pack a " + type(value).__name__)
    short, long = (_SHORT_MAP, _MAP) if isinstance(value, dict) else (_SHORT_LIST, _LIST)
    parts = [bytes((short + len(value),)) if len(value) < 16 else _smallest(long, 2, len(value))]
    for item in value:
        parts.append(pack(item, depth - 1))
        if isinstance(value, dict):
            parts.append(pack(value[item], depth - 1))
    return b"".join(parts)


def _smallest(first: int, count: int, number: int) -> bytes:
    """Encode a number or length with the narrowest of the `count` codes that begin at `first`."""
    for code in range(first, first + count):
        form = _FORMATS[code - 0xC0]
        bits = 8 * struct.calcsize(">" + form)
        if -(1 << (bits - 1)) <= number < 1 << bits:
            return struct.pack(">B" + form, code, number)
    raise ValueError("integer too large")


def unpack(data: bytes) -> object:
    """Decode exactly one value. Raises ValueError for any other input."""
    stream = BytesIO(data)
    value = _read_value(stream, len(data), MAX_DEPTH)
    if stream.read(1):
        raise ValueError("extra bytes after the value")
    return value


def _read_value(stream: BytesIO, end: int, depth: int) -> object:
    if depth < 0:
        raise ValueError("nested too deeply")
    code = _read(stream, end, 1)[0]
    if code < 0x80 or code >= 0xE0:
        return code if code < 0x80 else code - 256
    if code in (0xC0, 0xC2, 0xC3):
        return None if code == 0xC0 else code == 0xC3
    code, number = _read_header(stream, end, code)
    if code < _FLOAT:
        return _read(stream, end, number)
    if code < _TEXT:
        return number
    if code < _LIST:
        return _read(stream, end, number).decode()
    number = min(number, end)  # more items cannot follow, and a board's `range` takes only 31 bits
    if code < _MAP:
        return [_read_value(stream, end, depth - 1) for _ in range(number)]
    pairs = {}
    for _ in range(number):
        key = _read_value(stream, end, depth - 1)
        if isinstance(key, (list, dict)):
            raise ValueError("a list or map cannot be a key")
        pairs[key] = _read_value(stream, end, depth - 1)
    return pairs


def _read_header(stream: BytesIO, end: int, code: int) -> tuple[int, int]:
    """Return a value's code, and its number or length. A short value gets the first code of its type."""
    if code < _SHORT_LIST:
        return _MAP, code - _SHORT_MAP
    if code < _SHORT_TEXT:
        return _LIST, code - _SHORT_LIST
    if code < 0xC0:
        return _TEXT, code - _SHORT_TEXT
    if _FORMATS[code - 0xC0] == "-":
        raise ValueError("unsupported type")
    form = ">" + _FORMATS[code - 0xC0]
    return code, struct.unpack(form, _read(stream, end, struct.calcsize(form)))[0]


def _read(stream: BytesIO, end: int, size: int) -> bytes:
    """Read `size` bytes. The check comes first, because MicroPython allocates them before it reads."""
    if stream.tell() + size > end:
        raise ValueError("truncated value")
    return stream.read(size)
