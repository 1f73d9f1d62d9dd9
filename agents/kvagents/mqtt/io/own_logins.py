"""A broker's own logins: follows its password file and its ACL file, and tells the cluster of them."""

from __future__ import annotations

import logging
from collections.abc import Callable
from pathlib import Path as FilePath
from typing import Final

import anyio
from msgspec.structs import replace

from kvagents.framework import CannotServe
from kvagents.mqtt.codec import Connect
from kvagents.mqtt.mosquitto_acl import Acl
from kvagents.mqtt.mosquitto_conf import text_of
from kvagents.mqtt.passwords import parse_password_file
from kvnode.client import Client, KvError
from kvnode.client.points import visible
from kvnode.data.clock import SYSTEM
from kvnode.model.login_policy import LOGIN_POLICIES, LoginPolicy

from .logins import Logins, PasswordFile

log: Final = logging.getLogger(__name__)

POLL_S: Final = 2.0
"""The files are read again this often, since nothing tells the broker of an edit. A new login works that soon."""


class OwnLogins:
    """Keeps the `policy` in step with the last valid version of each file."""

    def __init__(self, policy: LoginPolicy, users: FilePath | None = None, acl: FilePath | None = None) -> None:
        self.policy = policy
        self.on_names: Callable[[set[str]], None] = lambda names: None
        """Takes the names that have entered or left the password file."""
        readers = ((users, self._take_users), (acl, self._take_acl))
        self._readers: Final = {file: take for file, take in readers if file is not None}
        self._contents: Final[dict[FilePath, bytes]] = {}
        self._passwords: Final = None if users is None else Logins(PasswordFile(users).check, SYSTEM.steady)
        self._acl = Acl("")
        self._reported = ""

    async def __call__(self, packet: Connect, peer: str, *, overheard: bool = False) -> str | None:
        """See :class:`~.server.Login`. Without a password file, names are taken on trust."""
        if self._passwords is None or (self.policy.anonymous and not packet.username):
            return packet.username or ""
        return await self._passwords(packet, peer)

    def may(self, user: str, client: str, topic: str, *, write: bool) -> bool:
        """See :class:`~kvagents.mqtt.session.upstream.TopicRules`."""
        return self._acl.may(user, client, topic, write=write) or not self.policy.is_under_acl(user)

    async def load(self) -> None:
        """Read the files. Raises CannotServe."""
        problems = []
        for file, take in self._readers.items():
            try:
                data = await anyio.Path(file).read_bytes()
                if data != self._contents.get(file):
                    take(data)
                    self._contents[file] = data
            except (OSError, ValueError) as error:
                problems.append(f"{file}: {error.strerror if isinstance(error, OSError) else error}")
        if problems:
            raise CannotServe(problems[0])

    async def reload(self) -> None:
        """Like :meth:`load`, but only log a failure."""
        try:
            await self.load()
            self._reported = ""
        except CannotServe as error:
            if str(error) != self._reported:
                log.error("keeping the previous version of %s", error)
            self._reported = str(error)

    def _take_users(self, data: bytes) -> None:
        before = set(self.policy.names)
        self.policy = replace(self.policy, names=tuple(parse_password_file(data)))
        self.on_names(before ^ set(self.policy.names))

    def _take_acl(self, data: bytes) -> None:
        lines = text_of(data).splitlines()
        self._acl = Acl("\n".join(lines))
        rules = (line for line in map(str.strip, lines) if line and not line.startswith("#"))
        self.policy = replace(self.policy, acl="\n".join(rules))

    async def follow(self) -> None:
        """Reload the files until cancelled."""
        while self._readers:
            await anyio.sleep(POLL_S)
            await self.reload()

    async def publish(self, kv: Client, name: str) -> None:
        """Keep the policy in the tree, under the broker's name or that of its node. A node may come back empty."""
        async with anyio.create_task_group() as tasks:
            writing = anyio.CancelScope()
            async for node in kv.link_changes():
                writing.cancel()
                if node:
                    writing = anyio.CancelScope()
                    tasks.start_soon(self._write_changes, kv, name or node, writing)

    async def _write_changes(self, kv: Client, name: str, scope: anyio.CancelScope) -> None:
        path = LOGIN_POLICIES / (name,)
        written = None
        with scope:
            while written is None or self._readers:
                policy = self.policy
                try:
                    if policy != written and (policy != LoginPolicy() or await visible(kv, path) is not None):
                        await kv.set(path, policy.value(), if_changed=True)
                    written = policy
                except KvError as error:
                    log.debug("cannot publish the logins: %s", error)
                await anyio.sleep(POLL_S)
