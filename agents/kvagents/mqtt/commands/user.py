"""``kv mqtt user``: the users of a password file."""

from __future__ import annotations

import os
import sys
from collections.abc import Mapping
from pathlib import Path as FilePath
from typing import Final

import asyncclick as click

from kvagents.framework.cli.console import AgentGroup, Console, parameters
from kvagents.framework.cli.listing import Rows, listing
from kvagents.mqtt.files import read_logins
from kvagents.mqtt.passwords import (
    SALT_BYTES,
    Hash,
    PasswordFileError,
    name_problem,
    parse_password_file,
    password_file,
)
from kvnode.data.system.folder_lock import FolderLock
from kvnode.data.system.private_files import rewrite
from kvnode.data.system.prompts import ask

USERS: Final = click.Option(["--users"], metavar="FILE", required=True, help="The password file.")

user: Final = AgentGroup(
    "user",
    help="Manage a password file. A running broker reloads it automatically.",
    examples=("kv mqtt user add anna --users mqtt-users",),
)


def _read(path: FilePath, *, missing_ok: bool = False) -> dict[str, Hash]:
    try:
        return parse_password_file(read_logins(path))
    except FileNotFoundError:
        if missing_ok:
            return {}
        raise click.UsageError(f"{path}: no such file; create it with 'kv mqtt user add'") from None
    except (OSError, PasswordFileError) as error:
        raise click.UsageError(f"{path}: {error}") from None


def _write(path: FilePath, users: Mapping[str, Hash]) -> None:
    """Replace the file atomically, keeping owner and mode. A new file is private to its folder's owner."""
    try:
        rewrite(path, password_file(users).encode(), keep_mode=True)
    except OSError as error:
        raise click.UsageError(f"{path}: {error.strerror}") from None


def _turn(path: FilePath) -> FolderLock:
    """Return the lock that keeps commands from overwriting each other's changes to the file."""
    if not path.parent.is_dir():
        raise click.UsageError(f"{path}: No such file or directory")
    return FolderLock(path.parent)


@user.subcommand("add", examples=("kv mqtt user add anna --users mqtt-users",))
@click.argument("name")
@parameters(USERS)
async def _add(console: Console, name: str, users: str) -> None:
    """Add a user or change a password. The password is prompted for, or read from standard input."""
    if problem := name_problem(name):
        raise click.UsageError(problem)
    path = FilePath(users)
    _read(path, missing_ok=True)  # report a damaged file before asking
    if sys.stdin.isatty():
        password = await ask(f"Password of {name}", hidden=True, twice=True)
    else:
        password = sys.stdin.readline().rstrip("\r\n")
    if not password:
        raise click.UsageError("the password must not be empty; it is read from the first line of standard input")
    hashed = Hash.of(password.encode(), os.urandom(SALT_BYTES))
    async with _turn(path):
        _write(path, _read(path, missing_ok=True) | {name: hashed})


@user.subcommand("remove", examples=("kv mqtt user remove anna --users mqtt-users",))
@click.argument("name")
@parameters(USERS)
async def _remove(console: Console, name: str, users: str) -> None:
    """Remove a user."""
    path = FilePath(users)
    async with _turn(path):
        known = _read(path)
        if known.pop(name, None) is None:
            raise click.UsageError(f"{path} has no user {name}")
        _write(path, known)


@user.subcommand("list", examples=("kv mqtt user list --users mqtt-users",))
@parameters(USERS)
@listing({"USER": "user", "HASH": "hash"}, empty="no users")
async def _list(console: Console, users: str) -> Rows:
    """List the users and the strength of their password hashes. Anyone who obtains the file can crack a weak hash
    quickly; set that password again to replace it.
    """
    known = _read(FilePath(users))
    return [{"user": name, "hash": "weak" if hashed.is_weak else "good"} for name, hashed in known.items()]
