"""Creates files in a node's directory that only the directory's owner can access, even when run as root."""

from __future__ import annotations

import contextlib
import os
from pathlib import Path
from typing import Final

FILE_MODE: Final = 0o600


def new_file(path: str) -> int:
    """Create a file private to the owner of its directory, and return its descriptor. Raises FileExistsError.

    Root also creates files in a node's directory, for example when restoring a backup. The service, which runs as
    another user, has to open them later.
    """
    fd = os.open(path, os.O_CREAT | os.O_EXCL | os.O_RDWR | getattr(os, "O_CLOEXEC", 0), FILE_MODE)
    inherit(fd, os.path.dirname(path))
    return fd


def make_private_folder(folder: Path) -> None:
    """Create a missing folder for the owner of its parent only. Raises OSError."""
    if folder.is_dir():
        return
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    if hasattr(os, "O_DIRECTORY"):
        fd = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
        try:
            inherit(fd, str(folder.parent))
        finally:
            os.close(fd)


def inherit(fd: int, directory: str) -> None:
    """Transfer a file created by root to the owner of its directory, if the system permits."""
    if not hasattr(os, "geteuid") or os.geteuid() != 0:
        return
    owner = os.stat(directory or ".")
    with contextlib.suppress(OSError):
        os.fchown(fd, owner.st_uid, owner.st_gid)


def sync_directory(path: str) -> None:
    """Make renames in a directory durable, if the system supports that."""
    if not hasattr(os, "O_DIRECTORY"):
        return
    fd = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(fd)
    finally:
        os.close(fd)


def write_private(path: Path, data: bytes) -> None:
    """Replace a file atomically and sync it, so that readers see the old or the new content. Raises OSError.

    If several processes write at once, the content of one of them remains.
    """
    replace_file(path, data)


def rewrite(path: Path, data: bytes, *, keep_mode: bool = False) -> None:
    """Like :func:`write_private`, for a file that users edit with commands. Raises OSError.

    An existing file keeps its owner when root writes it. With `keep_mode`, it also keeps its permissions.
    """
    old = path.stat() if path.exists() else None
    owner = (old.st_uid, old.st_gid) if old else None
    replace_file(path, data, mode=old.st_mode & 0o777 if old and keep_mode else None, owner=owner)


def replace_file(
    path: Path, data: bytes, *, mode: int | None = None, owner: tuple[int, int] | None = None, is_synced: bool = True
) -> None:
    """Replace a file atomically, by way of a hidden one beside it. Raises OSError.

    Without `mode`, it is private. `owner` is the user and group that root gives it to, instead of the folder's.
    """
    new = path.with_name(f".{path.name}.{os.urandom(8).hex()}")
    try:
        with os.fdopen(new_file(str(new)), "wb") as file:
            if owner and os.geteuid() == 0:
                os.fchown(file.fileno(), *owner)
            if mode is not None:
                os.fchmod(file.fileno(), mode)
            file.write(data)
            if is_synced:
                file.flush()
                os.fsync(file.fileno())
        new.replace(path)
    finally:
        new.unlink(missing_ok=True)
    if is_synced:
        sync_directory(str(path.parent))
