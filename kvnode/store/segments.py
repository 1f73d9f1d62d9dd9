"""The log files: two segments used alternately.

Commits are appended to the active segment. When it is long enough the other one takes over, and the first is merged
into the snapshot; its file is then overwritten from the start. Its old frames need not be removed: the snapshot records
the last commit that it includes. A file overwritten in place already has its blocks, so a commit costs one data write
and no write to the file system's journal.
"""

from __future__ import annotations

import contextlib
import os
from array import array
from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence, Set
from heapq import merge
from itertools import chain, islice, pairwise
from mmap import mmap
from typing import BinaryIO, Final

from kvnode.core.history import Past
from kvnode.core.ticks import Incarnation, Ticks
from kvnode.data.system.private_files import new_file, sync_directory

from . import files
from .base import StoreDamaged
from .rowindex import RowIndex
from .wal_frames import REMOVED, Frame, read, records_in, span_of

Content = bytes | mmap
"""The concatenated records of a segment."""

STEP_BYTES: Final = 1 << 18
"""The unit in which file space is preallocated."""

_READ_BYTES: Final = 1 << 16
_SORTED_AT_ONCE: Final = 2_000

_sync: Final = getattr(os, "fdatasync", os.fsync)


class Segment:
    """One log file, with an index of its commits that the snapshot lacks.

    `runs` has the first and last number of each gapless run of commits. Records are indexed by key, with their position
    in the concatenation of all records; small items are held directly. The next frame goes at or after `end`. `size` is
    the total uncompressed size.
    """

    def __init__(self, path: str) -> None:
        self.path: Final = path
        self._fd: int | None = None
        self._room = 0
        self._forget()

    def _forget(self) -> None:
        self.runs: list[tuple[int, int]] = []
        self.end = 0
        self.size = 0
        self.index = RowIndex()
        self.known: dict[Incarnation, Ticks | None] = {}
        self.meta: dict[str, bytes] = {}
        self.quarantine: dict[int, bytes | None] = {}
        self.has_past = False
        self._record_bytes = 0
        self._starts = array("Q")
        self._bases = array("Q")
        """For each frame, its file offset (`_starts`) and the position of its first record (`_bases`)."""

    def __bool__(self) -> bool:
        return bool(self._starts)

    @property
    def last(self) -> int:
        """The number of its last commit, 0 if there is none."""
        return self.runs[-1][1] if self.runs else 0

    # -- reading ---------------------------------------------------------------------------------------------

    def take(self, frame: Frame) -> None:
        """Index the next frame of this file."""
        if self.runs and frame.seq == self.last + 1:
            self.runs[-1] = (self.runs[-1][0], frame.seq)
        else:
            self.runs.append((frame.seq, frame.seq))
        self.end = frame.end
        self.size += frame.size
        self._starts.append(frame.start)
        self._bases.append(self._record_bytes)
        self.index.add(frame, self._record_bytes)
        self._record_bytes += frame.record_bytes
        self.known.update(frame.known())
        self.meta.update(frame.head.meta)
        self.quarantine.update(frame.head.quarantine)
        self.has_past = self.has_past or bool(frame.head.past)

    def content(self) -> Content:
        """Read and verify all records, each at its position. Raises :class:`.base.StoreDamaged`, OSError.

        The large result gets its own memory, which returns to the system when freed; memory from malloc mostly does
        not.
        """
        if not self:
            return b""
        data: Content = mmap(-1, self._record_bytes) if self._record_bytes else b""
        for start, base, frame in zip(self._starts, self._bases, self._frames(), strict=True):
            records = records_in(frame, base=start)
            if records is None:
                raise StoreDamaged(self.path, "a commit in it has a wrong checksum")
            if records and isinstance(data, mmap):
                data[base : base + len(records)] = records
        return data

    def _frames(self) -> Iterator[bytes]:
        """Yield the bytes from the start of each frame to the start of the next. Raises OSError."""
        with self._reader(_READ_BYTES) as file:
            file.seek(self._starts[0])
            for start, end in pairwise(chain(self._starts, (self.end,))):
                yield file.read(end - start)

    def _reader(self, buffering: int = -1) -> BinaryIO:
        """Open the file for reading. That is the one which has been written to, even if it has lost its name."""
        return open(self.path if self._fd is None else os.dup(self._fd), "rb", buffering=buffering)

    def _frame(self, file: BinaryIO, number: int) -> bytes:
        start = self._starts[number]
        file.seek(start)
        return file.read((self._starts[number + 1] if number + 1 < len(self._starts) else self.end) - start)

    def past(self) -> Iterator[Past]:
        """Read the history rows in the frames, in order. Raises OSError."""
        if self.has_past:
            for start, data in zip(self._starts, self._frames(), strict=True):
                if (frame := read(data, 0, base=start)) is not None:
                    yield from frame.head.past

    def records(self, places: Iterable[int]) -> dict[int, bytes | None]:
        """Read the records at these positions, loading each frame once.

        Records in a damaged frame are returned as None. Raises OSError.
        """
        found: dict[int, bytes | None] = {}
        last, records = -1, None
        with self._reader() as file:
            for place in sorted(places):
                at, end = span_of(place)
                number = bisect_right(self._bases, at) - 1
                if number != last:
                    last, records = number, records_in(self._frame(file, number), base=self._starts[number])
                base = self._bases[number]
                found[place] = None if records is None else bytes(records[at - base : end - base])
        return found

    # -- writing ---------------------------------------------------------------------------------------------

    def open(self) -> int:
        """Open the file, unless it is open, and return its descriptor. Raises OSError."""
        if self._fd is None:
            self._fd = os.open(self.path, os.O_RDWR | getattr(os, "O_CLOEXEC", 0))
            self._room = os.fstat(self._fd).st_size
        return self._fd

    def write(self, data: bytes, at: int) -> None:
        """Append bytes without syncing. Raises OSError, after which the write may be retried."""
        fd = self.open()
        if at + len(data) > self._room:
            self._make_room(fd, at + len(data))
        view = memoryview(data)
        while view:
            done = os.pwrite(fd, view, at)
            view, at = view[done:], at + done

    def _make_room(self, fd: int, size: int) -> None:
        """Preallocate space, so that commits do not have to change the file's length.

        If the disk is too full for that or does not support it, any real problem surfaces in the write.
        """
        wanted = -(-size // STEP_BYTES) * STEP_BYTES
        if hasattr(os, "posix_fallocate"):
            with contextlib.suppress(OSError):
                os.posix_fallocate(fd, self._room, wanted - self._room)
                self._room = wanted

    def sync(self) -> None:
        """Flush written data to disk. Raises OSError, after which it is unknown how much is durable."""
        if self._fd is not None:
            _sync(self._fd)

    def clear(self, kept_bytes: int) -> None:
        """Rewind the segment once its contents are in the snapshot.

        A file longer than `kept_bytes` releases its space. Others keep it, because allocated blocks are cheaper to
        write.
        """
        self._forget()
        with contextlib.suppress(OSError):
            if os.fstat(self.open()).st_size > kept_bytes:
                os.ftruncate(self.open(), 0)
                self._room = 0

    def close(self) -> None:
        """Close the file."""
        fd, self._fd = self._fd, None
        if fd is not None:
            os.close(fd)


def create(segments: Sequence[Segment], *, anew: bool) -> None:
    """Durably create the missing files, or with `anew` all of them, empty and private to this user.

    Existing files are replaced atomically. Raises OSError.
    """
    for segment in segments:
        if anew or not os.path.exists(segment.path):
            segment.close()
            new = f"{segment.path}.new"
            with contextlib.suppress(FileNotFoundError):
                os.unlink(new)
            os.close(new_file(new))
            os.replace(new, segment.path)
        files.make_private(segment.path)
    sync_directory(os.path.dirname(segments[0].path))


def remove(segments: Sequence[Segment]) -> None:
    """Remove the files. Raises OSError."""
    for segment in segments:
        segment.close()
        with contextlib.suppress(FileNotFoundError):
            os.unlink(segment.path)


def places_in(segments: Sequence[Segment], keys: Set[bytes]) -> dict[bytes, tuple[Segment, int]]:
    """Find the last segment that holds each key, and the position in it."""
    return {key: (segment, place) for segment in segments for key, place in segment.index.last_of(keys).items()}


def changed_rows(segments: Sequence[Segment], contents: Sequence[Content]) -> Iterator[tuple[bytes, bytes | None]]:
    """Merge the segments' rows in key order. Later segments win, and None marks a removal.

    `contents` has the content of each segment.
    """
    newest_first = [(segment.index.table(), content) for segment, content in zip(segments, contents, strict=True)][::-1]
    for key in _ascending(newest_first[0][0] if len(segments) == 1 else set().union(*(of for of, _ in newest_first))):
        for table, content in newest_first:
            if (place := table.get(key)) is not None:
                at, end = span_of(place)
                yield key, None if place == REMOVED else content[at:end]
                break


def _ascending(keys: Iterable[bytes]) -> Iterator[bytes]:
    """Sort like sorted(), but in chunks, because one large sort would block all other Python threads."""
    rest = iter(keys)
    return merge(*iter(lambda: sorted(islice(rest, _SORTED_AT_ONCE)), []))
