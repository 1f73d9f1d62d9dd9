"""A durable queue in a folder. Items survive crashes until they are confirmed.

It is meant for agents that forward values to a service with long outages, such as a database. Records are bytes. They
are stored in order, each with its length and a checksum, in segments of bounded size::

    00000000000000000000.queue    the records from number 0 on
    00000000000000031744.queue    those from 31 744 on
    confirmed                     how many were confirmed, as text

A record is on disk when :meth:`Spool.append` returns. After a crash, the most recently confirmed records may be
delivered again, so the consumer must be idempotent. If the queue would exceed its size limit, the oldest segment is
deleted and its records are counted in :attr:`Spool.dropped`.

The newest segments stay open, so that their records outlast a move of the folder. :attr:`Spool.files` shows when
:meth:`Spool.rescue` is due.

The methods block on disk I/O: call them from a worker thread, one at a time.
"""

from __future__ import annotations

import os
import struct
import weakref
import zlib
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Final

from kvnode.data.system.open_files import OpenFiles
from kvnode.data.system.private_files import replace_file, sync_directory

SEGMENT_BYTES: Final = 1 << 20
MAX_RECORD_BYTES: Final = 16 << 20
OPEN_SEGMENTS: Final = 8
_HEAD: Final = struct.Struct(">II")
_SUFFIX: Final = ".queue"
_CONFIRMED: Final = "confirmed"


class Spool:
    """The queue in `folder`, which holds at most about `max_bytes`."""

    def __init__(self, folder: Path | str, *, max_bytes: int, segment_bytes: int = SEGMENT_BYTES) -> None:
        self._folder: Final = Path(folder)
        self._max_bytes: Final = max_bytes
        self._segment_bytes: Final = segment_bytes
        self.dropped = 0
        """The number of records lost to the size limit or to disk damage, counted since the queue was opened."""
        self._folder.mkdir(parents=True, exist_ok=True, mode=0o700)
        self.files: Final = OpenFiles(folder)
        """The open segments."""
        self._segments: deque[_Segment] = deque()
        for path in sorted(self._folder.glob(f"*{_SUFFIX}")):
            self._adopt(path)
        self._first = max(self._read_confirmed(), self._segments[0].first if self._segments else 0)
        self._end = max(self._first, self._segments[-1].end if self._segments else 0)
        self._remove_confirmed()

    def __len__(self) -> int:
        """Return the number of pending records."""
        return sum(len(self._pending(segment)) for segment in self._segments)

    @property
    def size(self) -> int:
        """The total size of the files, in bytes."""
        return sum(segment.size for segment in self._segments)

    def append(self, records: Iterable[bytes]) -> None:
        """Add records; they are on disk when this returns. Raises OSError, or ValueError if empty or too large."""
        chunks = [_framed(record) for record in records]
        while chunks:
            segment = self._segments[-1] if self._segments else None
            if segment is None or not segment.is_open or self._is_full(segment) or segment.end != self._end:
                segment = self._begin_segment()
            room = self._segment_bytes - segment.size % self._segment_bytes
            count = size = 0
            while count < len(chunks) and size < room:
                size += len(chunks[count])
                count += 1
            segment.write(b"".join(chunks[:count]), count)
            self._end = segment.end
            del chunks[:count]
        self._drop_oldest()

    def first(self, most: int) -> list[bytes]:
        """Return the oldest unconfirmed records, up to the given limit."""
        found: list[bytes] = []
        for segment in self._segments:
            if len(found) >= most:
                break
            skip = max(self._first - segment.first, 0)
            for at, record in enumerate(_records(segment.path.read_bytes())):
                if at >= skip and len(found) < most:
                    found.append(record)
        return found

    def confirm(self, count: int) -> None:
        """Mark the oldest `count` records as delivered."""
        for segment in self._segments:
            if confirmed := self._pending(segment)[:count]:
                self._first, count = confirmed.stop, count - len(confirmed)
        if not self.files.lost():
            self._save_confirmed()

    def rescue(self) -> None:
        """Write the open segments under their names again. Older ones that have not come along count as dropped."""
        self._folder.mkdir(parents=True, exist_ok=True, mode=0o700)
        lost = self.files.lost()
        for segment in list(self._segments):
            if segment.path.name in lost:
                segment.rewrite()
                self.files.add(segment.path.name, segment.open())
            elif not segment.path.exists() or segment.path.stat().st_size < segment.size:
                self.dropped += len(self._pending(segment))
                self._remove(segment)
        self._save_confirmed()

    # -- files -------------------------------------------------------------------------------------------------

    def _pending(self, segment: _Segment) -> range:
        """The numbers of a segment's unconfirmed records. Damage leaves gaps between segments."""
        return range(max(segment.first, self._first), segment.end)

    def _is_full(self, segment: _Segment) -> bool:
        """While the folder is on its way, no segment can begin, so the last one grows."""
        return segment.size >= self._segment_bytes and not self.files.lost()

    def _add(self, segment: _Segment) -> None:
        self.files.add(segment.path.name, segment.open())
        self._segments.append(segment)
        if len(self._segments) > OPEN_SEGMENTS:
            self._close(self._segments[-OPEN_SEGMENTS - 1])

    def _close(self, segment: _Segment) -> None:
        self.files.discard(segment.path.name)
        segment.close()

    def _remove(self, segment: _Segment) -> None:
        self._segments.remove(segment)
        self._close(segment)
        segment.path.unlink(missing_ok=True)

    def _save_confirmed(self) -> None:
        replace_file(self._folder / _CONFIRMED, f"{self._first}\n".encode(), is_synced=False)
        self._remove_confirmed()

    def _adopt(self, path: Path) -> None:
        """Adopt a segment from an earlier run. A tail truncated by a crash was never reported as durable."""
        if not path.stem.isdecimal():
            return
        data = path.read_bytes()
        sizes = [_HEAD.size + len(record) for record in _records(data)]
        if self._segments and int(path.stem) > self._segments[-1].end:
            self.dropped += int(path.stem) - self._segments[-1].end
        if sum(sizes) < len(data):
            os.truncate(path, sum(sizes))
        self._add(_Segment(path, int(path.stem), len(sizes), sum(sizes)))

    def _begin_segment(self) -> _Segment:
        segment = _Segment(self._folder / f"{self._end:020}{_SUFFIX}", self._end, 0, 0)
        segment.path.touch(mode=0o600)
        sync_directory(str(self._folder))
        self._add(segment)
        return segment

    def _drop_oldest(self) -> None:
        while len(self._segments) > 1 and self.size > self._max_bytes:
            gone = self._segments[0]
            self._remove(gone)
            self.dropped += len(self._pending(gone))
            self._first = max(self._first, gone.end)

    def _remove_confirmed(self) -> None:
        while self._segments and self._segments[0].end <= self._first:
            if len(self._segments) == 1 and self._segments[0].size < self._segment_bytes:
                break  # it is still written to
            self._remove(self._segments[0])

    def _read_confirmed(self) -> int:
        try:
            return int((self._folder / _CONFIRMED).read_text(encoding="ascii"))
        except (FileNotFoundError, ValueError):
            return 0


