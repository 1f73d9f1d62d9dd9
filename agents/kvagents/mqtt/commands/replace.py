"""``kv mqtt import --replace`` and ``--undo``: take the place of this host's mosquitto, and give it back."""

from __future__ import annotations

import json
import os
import shlex
import socket
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path as FilePath
from typing import Any, Final

import asyncclick as click

from kvagents.framework.cli.console import Console, portion, step
from kvagents.framework.cli.systemd import folder_of, is_secured
from kvagents.mqtt.commands.kv_login import provide_login, with_grant
from kvagents.mqtt.commands.serve import launch
from kvagents.mqtt.files import read_logins
from kvagents.mqtt.io.client import ClientError
from kvagents.mqtt.io.migration import copy_from_tree, copy_to_tree, opened_database
from kvagents.mqtt.mosquitto_acl import Acl
from kvagents.mqtt.mosquitto_conf import Imported
from kvagents.mqtt.passwords import parse_password_file
from kvagents.mqtt.ports import PORT
from kvnode.client import KvError, parse_address
from kvnode.data.system.private_files import make_private_folder, rewrite, write_private
from kvnode.data.text.encodings import decode_text
from kvnode.data.text.plural import counted
from kvnode.service import mosquitto
from kvnode.service.install import Places

Row = tuple[str, str]
Options = dict[str, Any]
"""The broker's options, as a house's file has them."""

_LISTENERS: Final = ("listen", "tls-listen", "websocket", "tls-websocket")
_FLAGS: Final = ("insecure", "allow-anonymous")
_FILES: Final = ("users", "acl", "certfile", "keyfile", "cafile")
_ADMISSION: Final = (
    *("acl_file", "auth_plugin", "clientid_prefixes", "global_plugin", "include_dir"),
    *("listener", "password_file", "plugin", "psk", "use_"),
)
"""The settings that decide who gets in. Without one of them, clients would be locked out, or let in."""
PROBE_S: Final = 2.0


def options_of(found: Imported) -> Options:
    """Return the broker's options for a configuration, with mosquitto's own files."""
    options: Options = {}
    words = iter(found.serve)
    for word in words:
        key = word.removeprefix("--")
        if key in _FLAGS:
            options[key] = True
        elif key in _LISTENERS:
            options.setdefault(key, []).append(next(words))
        else:
            options[key] = next(words)
    options.pop("data", None)
    return options


def obstacle(found: Imported, *, secured: bool) -> str | None:
    """Return the reason why the broker cannot take over unnoticed by the clients, or None."""
    options = options_of(found)
    for _, key, why in found.not_taken:
        if key.startswith(_ADMISSION) and not key.startswith("use_username"):
            return f"{key}: {why}"
    if found.database is None:
        return "it saves no retained messages; set persistence and persistence_location, and reload it"
    needs_login = "users" in options and "allow-anonymous" not in options
    if secured and not needs_login:
        return "it admits clients without a password, which would open this secured cluster; give them logins first"
    return None


async def replace(console: Console, found: Imported, *, kv_login: str | None, dry_run: bool) -> list[Row]:
    """Stop mosquitto for good, and copy its files and retained messages. If that fails, it runs again.

    Only `kv_login` gets the topics below ``kv/``.
    """
    secured = await is_secured(console)
    if reason := obstacle(found, secured=secured):
        raise click.UsageError(f"cannot replace mosquitto: {reason}")
    theirs = options_of(found)
    folder = folder_of(Places.chosen(False), "mqtt", "")
    ours = theirs | {key: str(folder / key) for key in _FILES if key in theirs}
    if "listen" in ours and not _has_ipv6():  # mosquitto skips it too
        ours["listen"] = [address for address in ours["listen"] if not address.startswith("[::1]")]
    if kv_login is not None:
        ours = with_grant(ours, kv_login, folder)
    launch((), **{key.replace("-", "_"): value for key, value in ours.items()})  # only checks the options
    rows = [("broker", _install_command(ours)), ("house", f"broker: {json.dumps(ours)}")]
    if found.bridges:
        rows.append(("note", "the bridges are down until the mqtt agent runs"))
    if dry_run:
        return rows
    if not mosquitto.is_replaced():
        rows += await _move(console, found, folder)
    with _as_one_line():
        if kv_login is not None and (password := provide_login(ours)):
            rows.append(("password", password))
    return rows


async def _move(console: Console, found: Imported, folder: FilePath) -> list[Row]:
    theirs = options_of(found)
    _check_service()
    assert found.database is not None
    with _as_one_line():
        files: dict[str, bytes] = {key: _checked(key, FilePath(theirs[key])) for key in _FILES if key in theirs}
        async with console.client() as client:
            with _stopped():
                async with opened_database(FilePath(found.database)) as broker:
                    copied = await copy_to_tree(broker, client, lambda count: portion("copying", count, "message"))
                rows = list(_store(folder, files))
                with step("switching mosquitto off"):
                    mosquitto.keep_off()
    rows += [("not taken", f"the retained message at {topic!r}: {why}") for topic, why in copied.left_out.items()]
    return [*rows, ("mosquitto", f"stopped mosquitto, and copied {counted(copied.count, 'retained message')}")]


