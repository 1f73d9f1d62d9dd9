"""Reads mosquitto's files, each up to a limit."""

from __future__ import annotations

import errno
from pathlib import Path as FilePath
from typing import Final

from kvnode.data.system.small_files import read_at_most

MAX_CONFIGURATION_BYTES: Final = 1 << 20
MAX_LOGINS_BYTES: Final = 16 << 20


def read_logins(file: FilePath) -> bytes:
    """Read a password file or an ACL file. Raises OSError."""
    return read_at_most(file, MAX_LOGINS_BYTES)


class ConfigurationFiles:
    """Reads a configuration and the files that it includes. They share one limit."""

    def __init__(self) -> None:
        self._bytes = 0

    def read(self, file: FilePath) -> bytes:
        """Read one file. Raises OSError."""
        data = read_at_most(file, MAX_CONFIGURATION_BYTES)
        self._bytes += len(data)
        if self._bytes > MAX_CONFIGURATION_BYTES:
            why = f"the configuration is too large; the limit is {MAX_CONFIGURATION_BYTES >> 20} MiB"
            raise OSError(errno.EFBIG, why, str(file))
        return data

    def included(self, folder: str) -> dict[str, bytes]:
        """Read the files of an ``include_dir``. Raises OSError, or ValueError beyond the limit."""
        try:
            return {file.name: self.read(file) for file in FilePath(folder).iterdir() if file.suffix == ".conf"}
        except OSError as error:
            if error.errno == errno.EFBIG:
                raise ValueError(f"{error.filename}: {error.strerror}") from None
            raise
