"""The backup of a whole host: one tar file, written while the host runs.

=============== ==============================================================
member          holds
=============== ==============================================================
backup.json     the format, the node's name, whether it is a system service, its install commands, its page, and
                the packages of its plug-ins
store           a backup of the node's store
node/           the node's other files: its key, and the cluster's members
agents/         the folders of agents, broker and web server, with their secrets
config/         the user's keys: the admin key and the recovery code, but not the owner's link
etc/            the configuration files of system services
plugins/        the agents that are one file, without their libraries
checksums.json  the SHA-256 of every other member
=============== ==============================================================
"""

from __future__ import annotations

import hashlib
import io
import json
import os
import shutil
import sqlite3
import stat
import tarfile
import time
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import closing, suppress
from pathlib import Path as FilePath
from pathlib import PurePosixPath
from typing import Any, BinaryIO, Final, NamedTuple, cast

import msgspec

from kvhouse.files import folder_note
from kvhouse.host.hosts import SOCKETS, Layout
from kvnode.cli.errors import CliError, complain, usage
from kvnode.cli.halfway import halfway, portion
from kvnode.cli.trust.key_files import admin_folder
from kvnode.cli.trust.owner_link import link_file, page_of_link
from kvnode.data.system.database_rescue import ASIDE_PREFIX
from kvnode.data.system.entry_points import agent_files
from kvnode.data.system.private_files import make_private_folder, new_file, sync_directory
from kvnode.service.installation import Installation
from kvnode.service.plugins import Package, foreign_packages
from kvnode.store.backup import restore
from kvnode.store.fsck import check
from kvnode.store.sqlite import FILE_NAME

FORMAT: Final = 1
HEADER: Final = "backup.json"
CHECKSUMS: Final = "checksums.json"
STORE: Final = "store"
_PLUGINS: Final = "plugins"
_SQLITE: Final = b"SQLite format 3\0"
_BESIDE_SQLITE: Final = ("-wal", "-shm", "-journal")


def folders_of(layout: Layout, data: FilePath | None = None) -> dict[str, FilePath]:
    """Return the folders of a host, by their names in a backup. `data` replaces the node's."""
    folders = {"node": data or layout.data, "agents": layout.places.agents, "config": admin_folder().parent}
    return folders if layout.places.user else folders | {"etc": layout.places.configs}


def _files(folder: FilePath, links: int) -> Iterator[FilePath]:
    """Yield the regular files below a folder. Only links in its first `links` levels (systemd's) are followed."""
    try:
        paths = sorted(folder.iterdir())
    except FileNotFoundError:
        return
    for path in paths:
        if path.is_symlink() and not links:
            complain(f"warning: {path} is a link, and is not in the backup")
        elif path.is_dir():
            yield from _files(path, max(links - 1, 0))
        elif path.is_file():
            yield path


def _is_wanted(top: str, folder: FilePath, name: str) -> bool:
    if top == "node":
        return name != SOCKETS and not name.startswith(FILE_NAME)
    if name.endswith(folder_note.SUFFIX):
        return False
    return not (folder / name / FILE_NAME).exists()  # a node's folder, where state and configuration share a place


def _is_sqlite(file: FilePath) -> bool:
    with suppress(FileNotFoundError), file.open("rb") as source:
        return source.read(len(_SQLITE)) == _SQLITE
    return False