async def undo(console: Console, found: Imported, *, dry_run: bool) -> list[Row]:
    """Give mosquitto the present retained messages and logins, and start it."""
    if not mosquitto.is_replaced():
        raise click.UsageError("mosquitto has not been replaced on this host")
    if dry_run:
        return [("mosquitto", "would copy the retained messages back, and start mosquitto")]
    _check_service()
    theirs = options_of(found)
    _check_ports(theirs)
    with _as_one_line():
        outcome = await _copy_back(console, found.database)
        folder = folder_of(Places.chosen(False), "mqtt", "")
        for key in theirs.keys() & {"users", "acl"}:
            _copy_if_newer(folder / key, FilePath(theirs[key]))
        mosquitto.bring_back()
    return [("mosquitto", f"started mosquitto, {outcome}")]


async def _copy_back(console: Console, database: str | None) -> str:
    """Update mosquitto's retained messages, and describe the result. The way back must work without a node, too."""
    if database is None:
        return "which keeps no retained messages"
    try:
        async with console.client() as client, opened_database(FilePath(database), save=True) as broker:
            changed = await copy_from_tree(client, broker)
    except KvError as error:
        return f"with the retained messages from before the move, because the node failed: {error}"
    return f"and updated {counted(changed, 'retained message')}"


def _install_command(options: Options) -> str:
    words = ["kv", "mqtt", "install"]
    for key, value in options.items():
        if key in _FLAGS:
            words.append(f"--{key}")
            continue
        for item in value if key in _LISTENERS else [value]:
            words += [f"--{key}", item]
    return shlex.join(words)


def _has_ipv6() -> bool:
    with suppress(OSError), socket.socket(socket.AF_INET6) as trial:
        trial.bind(("::1", 0))
        return True
    return False


def _check_service() -> None:
    if not mosquitto.is_installed():
        raise click.UsageError(f"this host has no {mosquitto.UNIT}; for any other broker, use a bridge")
    if os.geteuid() != 0:
        raise click.UsageError("only root can stop and start mosquitto; use sudo")


def _check_ports(options: Options) -> None:
    """Raise UsageError if mosquitto could not listen."""
    listeners = [text for key in _LISTENERS for text in options.get(key, ())]
    for address in map(parse_address, listeners or [f"127.0.0.1:{PORT}"]):
        try:
            socket.create_connection((address.host, address.port), PROBE_S).close()
        except OSError:
            continue
        how = "run kv mqtt uninstall, or give the house's broker another port"
        raise click.UsageError(f"mosquitto's port {address.port} is in use; {how}")


def _checked(key: str, file: FilePath) -> bytes:
    """Read one of mosquitto's files. Raises UsageError if the broker would refuse it."""
    data = read_logins(file)
    try:
        if key == "users":
            parse_password_file(data)
        elif key == "acl":
            Acl(decode_text(data))
    except ValueError as error:
        raise click.UsageError(f"{file}: {error}") from None
    return data


def _store(folder: FilePath, files: dict[str, bytes]) -> Iterator[Row]:
    """Write files into the broker's folder, the only one that its service can read."""
    Places.chosen(False).make_agents_folder()
    make_private_folder(folder)
    for name, data in files.items():
        file = folder / name
        if file.exists() and file.read_bytes() != data:
            yield "note", f"the earlier {file} is kept as {file.replace(file.with_suffix('.old'))}"
        write_private(file, data)
    if "certfile" in files:
        yield "note", f"copy each renewed certificate and key to {folder}/certfile and {folder}/keyfile"


def _copy_if_newer(source: FilePath, target: FilePath) -> None:
    with suppress(FileNotFoundError):
        if source.stat().st_mtime > target.stat().st_mtime:
            rewrite(target.resolve(), source.read_bytes(), keep_mode=True)


@contextmanager
def _stopped() -> Iterator[None]:
    """Stop mosquitto, and start it again if the block fails or is interrupted."""
    was_running = mosquitto.is_running()
    try:
        mosquitto.stop()
        yield
    except BaseException:
        if was_running:
            mosquitto.start()
        raise


@contextmanager
def _as_one_line() -> Iterator[None]:
    try:
        yield
    except ClientError as error:
        raise click.ClickException(str(error)) from None
    except OSError as error:
        if error.filename is None:
            raise
        raise click.ClickException(f"{error.filename}: {error.strerror}") from None