class _Segment:
    def __init__(self, path: Path, first: int, count: int, size: int) -> None:
        self.path: Final = path
        self.first: Final = first
        self.end = first + count
        self.size = size
        self._fd = -1
        self._closer: Callable[[], object] | None = None

    @property
    def is_open(self) -> bool:
        return self._closer is not None

    def close(self) -> None:
        if self._closer is not None:
            self._closer()
            self._closer = None

    def open(self) -> int:
        """Open the file that has the name now, until :meth:`close` or the end of this object. Return its descriptor."""
        fd = os.open(self.path, os.O_RDWR)
        self.close()
        self._fd = fd
        self._closer = weakref.finalize(self, os.close, fd)
        return fd

    def rewrite(self) -> None:
        """Copy the open file to the name."""
        replace_file(self.path, os.pread(self._fd, self.size, 0))

    def write(self, data: bytes, count: int) -> None:
        with open(self._fd, "r+b", closefd=False) as file:
            file.truncate(self.size)  # a failed write may have left partial data
            file.seek(self.size)
            file.write(data)
            file.flush()
            os.fsync(file.fileno())
        self.end += count
        self.size += len(data)


def _framed(record: bytes) -> bytes:
    if not record:
        raise ValueError("a record must not be empty")
    if len(record) > MAX_RECORD_BYTES:
        raise ValueError(f"a record of {len(record)} bytes is too large, {MAX_RECORD_BYTES} is the limit")
    return _HEAD.pack(len(record), zlib.crc32(record)) + record


def _records(data: bytes) -> Iterator[bytes]:
    """The whole records at the beginning of a segment. Zeros, which a power cut can leave, end it."""
    at = 0
    while at + _HEAD.size <= len(data):
        size, check = _HEAD.unpack_from(data, at)
        record = data[at + _HEAD.size : at + _HEAD.size + size]
        if not size or len(record) < size or zlib.crc32(record) != check:
            return
        yield record
        at += _HEAD.size + size