def write_backup(
    target: FilePath,
    layout: Layout,
    folders: Mapping[str, FilePath],
    store: FilePath,
    show: Callable[[str], None],
    left_out: Collection[FilePath] = (),
) -> None:
    """Write a backup, and read it back before it replaces `target`. Raises CliError.

    `store` is a checked copy of the node's store, in a private scratch folder beside `target`.
    """
    part = store.with_name("backup.part")
    with os.fdopen(new_file(str(part)), "w+b") as out:
        stream_backup(out, layout, folders, store, show, left_out)
        os.fsync(out.fileno())
        if hasattr(os, "posix_fadvise"):  # so that it is read from the disk, and not from memory
            os.posix_fadvise(out.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        out.seek(0)
        if not _reads_back(out):
            raise CliError(f"the backup does not read back as it was written; check the disk of {target.parent}")
    part.replace(target)
    sync_directory(str(target.parent))


def _reads_back(source: BinaryIO) -> bool:
    """Compare each member with its checksum, without writing anything."""
    found: dict[str, str] = {}
    with suppress(tarfile.TarError, EOFError, ValueError), tarfile.open(fileobj=source, mode="r:") as tar:
        for member in tar:
            data = tar.extractfile(member)
            if data is not None and member.name == CHECKSUMS:
                return bool(json.load(data) == found)
            if data is not None and member.name != HEADER:
                found[member.name] = hashlib.file_digest(cast("io.BufferedReader", data), "sha256").hexdigest()
    return False


def stream_backup(
    out: BinaryIO,
    layout: Layout,
    folders: Mapping[str, FilePath],
    store: FilePath,
    show: Callable[[str], None],
    left_out: Collection[FilePath] = (),
) -> None:
    """Write a backup to a stream, which may be a pipe. `store` is in a private scratch folder."""
    members = {f"{_PLUGINS}/{file.name}": file for file in agent_files()}
    # In the container image, the node's folder is also the home and the working directory.
    others = (other.absolute() for other in (*folders.values(), store.parent))
    within_node = [other for other in others if folders["node"].absolute() in other.parents]
    for top, folder in folders.items():
        for file in _files(folder, links=int(top == "agents")):
            inner = file.relative_to(folder)
            if top == "node" and any(file.absolute().is_relative_to(other) for other in within_node):
                continue
            if top in ("node", "agents") and inner.parent.name.startswith(ASIDE_PREFIX):
                continue
            if _is_wanted(top, folder, inner.parts[0]) and file not in (*left_out, link_file()):
                members[f"{top}/{inner}"] = file
    databases = {name: file for name, file in members.items() if _is_sqlite(file)}
    skipped = {*databases, *(name + suffix for name in databases for suffix in _BESIDE_SQLITE)}
    copy = store.with_name("copy")
    sums: dict[str, str] = {}
    with tarfile.open(fileobj=out, mode="w|") as tar:
        header: dict[str, Any] = {"format": FORMAT, "node": layout.name, "system": not layout.places.user}
        header |= {"commands": Installation(layout.places).commands(), "page": page_of_link()}
        _add_json(tar, HEADER, header | {"packages": msgspec.to_builtins(foreign_packages())})
        sums[STORE] = _add_file(tar, STORE, store, 0o600)
        # Databases come last. A series store moves points from its logs into its database, never back.
        for name in [*(name for name in members if name not in skipped), *databases]:
            show(name)
            with suppress(FileNotFoundError):  # its program has just deleted it
                mode = stat.S_IMODE(members[name].stat().st_mode)
                (_snapshot if name in databases else shutil.copyfile)(members[name], copy)
                sums[name] = _add_file(tar, name, copy, mode)
                copy.unlink()
        _add_json(tar, CHECKSUMS, sums)
    out.flush()


def _snapshot(file: FilePath, copy: FilePath) -> None:
    """Copy a database in a consistent state, while its program writes to it."""
    try:
        uri = f"{file.absolute().as_uri()}?mode=rw"
        with closing(sqlite3.connect(uri, uri=True, timeout=30)) as source, closing(sqlite3.connect(copy)) as target:
            source.execute("BEGIN")
            source.execute("SELECT count(*) FROM sqlite_master")  # a lock fails here; backup() would wait for ever
            source.backup(target)
    except sqlite3.DatabaseError as error:
        if error.sqlite_errorcode not in (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB):
            raise OSError(0, str(error), str(file)) from None
        complain(f"warning: {file} is damaged ({error}), and is saved as it is")
        shutil.copyfile(file, copy)


def _member(name: str, size: int, mode: int) -> tarfile.TarInfo:
    member = tarfile.TarInfo(name)
    member.size, member.mode, member.mtime = size, mode, int(time.time())
    return member


def _add_json(tar: tarfile.TarFile, name: str, value: Any) -> None:
    data = json.dumps(value, indent=1).encode()
    tar.addfile(_member(name, len(data), 0o600), io.BytesIO(data))


def _add_file(tar: tarfile.TarFile, name: str, file: FilePath, mode: int) -> str:
    with file.open("rb") as source:
        tar.addfile(_member(name, file.stat().st_size, mode), source)
    return _checksum(file)


def _checksum(file: FilePath) -> str:
    with file.open("rb") as source:
        return hashlib.file_digest(source, "sha256").hexdigest()


class Header(NamedTuple):
    """The host of a backup. `commands` are the arguments of ``kv`` that install its services; release 0.7 has none."""

    node: str
    is_system: bool
    commands: list[list[str]]
    packages: list[Package]


def _header_json(source: FilePath) -> Any:
    try:
        with tarfile.open(source) as tar:
            first = tar.next()
            if first is not None and first.name == HEADER and (file := tar.extractfile(first)) is not None:
                return json.load(file)
    except OSError as error:
        raise usage(f"{source}: {(error.strerror or str(error)).lower()}") from None
    except (tarfile.TarError, EOFError, ValueError):
        pass
    return None


def read_page(source: FilePath) -> str | None:
    """Return the address in the owner's link, if a link has been left out of this backup."""
    match _header_json(source):
        case {"page": str(page)}:
            return page
    return None


def read_header(source: FilePath) -> Header:
    """Read the start of a backup. Raises CliError."""
    header = _header_json(source)
    match header:
        case {"format": 1, "node": str(name), "system": bool(system)} if _is_inside(name) and "/" not in name:
            with suppress(msgspec.ValidationError):
                commands = msgspec.convert(header.get("commands", []), list[list[str]])
                return Header(name, system, commands, msgspec.convert(header.get("packages", []), list[Package]))
        case {"format": int(number)} if number > FORMAT:
            raise usage(f"{source} has format {number}, which needs a newer kvnode")
    raise usage(f"{source} is not a file of kv backup; for one of kv store backup, use kv store restore")


def _is_inside(name: str) -> bool:
    path = PurePosixPath(name)
    return bool(path.parts) and not path.is_absolute() and ".." not in path.parts


def _unpack(source: FilePath, scratch: FilePath) -> dict[str, int]:
    """Unpack and verify a backup. Returns the mode of each file. Raises CliError."""
    modes = {}
    try:
        with tarfile.open(source) as tar:
            for member in tar:
                data = tar.extractfile(member) if member.isfile() and _is_inside(member.name) else None
                if data is None:
                    raise ValueError(f"{member.name} does not belong in it")
                (scratch / member.name).parent.mkdir(parents=True, exist_ok=True)
                with (scratch / member.name).open("wb") as out:
                    shutil.copyfileobj(data, out)
                modes[member.name] = member.mode
        if CHECKSUMS not in modes:
            raise ValueError("its end is missing")
        sums = json.loads((scratch / CHECKSUMS).read_bytes())
        for name in {STORE, *modes, *sums} - {HEADER, CHECKSUMS}:
            if name not in modes or sums.get(name) != _checksum(scratch / name):
                raise ValueError(f"{name} does not match its checksum")
        if not check(str(scratch / STORE)).is_sound:
            raise ValueError("its store fails the check")
    except (tarfile.TarError, EOFError, ValueError) as error:
        raise usage(f"{source} is damaged ({error}); nothing was restored") from None
    return {name: mode for name, mode in modes.items() if "/" in name}


def _copy_out(source: FilePath, target: FilePath, mode: int) -> None:
    """Write a new file whole or not at all, since a partial one would stop the next restore."""
    for folder in reversed(target.parents):
        make_private_folder(folder)
    descriptor = new_file(str(target))
    try:
        with os.fdopen(descriptor, "wb") as out, source.open("rb") as data:
            shutil.copyfileobj(data, out)
            out.flush()
            os.fchmod(out.fileno(), mode & 0o755)
            os.fsync(out.fileno())
    except BaseException:
        target.unlink()
        raise


def restore_backup(
    source: FilePath,
    folders: Mapping[str, FilePath],
    scratch: FilePath,
    restore_plugin: Callable[[str, bytes], object] | None = None,
) -> None:
    """Restore a backup to a host without a store. No file is overwritten. Raises CliError.

    `restore_plugin` gets the name and the content of each agent's file.
    """
    modes, targets = _unpack(source, scratch), {}
    for name in modes:
        top, _, inner = name.partition("/")
        if top == _PLUGINS:
            continue
        target = folders.get(top, folders["config"]) / inner
        if not target.exists():
            targets[name] = target
        elif _checksum(target) != _checksum(scratch / name):
            raise usage(f"{target} exists and differs from the backup; move it away; nothing was restored")
    with halfway():
        for name, target in targets.items():
            with portion("restoring", 1, "file", last=target):
                _copy_out(scratch / name, target, modes[name])
            if name.startswith("etc/"):  # services read these as other users
                target.parent.chmod(0o755)
        if restore_plugin is not None:
            for file in sorted(scratch.glob(f"{_PLUGINS}/*.py")):
                restore_plugin(file.name, file.read_bytes())
        restore(str(scratch / STORE), str(folders["node"]))  # last, so that an interrupted restore can be repeated
