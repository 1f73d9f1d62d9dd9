"""Keeps the password file and the ACL file of the brokers alike on all hosts.

The house's version of each is a text at ``@.mqtt.passwords.OWNER.OPTION``, which only operators can read. Each host
remembers the checksum that its file had when the two last agreed. If they differ later, that shows which has changed:

====================================  =======================================================================
the file                              then
====================================  =======================================================================
has another checksum                  it was edited here, and becomes the house's version
has that checksum, or is missing      it gets the house's version
has never agreed, as on a new disk    it gets the house's version, and is kept as ``FILE.old``
====================================  =======================================================================

The owner, whose options name the file, provides the first version.
"""

from __future__ import annotations

import hashlib
import logging
import os
from collections.abc import Iterable
from pathlib import Path as FilePath
from typing import Final

from kvagents.mqtt.passwords import parse_password_file
from kvhouse.host.lineup import LoginFile
from kvnode.client import ABSENT, CasFailed, Client, KvError, Unavailable
from kvnode.client.points import visible
from kvnode.core.path import Path
from kvnode.data.system.folder_lock import FolderLock
from kvnode.data.system.private_files import make_private_folder, rewrite, write_private
from kvnode.data.text.encodings import decode_text
from kvnode.security.rights import PASSWORDS

log: Final = logging.getLogger("kvnode.house")


async def share_logins(client: Client, logins: Iterable[LoginFile]) -> dict[str, str]:
    """Make the files and the tree agree. Return an error for each option whose file cannot be shared."""
    problems = {}
    for login in logins:
        folder = FilePath(login.file).parent
        try:
            make_private_folder(folder)
            async with FolderLock(folder):  # kv mqtt user takes it too
                await _reconcile(client, login)
        except (CasFailed, Unavailable) as error:
            log.debug("%s will be shared later: %s", login.file, error)
        except (OSError, ValueError, KvError) as error:
            problems[login.option] = f"{login.file} on {client.node} is not shared with the other hosts: {error}"
    return problems


async def _reconcile(client: Client, login: LoginFile) -> None:
    path = Path((*PASSWORDS, login.owner, login.option))
    entry = await visible(client, path)
    local = _read(login.file)
    agreed = _read(login.checksum)
    if entry is None:
        is_newer = agreed is not None or login.owner == client.node
    else:
        is_newer = local != entry.value and agreed not in (None, _checksum(local or ""))
    if local is not None and is_newer:
        await client.set(path, _checked(login, local), expect=entry or ABSENT)
        text = local
    elif entry is not None:
        text = entry.value
        if local != text:
            _replace(FilePath(login.file), _checked(login, text), keep=local is not None and agreed is None)
    else:
        return
    if agreed != _checksum(text):
        write_private(FilePath(login.checksum), _checksum(text).encode())


def _checked(login: LoginFile, text: object) -> str:
    """Return a text that a broker would accept. Raises ValueError, so that no other file is ever copied."""
    if not isinstance(text, str):
        raise ValueError("the house's version is not text")
    if login.option == "users":
        parse_password_file(text.encode())
    else:
        from kvagents.mqtt.mosquitto_acl import Acl  # it brings most of the broker, and few houses have such a file

        Acl(text)
    return text


def _replace(file: FilePath, text: str, *, keep: bool) -> None:
    if keep:
        old = file.with_name(f"{file.name}.old")
        old.unlink(missing_ok=True)
        os.link(file, old, follow_symlinks=False)
        log.warning("%s now has the house's logins; the earlier file is kept as %s.old", file, file.name)
    rewrite(file, text.encode(), keep_mode=True)


def _read(file: str) -> str | None:
    try:
        return decode_text(FilePath(file).read_bytes())
    except FileNotFoundError:
        return None


def _checksum(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()
