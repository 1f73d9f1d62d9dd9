"""Log frames: how a commit is encoded and read back.

A frame is a fixed header, a head in MessagePack (keys, sizes of records, everything small), and the records back
to back, so that the place of each record among them follows from the head. Its checksum covers all of it and its
offset, so copied, moved or half-written data is never a valid frame. `seq` counts the commits of a store; `epoch`
names the store file that the frame continues.

A disk is written in pages, and each commit writes whole ones. A frame therefore starts on the next page boundary if
that saves a page. In a dense frame, the head and records are compressed if that saves pages, as it can with many small
records, whose keys, paths and names repeat.
"""

from __future__ import annotations

import struct
import zlib
from collections.abc import Iterator, Sequence
from hashlib import blake2b
from itertools import accumulate, repeat
from operator import lshift, or_
from typing import Final, cast

import msgspec

from kvnode.core.history import Past
from kvnode.core.ticks import Incarnation, Ticks

from .base import Batch
from .files import PAGE_BYTES

MAGIC: Final = b"kvl\xf5"
PACKED: Final = b"kvl\xf6"
"""The magic numbers of an uncompressed and a compressed frame."""
EPOCH_BYTES: Final = 8
_HEADERS: Final = {MAGIC: struct.Struct("<4s8sQII8s"), PACKED: struct.Struct("<4s8sQIII8s")}
"""Magic, epoch, seq, head size, records size, compressed size (compressed frames only), checksum."""
HEADER_BYTES: Final = _HEADERS[MAGIC].size
_PLAIN_SIZES: Final = 2
"""The number of size fields in the header of an uncompressed frame."""
_MOST_PACKED: Final = 1 << 18
"""The largest frame to compress. Larger ones are rare, and reading one record decompresses its whole frame."""
_SMALL: Final = 512
"""The largest mean row size to compress. In small rows, repeated keys, paths and names are much of the data."""
_FASTEST: Final = 1
"""The zlib compression level."""
REMOVED: Final = -1
"""The size or place that marks a removed row."""
_SIZE_BITS: Final = 32
_seed: Final = blake2b(digest_size=8, person=b"kvnode.log")


class Head(msgspec.Struct, array_like=True, frozen=True):
    """A frame's metadata: the keys and sizes of its rows, and the rest of the batch except their records."""

    keys: list[bytes]
    sizes: list[int]
    known: dict[Incarnation, tuple[int, ...] | None]
    meta: dict[str, bytes]
    quarantine: dict[int, bytes | None]
    past: list[Past]


_encode: Final = msgspec.msgpack.Encoder().encode
_decode: Final = msgspec.msgpack.Decoder(Head).decode


class Frame(msgspec.Struct, frozen=True, gc=False):
    """A frame at the offsets from `start` up to, but not including, `end`.

    `size` is its uncompressed size, of which the records take `record_bytes`.
    """

    epoch: bytes
    seq: int
    start: int
    end: int
    head: Head
    size: int
    record_bytes: int

    def places(self, base: int) -> Iterator[int]:
        """Yield the place of each key's record (see :func:`place_of`), or REMOVED. The first record is at `base`."""
        sizes = self.head.sizes
        if REMOVED in sizes:
            return self._places_with_gaps(base)
        starts = accumulate(sizes, initial=base)
        return map(or_, map(lshift, starts, repeat(_SIZE_BITS)), sizes)  # place_of, without a call for each row

    def _places_with_gaps(self, base: int) -> Iterator[int]:
        at = base
        for size in self.head.sizes:
            if size == REMOVED:
                yield REMOVED
            else:
                yield place_of(at, size)
                at += size

    def known(self) -> dict[Incarnation, Ticks | None]:
        """Return the known ticks that the frame sets, with None for those it removes."""
        return {inc: None if bounds is None else Ticks(bounds) for inc, bounds in self.head.known.items()}


def place_of(at: int, size: int) -> int:
    """Pack a record's position and size into one integer, which halves a large index compared with pairs."""
    return at << _SIZE_BITS | size


def span_of(place: int) -> tuple[int, int]:
    """Unpack a place into the record's start and end."""
    at = place >> _SIZE_BITS
    return at, at + (place & 0xFFFF_FFFF)


