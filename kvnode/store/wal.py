"""The log of a store: commits that its snapshot, the SQLite file, does not hold yet.

When a store is opened, frames already in the snapshot are skipped, and the rest must follow without a gap in
their numbers. A half-written last commit is skipped silently, since it was never acknowledged. A damaged or
missing commit followed by sound ones puts the store in doubt (rule R6), as does a file that is missing or belongs
to another store. A truncated log is indistinguishable from one that ends there: the store is then in an older but
consistent state, and catches up from peers.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable
from typing import Final

from kvnode.data.system.open_files import OpenFiles

from . import files
from .base import NO_SPACE, Batch
from .checkpoint import Checkpoint
from .segments import Segment, create, remove
from .wal_frames import EPOCH_BYTES, encode, read, scan

RandomBytes = Callable[[int], bytes]


class Wal:
    """The log beside the store file `path`. `doubts` briefly describes each loss; `trusted` is False
    when its files must be recreated before anything is written to them.
    """

    def __init__(self, path: str, mark: Checkpoint | None, *, damaged: bool = False) -> None:
        """Scan the existing log files. `mark` is the store file's mark, or None if it has none.

        A `damaged` store may have lost its mark, so a log found beside it is assumed to belong to it.
        """
        self._path: Final = path
        self._segments: Final = tuple(Segment(f"{path}{suffix}") for suffix in files.LOG_FILES)
        self.doubts: list[str] = []
        self.epoch = b""
        self._next = 1
        self._active = self._segments[0]
        contents = [_content(segment.path) for segment in self._segments]
        if mark is None and damaged:
            mark = _lost_mark(contents)
        if mark is not None:
            self.epoch, self._next = mark.epoch, mark.applied + 1
            self._take(contents, mark)
        self._look_for_others(contents)
        self.trusted = not self.doubts

    # -- recovery --------------------------------------------------------------------------------------------

    def _take(self, contents: list[bytes | None], mark: Checkpoint) -> None:
        for segment, content in zip(self._segments, contents, strict=True):
            if content is None:
                if mark.live:
                    self._doubt(f"its log {os.path.basename(segment.path)} is gone")
                continue
            for frame in scan(content, mark.epoch):
                if frame.seq > max(mark.applied, segment.last):
                    segment.take(frame)
        self._active = max(self._segments, key=lambda segment: segment.last)
        self._check_order()

    def _check_order(self) -> None:
        """Check that no commit number is missing."""
        for segment in self.pending:
            for first, last in segment.runs:
                if first > self._next:
                    self._doubt(f"{first - self._next} commits in its log are damaged or missing")
                self._next = last + 1

    def _look_for_others(self, contents: list[bytes | None]) -> None:
        for segment, content in zip(self._segments, contents, strict=True):
            first = read(content, 0) if content else None
            if first is not None and first.epoch != self.epoch:
                self._doubt(f"the log {os.path.basename(segment.path)} beside it belongs to another store")

    def _doubt(self, what: str) -> None:
        self.doubts.append(what)

    @property
    def doubt_lines(self) -> tuple[str, ...]:
        """The doubts, as lines that name the store."""
        return tuple(f"{self._path}: {what}" for what in self.doubts)

    # -- state -----------------------------------------------------------------------------------------------

    @property
    def pending(self) -> list[Segment]:
        """The segments with commits that the snapshot lacks, in their order."""
        return [segment for segment in (self.spare, self._active) if segment]

    @property
    def spare(self) -> Segment:
        """The segment that commits are not appended to."""
        first, second = self._segments
        return second if self._active is first else first

    @property
    def active_bytes(self) -> int:
        """The uncompressed size of the active segment."""
        return self._active.size

    @property
    def active_rows(self) -> int:
        """The number of rows indexed in the active segment, which is at least its number of keys."""
        return len(self._active.index)

    @property
    def pending_bytes(self) -> int:
        """The uncompressed size of the commits that the snapshot lacks."""
        return sum(segment.size for segment in self._segments)

    def file_bytes(self) -> int:
        """Return the total size of the log files."""
        return sum(os.path.getsize(s.path) for s in self._segments if os.path.exists(s.path))

    # -- writing ---------------------------------------------------------------------------------------------

    def append(self, batch: Batch, *, dense: bool = False) -> None:
        """Append a commit and sync it. For `dense`, see :func:`.wal_frames.encode`.

        Raises OSError, after which the log is either unchanged or marked as untrusted.
        """
        frame, data = encode(self.epoch, self._next, self._active.end, batch, dense=dense)
        try:
            self._active.write(data, frame.start)
        except OSError as error:
            self.trusted = error.errno in NO_SPACE  # then the next frame overwrites the torn one
            raise
        try:
            self._active.sync()
        except OSError:
            # The kernel may have dropped the dirty pages, so a second sync could falsely report success.
            self.trusted = False
            raise
        self._active.take(frame)
        self._next += 1

    def turn(self) -> None:
        """Switch to the other segment, which must be empty."""
        self._active = self.spare

    def prepare(self, random_bytes: RandomBytes) -> Checkpoint:
        """Prepare a commit that goes to the snapshot together with all pending ones.

        Returns the mark that it must carry. Raises OSError.
        """
        create(self._segments, anew=False)
        if not self.epoch or not self.trusted:
            self.epoch = random_bytes(EPOCH_BYTES)
        mark = Checkpoint(self.epoch, self._next, live=True)
        self._next += 1
        return mark

    def begin_anew(self, kept_bytes: int) -> None:
        """Start an empty log once the prepared commit is in the snapshot.

        Untrusted files are set aside and replaced. Raises OSError.
        """
        if not self.trusted:
            files.keep_log(self._path)
            create(self._segments, anew=True)
        for segment in self._segments:
            segment.clear(kept_bytes)
        self._active = self._segments[0]
        self.doubts.clear()
        self.trusted = True

    def list_in(self, open_files: OpenFiles) -> None:
        """Open the files that exist, and have their names watched. A file that cannot be opened fails a commit."""
        for segment in self._segments:
            with contextlib.suppress(OSError):
                open_files.add(os.path.basename(segment.path), segment.open())

    def is_deleted(self) -> bool:
        """Return True if one of the open files has no name at all. Raises OSError."""
        return any(os.fstat(segment.open()).st_nlink == 0 for segment in self._segments)

    def close(self) -> None:
        """Close the files."""
        for segment in self._segments:
            segment.close()

    def remove(self) -> None:
        """Remove the files. No commits may be pending. Raises OSError."""
        remove(self._segments)


def _content(path: str) -> bytes | None:
    """Read a whole file, or return None if it is missing."""
    try:
        with open(path, "rb") as file:
            return file.read()
    except FileNotFoundError:
        return None


def _lost_mark(contents: list[bytes | None]) -> Checkpoint | None:
    """Reconstruct a lost mark, so that the whole log follows from it."""
    found = [frame for content in contents if content and (frame := read(content, 0)) is not None]
    if not found:
        return None
    first = min(found, key=lambda frame: frame.seq)
    return Checkpoint(first.epoch, first.seq - 1, live=False)
