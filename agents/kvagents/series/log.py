"""An append-only log that holds the newest points until they are compressed into blocks.

A frame consists of a length, a checksum and a batch of points: series ids, times and values. It also carries the time
of writing, which dates a crash. A torn frame at the end of a file is ignored. Files are numbered, and the store records
the last one that its blocks include.
"""

from __future__ import annotations

import errno
import os
import shutil
import struct
import zlib
from collections.abc import Iterator
from pathlib import Path
from typing import Any, BinaryIO, Final

import msgspec

from kvnode.data.system.open_files import OpenFiles
from kvnode.data.system.private_files import sync_directory

SUFFIX: Final = ".log"
MAX_FRAME_BYTES: Final = 64 << 20
_HEAD: Final = struct.Struct(">II")


class Frame(msgspec.Struct, frozen=True, array_like=True):
    """A batch of points. Times are in microseconds, relative to `written`."""

    written: int
    series: list[int]
    times: list[int]
    values: list[int | float | bool | str | None]


_encode: Final = msgspec.msgpack.Encoder().encode
_decode: Final = msgspec.msgpack.Decoder(Frame).decode


class Log:
    """The files in `folder`; those up to number `done` are removed. The open one is listed in `files`."""

    def __init__(self, folder: Path, done: int, files: OpenFiles | None = None) -> None:
        self._folder: Final = folder
        self._files: Final = files or OpenFiles(folder)
        self._file: BinaryIO | None = None
        self.drop(done)
        self.number = max([done, *(int(path.stem) for path in self._paths())]) + 1
        """The number of the current file."""

    def frames(self) -> Iterator[Frame]:
        """Yield the frames of earlier runs."""
        for path in self._paths():
            if int(path.stem) < self.number:
                yield from _frames(path.read_bytes())

    def append(self, frame: Frame) -> None:
        """Write a frame. It survives the end of this process, and a power cut after :meth:`sync`."""
        data = zlib.compress(_encode(frame), 1)
        if self._file is None:
            path = self._folder / f"{self.number:09}{SUFFIX}"
            path.touch(mode=0o600)
            self._file = path.open("ab", buffering=0)
            self._files.add(path.name, self._file.fileno())
            sync_directory(str(self._folder))
        data = _HEAD.pack(len(data), zlib.crc32(data)) + data
        if self._file.write(data) != len(data):
            self.turn()  # nothing behind a torn frame could be read
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    def sync(self) -> None:
        """Flush the current file to disk."""
        if self._file is not None:
            getattr(os, "fdatasync", os.fsync)(self._file.fileno())  # macOS has only fsync

    def turn(self) -> int:
        """Start a new file, and return the number of the previous one."""
        self.sync()
        self.close()
        self.number += 1
        return self.number - 1

    def supersede(self, aside: Path | None) -> None:
        """Make the next :meth:`turn` cover whatever files the folder has now, and keep copies of them in `aside`."""
        for path in self._paths():
            self.number = max(self.number, int(path.stem))
            if aside is not None:
                shutil.copy(path, aside)

    def drop(self, done: int) -> None:
        """Remove the files up to this number."""
        for path in self._paths():
            if int(path.stem) <= done:
                path.unlink(missing_ok=True)

    def close(self) -> None:
        """Close the file."""
        if self._file is not None:
            self._files.discard(Path(self._file.name).name)
            self._file.close()
            self._file = None

    def _paths(self) -> list[Path]:
        return sorted(path for path in self._folder.glob(f"*{SUFFIX}") if path.stem.isdecimal())


def _frames(data: bytes) -> Iterator[Frame]:
    at = 0
    while at + _HEAD.size <= len(data):
        size, check = _HEAD.unpack_from(data, at)
        body = data[at + _HEAD.size : at + _HEAD.size + size]
        if not 0 < size <= MAX_FRAME_BYTES or len(body) < size or zlib.crc32(body) != check:
            return
        yield _decode(zlib.decompress(body))
        at += _HEAD.size + size


def frame(written: int, points: list[tuple[int, int, Any]]) -> Frame:
    """Build a frame from (series, time, value) tuples."""
    return Frame(
        written,
        [series for series, _, _ in points],
        [time - written for _, time, _ in points],
        [value for _, _, value in points],
    )