def encode(epoch: bytes, seq: int, end: int, batch: Batch, *, dense: bool = False) -> tuple[Frame, bytes]:
    """Encode a batch for writing at or shortly after `end`, and return the frame and its bytes.

    With `dense`, a batch of many small records is compressed.
    """
    records = list(batch.rows.values())
    head = Head(
        list(batch.rows),
        _sizes(records),
        {inc: None if ticks is None else ticks.bounds for inc, ticks in batch.known.items()},
        dict(batch.meta),
        dict(batch.quarantine),
        list(batch.past),
    )
    encoded = _encode(head)
    body = b"".join([encoded, *filter(None, records)])
    plain = HEADER_BYTES + len(body)
    sizes: tuple[int, ...] = (len(encoded), len(body) - len(encoded))
    magic = MAGIC
    if dense and PAGE_BYTES < plain <= min(_MOST_PACKED, _SMALL * len(records)):
        packed = zlib.compress(body, _FASTEST)
        if _pages(0, _HEADERS[PACKED].size + len(packed)) < _pages(0, plain):
            magic, body, sizes = PACKED, packed, (*sizes, len(packed))
    header = _HEADERS[magic]
    start = _start(end, header.size + len(body))
    data = header.pack(magic, epoch, seq, *sizes, _sum(epoch, seq, start, sizes, body)) + body
    return Frame(epoch, seq, start, start + len(data), head, plain, sizes[1]), data


def _start(end: int, size: int) -> int:
    """Choose the offset at or after `end` where a frame of this size touches the fewest pages."""
    page = -(-end // PAGE_BYTES) * PAGE_BYTES
    return page if _pages(page, size) < _pages(end, size) else end


def _pages(at: int, size: int) -> int:
    return (at + size - 1) // PAGE_BYTES - at // PAGE_BYTES + 1


def _sizes(records: list[bytes | None]) -> list[int]:
    if None in records:
        return [REMOVED if record is None else len(record) for record in records]
    return list(map(len, cast("list[bytes]", records)))


def read(data: bytes, at: int, *, base: int = 0) -> Frame | None:
    """Return the sound frame at this position in `data`, or None. `data` starts at file offset `base`."""
    opened = _open(data, at, base)
    if opened is None:
        return None
    epoch, seq, body, end, sizes = opened
    head_bytes, record_bytes = sizes[:2]
    try:
        head = _decode(_plain(body, sizes, head_bytes))
    except (ValueError, zlib.error):  # the checksum is valid, so the writer had a bug
        return None
    return Frame(epoch, seq, base + at, base + end, head, HEADER_BYTES + head_bytes + record_bytes, record_bytes)


def records_in(data: bytes, *, base: int) -> memoryview | None:
    """Return the concatenated records of the first frame in `data`, or None if it is unsound. See :func:`read`."""
    opened = _open(data, 0, base)
    if opened is None:
        return None
    _, _, body, _, sizes = opened
    head_bytes, record_bytes = sizes[:2]
    try:
        records = _plain(body, sizes, head_bytes + record_bytes)[head_bytes:]
    except zlib.error:  # as above
        return None
    return records if len(records) == record_bytes else None


def _open(data: bytes, at: int, base: int) -> tuple[bytes, int, memoryview, int, tuple[int, ...]] | None:
    """Return a sound frame's epoch, number, raw head and records, end offset, and the sizes in its header."""
    header = _HEADERS.get(data[at : at + len(MAGIC)])
    if header is None or at + header.size > len(data):
        return None
    fields = header.unpack_from(data, at)
    epoch, seq, sizes = fields[1], fields[2], fields[3:-1]
    begin = at + header.size
    end = begin + (sizes[0] + sizes[1] if len(sizes) == _PLAIN_SIZES else sizes[-1])
    if end > len(data):
        return None
    body = memoryview(data)[begin:end]
    if _sum(epoch, seq, base + at, sizes, body) != fields[-1]:
        return None
    return epoch, seq, body, end, sizes


def _plain(body: memoryview, sizes: tuple[int, ...], wanted: int) -> memoryview:
    """Return a prefix of the head and records, decompressing no more than needed. Raises zlib.error."""
    if len(sizes) == _PLAIN_SIZES:
        return body[:wanted]
    return memoryview(zlib.decompressobj().decompress(body, max(wanted, 1)))[:wanted]


def scan(data: bytes, epoch: bytes) -> Iterator[Frame]:
    """Find all sound frames of this epoch in file order, including those after a damaged one."""
    ahead = len(MAGIC)
    at = data.find(epoch, ahead) - ahead
    while at >= 0:
        frame = read(data, at)
        at = data.find(epoch, ahead + (at + 1 if frame is None else frame.end)) - ahead
        if frame is not None:
            yield frame


def _sum(epoch: bytes, seq: int, start: int, sizes: Sequence[int], body: bytes | memoryview) -> bytes:
    state = _seed.copy()
    begin = b"%b%d:%d:%d:%d:" if len(sizes) == _PLAIN_SIZES else b"%b%d:%d:%d:%d:%d:"
    state.update(begin % (epoch, seq, start, *sizes))
    state.update(body)
    return state.digest()
