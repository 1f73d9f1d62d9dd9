"""A host's note of the revision that its own folder is based on.

It is neither in the tree nor in a backup, because both outlive the disk that has the folder.
"""

from __future__ import annotations

import os
from collections.abc import Collection
from contextlib import suppress
from pathlib import Path as FilePath
from typing import Final, NamedTuple

import msgspec

from kvnode.data.system.private_files import write_private
from kvnode.service.install import Places

SUFFIX: Final = ".folder.json"


class FolderNote(NamedTuple):
    """The note in `file`. `revision` is empty if it is not known."""

    file: FilePath
    folder: str
    revision: str = ""

    @property
    def host(self) -> str:
        """The host that runs from the folder."""
        return self.file.name.removesuffix(SUFFIX)

    @classmethod
    def read(cls, file: FilePath) -> FolderNote | None:
        """Return None if the file cannot be used."""
        try:
            content = msgspec.json.decode(file.read_bytes(), type=dict[str, str])
            return cls(file, content["folder"], content["revision"])
        except (OSError, msgspec.DecodeError, KeyError):
            return None

    def save(self, revision: str) -> None:
        """Note a revision. If the user may not, ``kv up`` does so when it next reads the folder."""
        with suppress(OSError):
            write_private(self.file, msgspec.json.encode({"folder": self.folder, "revision": revision}))
            self.file.chmod(0o644)  # an operator need not be root


def note_on(folder: FilePath, hosts: Collection[str]) -> FolderNote | None:
    """Return the note of the first of these hosts that runs on this machine from this folder."""
    for host in hosts:
        for is_user in (True, False):
            note = FolderNote.read(Places.of(is_user, os.environ).configs / f"{host}{SUFFIX}")
            if note is not None and note.folder == str(folder.resolve()):
                return note
    return None
