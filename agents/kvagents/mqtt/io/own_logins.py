"""A broker's own logins: follows its password file and its ACL file, and tells the cluster of them."""

from __future__ import annotations

import logging
from pathlib import Path as FilePath
from typing import Final

import anyio
from anyio import to_thread
from msgspec.structs import replace

from kvagents.framework import CannotServe
from kvagents.framework.toolbox.topics import TYPED
from kvagents.mqtt.codec import Connect
from kvagents.mqtt.files import read_logins
from kvagents.mqtt.mosquitto_acl import Acl
from kvagents.mqtt.passwords import Hash, parse_password_file
from kvagents.mqtt.session import Connection
from kvagents.mqtt.tree.paths import STATUSES
from kvnode.client import Client, KvError
from kvnode.client.points import visible
from kvnode.data.clock import SYSTEM
from kvnode.data.text.encodings import decode_text
from kvnode.model.login_policy import LOGIN_POLICIES, LoginPolicy

from .logins import Logins, PasswordFile
from .server import Server

log: Final = logging.getLogger(__name__)

POLL_S: Final = 2.0
"""The files are read again this often, since nothing tells the broker of an edit. A new login works that soon."""
STEADY_S: Final = 0.1
"""A changed file counts once it has stayed the same for this long. Half of it would remove users."""
_VALUES: Final = (TYPED, f"{STATUSES}/")


class OwnLogins:
    """Keeps the `policy` in step with the last valid version of each file.

    With `trusts_names`, a client needs no password for a name that is not in the password file.
    """

    def __init__(
        self,
        policy: LoginPolicy,
        users: FilePath | None = None,
        acl: FilePath | None = None,
        *,
        trusts_names: bool = False,
    ) -> None:
        self.policy = policy
        self._trusts_names: Final = trusts_names
        self._server: Server | None = None
        self._hashes: dict[str, Hash] = {}
        self._loading: Final = anyio.Lock()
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
        name = packet.username or ""
        if name not in self._hashes:
            await self.reload()  # it may have been added a moment ago
        checked = self._hashes.get(name)
        if checked is None and self._trusts_names:
            return name
        user = await self._passwords(packet, peer)
        if user is not None and checked != self._hashes.get(name):
            return await self._passwords(packet, peer)
        return user

    def watch_over(self, server: Server) -> None:
        """Apply the files to the stored sessions, and each later change to the clients."""
        self._server = server
        if not self.policy.cluster_users:
            server.review(lambda user: not self.policy.is_own(user))

    def may(self, user: str, client: str, topic: str, *, write: bool) -> bool:
        """See :class:`~kvagents.mqtt.session.upstream.TopicRules`."""
        if self.withholds(user, topic):
            return False
        return not self.policy.is_under_acl(user) or self._acl.may(user, client, topic, write=write)

    def withholds(self, user: str, topic: str) -> bool:
        """See :class:`~kvagents.mqtt.session.upstream.TopicRules`. A user of the cluster has grants instead."""
        if self.policy.kv_logins is None or not topic.startswith(_VALUES):
            return False
        has_cluster_rights = self._server is not None and self._server.broker.access is not None
        if has_cluster_rights and not self.policy.is_own(user):
            return False
        is_unproven = self._trusts_names and user not in self._hashes
        return is_unproven or self.policy.withholds_values(user)

    async def load(self) -> None:
        """Read the files. Raises CannotServe."""
        problems = []
        for file, take in self._readers.items():
            try:
                async with self._loading:
                    if (data := await self._changed_content(file)) is not None:
                        await take(data)
                        self._contents[file] = data
            except (OSError, ValueError) as error:
                problems.append(f"{file}: {error.strerror if isinstance(error, OSError) else error}")
        if problems:
            raise CannotServe(problems[0])

    async def _changed_content(self, file: FilePath) -> bytes | None:
        data = await to_thread.run_sync(read_logins, file)
        if file not in self._contents:
            return data
        if data == self._contents[file]:
            return None
        await anyio.sleep(STEADY_S)
        return data if data == await to_thread.run_sync(read_logins, file) else None

    async def reload(self) -> None:
        """Like :meth:`load`, but only log a failure."""
        try:
            await self.load()
            self._reported = ""
        except CannotServe as error:
            if str(error) != self._reported:
                log.error("keeping the previous version of %s", error)
            self._reported = str(error)

    async def _take_users(self, data: bytes) -> None:
        before = self._hashes
        self._hashes = parse_password_file(data)
        self.policy = replace(self.policy, names=tuple(self._hashes))
        if self._server is None:
            return
        removed = before.keys() - self._hashes.keys()
        if self.policy.cluster_users or self._trusts_names:  # a new name displaces those who have used it
            removed |= self._hashes.keys() - before.keys()
        certified = {client.user for client in self._server.broker.connections if client.is_certified}
        self._server.review(lambda user: user in removed and user not in certified)
        changed = {name for name, hashed in before.items() if hashed != self._hashes.get(name)}
        await self._check_again(self._server, changed)

    async def _check_again(self, server: Server, names: set[str]) -> None:
        """Disconnect the clients of these users, unless their password still fits: it may only have a new salt."""
        by_login: dict[tuple[str, bytes], list[Connection]] = {}
        for client in server.broker.connections:
            if client.user in names and client.connect is not None and not client.is_certified:
                by_login.setdefault((client.user, client.connect.password or b""), []).append(client)
        outdated = []
        for (name, password), clients in by_login.items():
            hashed = self._hashes.get(name)
            if hashed is None or not await to_thread.run_sync(hashed.fits, password):
                outdated += clients
        for name in names & self._hashes.keys():
            server.on_secret_changed(name)
        server.review(lambda user: False, outdated)

    async def _take_acl(self, data: bytes) -> None:
        lines = decode_text(data).splitlines()
        self._acl = Acl("\n".join(lines))
        rules = (line for line in map(str.strip, lines) if line and not line.startswith("#"))
        self.policy = replace(self.policy, acl="\n".join(rules))
        if self._server is not None:
            self._server.review(lambda user: False)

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
