"""Gives a channel what an admin has entered on the page: the permission to contact its server, and its login.

``@.allowed.notify`` lists servers as ``--allow`` does. It counts only in a secured cluster, and only if an operator
has written it, so those who may merely configure channels cannot name a new server.

A token or password stays in the agent's folder. It counts for as long as the server's entry in ``secrets.yaml``, if
there is one, is the one that it has replaced.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from contextlib import suppress
from typing import Any, Final, Literal

import anyio
import anyio.to_thread
import msgspec

from kvagents.framework import Failed, Link, Machine, Question
from kvagents.framework.toolbox.origins import ALLOW, is_allowed, parse_allowed
from kvagents.notify.config import Target
from kvagents.notify.delivery import check_allowed, server_of
from kvnode.client import Client, KvError
from kvnode.client.points import visible
from kvnode.core.path import ROOT, Path
from kvnode.data.system.private_files import write_private
from kvnode.model.applied import digest

ALLOWED: Final = Path(("@", "allowed", "notify"))
FILE: Final = "entered-secrets.json"
READ_S: Final = 3.0
_Login = dict[Literal["token", "user", "password"], str]


class _Entered(msgspec.Struct):
    login: dict[str, str]
    replaces: str
    """The hash of what ``secrets.yaml`` had."""


class _MachineWithLogins(Machine):
    def secret(self, name: str) -> Mapping[str, Any]:
        written = super().secret(name)
        entered = self._entered().get(name)
        if entered is None or entered.replaces != digest(ROOT, written):
            return written
        return {**written, **entered.login}

    def enter(self, name: str, login: dict[str, str]) -> None:
        entered = self._entered() | {name: _Entered(login, digest(ROOT, super().secret(name)))}
        try:
            self.data.mkdir(mode=0o700, parents=True, exist_ok=True)
            write_private(self.data / FILE, msgspec.json.encode(entered))
        except OSError as error:
            raise Failed("secrets", f"the login cannot be stored in {self.data}: {error.strerror}") from None

    def _entered(self) -> dict[str, _Entered]:
        file = self.data / FILE
        try:
            return msgspec.json.decode(file.read_bytes(), type=dict[str, _Entered])
        except FileNotFoundError:
            return {}
        except (OSError, msgspec.DecodeError):
            raise Failed("secrets", f"{file} cannot be read: delete it, and enter the logins again") from None


class Access:
    """One channel's `machine`: that of the agent, with what was entered on the page."""

    def __init__(self, target: Target, link: Link) -> None:
        self._target: Final = target
        self._link: Final = link
        self._options: Final = dict(link.machine.options)
        self.machine: Final = _MachineWithLogins(link.machine.data, link.machine.secrets, self._options)

    async def check(self) -> None:
        """Raise Failed unless the server is allowed. While the node is away, its last answer holds."""
        by_option = self._link.machine.options.get(ALLOW.key, ())
        if not is_allowed(server_of(self._target), by_option) and self._link.kv.is_connected:
            with anyio.move_on_after(READ_S), suppress(KvError):
                self._options[ALLOW.key] = {*by_option, *await _allowed_by_admin(self._link.kv)}
        check_allowed(self._target, self.machine)

    async def take_secret(self, question: Question) -> AsyncIterator[bool]:
        """Store the login in a question, if it has one. Raises Failed."""
        try:
            login = {str(key): text for key, text in msgspec.convert(dict(question), _Login).items()}
        except msgspec.ValidationError:
            raise Failed("bad_request", "expected a token, or a user and a password") from None
        if login:
            if not await _is_operator(self._link.kv, question.user):
                raise Failed("denied", "only an admin can enter a login")
            server = server_of(self._target)
            name = f"http://{server}" if server.scheme == "http" else str(server)
            await anyio.to_thread.run_sync(self.machine.enter, name, login)
        yield True


async def _is_operator(kv: Client, user: str | None) -> bool:
    """Return True for an admin of a secured cluster. None is the owner of a node, at its socket."""
    if await kv.trust.get() is None:
        return False
    return user is None or (await kv.trust.rights(user)).operator


async def _allowed_by_admin(kv: Client) -> frozenset[tuple[str, int]]:
    entry = await visible(kv, ALLOWED)
    if entry is None or not await _is_operator(kv, entry.principal):
        return frozenset()
    servers = entry.value if isinstance(entry.value, list) else [entry.value]
    try:
        return parse_allowed(" ".join(map(str, servers)))
    except ValueError as error:
        raise Failed("not_allowed", f"{ALLOWED}: {error}") from None
