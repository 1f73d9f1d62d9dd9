"""Authenticates users of a secured cluster by password or token, and applies their path rights to topics.

All of this comes from the trust set. A broker connected to its node's Unix socket sees the whole set, and checks it
with the same functions as the node.
"""

from __future__ import annotations

import logging
import secrets
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from hashlib import blake2b
from typing import Any, Final

import anyio

from kvagents.framework.toolbox.topics import TYPED
from kvagents.mqtt.codec import Connect, Reason
from kvagents.mqtt.tree.paths import STATUSES, TopicError, path_of
from kvagents.mqtt.tree.typed import TypedValues
from kvagents.mqtt.tree.wills import Problem
from kvnode.building.access.authors import marked
from kvnode.building.access.child_guard import refusal_of_value
from kvnode.building.access.detours import paths_used
from kvnode.building.access.device_rights import with_devices
from kvnode.building.access.household import refusal_to_delete
from kvnode.client import Client, Del, KvError, Put
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.model.household import Household
from kvnode.model.login_policy import LoginPolicy
from kvnode.security.identity import set_of
from kvnode.security.last_use import place_of
from kvnode.security.logins import find_password, find_token, logins_of
from kvnode.security.rights import READ, WRITE, Rights, rights_of
from kvnode.security.statements import USER, Statement
from kvnode.security.trustset import TrustSet

from .login_uses import LoginUses
from .logins import Logins
from .own_logins import OwnLogins
from .server import LoginRefused, Server

log: Final = logging.getLogger(__name__)

POLL_S: Final = 1.0
"""The least interval between requests for the trust set that bring nothing new."""
FIRST_ANSWER_S: Final = 5.0
"""How long a client waits for a broker that has not reached its node yet."""
CATCH_UP_S: Final = 2.0
"""How long a client with an unknown secret waits for the node to say whether the secret is new."""
CATCH_UP_PAUSE_S: Final = 0.1
"""The least interval between such requests, however many clients are waiting."""


class ClusterUsers:
    """Follows the trust set. Once there is one, clients of `server` have to log in, as its users or as `own` logins."""

    def __init__(
        self,
        server: Server,
        problem: Problem,
        clock: Callable[[], float],
        values: TypedValues | None = None,
        own: OwnLogins | None = None,
    ) -> None:
        self._own: Final = own or OwnLogins(LoginPolicy())
        self._values: Final = values or TypedValues(lambda kind: None, SYSTEM.now)
        self._household: Final = Household(self._values.points)
        self._server: Final = server
        self._problem: Final = problem
        self._trust: TrustSet | None = None
        self._hash = b""
        self._answered: Final = anyio.Event()
        self._catch_up_wanted = anyio.Event()
        self._caught_up = anyio.Event()
        self._rights: dict[str, Rights] = {}
        self._revision = 0
        """That of the devices, when `_rights` was last emptied."""
        self.uses: Final = LoginUses(self._connected_logins)
        self._passwords: Final = Logins(self._check_password, clock)
        self._key: Final = secrets.token_bytes(16)
        self._matched: Final[dict[bytes, Mapping[str, Any]]] = {}
        """The logins that clients have used, by a keyed hash of name and secret."""

    def take_over(self) -> None:
        """From now on, ask each client for a login."""
        self._server.login = self
        self._server.broker.access, self._server.broker.wants_login = self, True

    async def run(self, kv: Client) -> None:
        """Follow the trust set until cancelled."""
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(self._catch_up_on_demand, kv)
            while True:
                known = self._hash
                was_answered = self._answered.is_set()
                retry_at = anyio.current_time() + POLL_S
                await self._update(kv, wait=was_answered)
                if self._hash == known and self._answered.is_set() == was_answered:  # a failure returns at once
                    await anyio.sleep_until(retry_at)

    async def _catch_up_on_demand(self, kv: Client) -> None:
        while True:
            await self._catch_up_wanted.wait()
            caught_up = self._caught_up
            self._catch_up_wanted, self._caught_up = anyio.Event(), anyio.Event()
            await self._update(kv, wait=False)
            caught_up.set()
            await anyio.sleep(CATCH_UP_PAUSE_S)

    async def _catch_up(self) -> None:
        """Wait until the trust set is as new as the node's is now. Without a node, the old one has to do."""
        self._catch_up_wanted.set()
        with anyio.move_on_after(CATCH_UP_S):
            await self._caught_up.wait()

    async def _update(self, kv: Client, *, wait: bool) -> None:
        try:
            self._hash = await kv.trust.update(self._take, self._hash, wait=wait)
            self._answered.set()
        except KvError as error:
            log.debug("the trust set cannot be read: %s", error)

    def _take(self, statements: list[Statement]) -> None:
        trust = set_of(statements)
        self._trust, self._rights = trust, {}
        self.take_over()
        outdated = []
        for connection in list(self._server.broker.connections):
            if connection.connect is None or self._is_own(connection.user):
                continue
            user = connection.user
            login = self._matched.get(self._digest(user, connection.connect.password or b""))  # none with a certificate
            if login is not None and login not in logins_of(trust, user):
                outdated.append(connection)
        self._server.review(lambda user: not self._is_own(user) and trust.value(USER, user) is None, outdated)

    def _is_own(self, user: str) -> bool:
        return self._own.policy.is_own(user)

    def _rights_of(self, user: str) -> Rights | None:
        if self._trust is None or self._is_own(user):
            return None
        if self._revision != self._values.points.revision:
            self._revision = self._values.points.revision
            self._rights = {name: rights for name, rights in self._rights.items() if not rights.follows_devices}
        if user not in self._rights:
            self._rights[user] = with_devices(rights_of(self._trust, user), lambda: self._household)
        rights = self._rights[user]
        has_left = rights.visit is not None and rights.visit.is_over(SYSTEM.now().timestamp())
        return Rights(()) if has_left else rights

    def may(self, user: str, topic: str, *, write: bool) -> bool:
        """See :class:`~kvagents.mqtt.session.Access`. The writes of a typed message also pass :meth:`refusal`."""
        rights = self._rights_of(user)
        if rights is None:
            return self._is_own(user)
        if not write and topic.startswith(f"{STATUSES}/"):
            topic = topic.removeprefix("$")
        try:
            path = path_of(topic)
        except TopicError:
            return False
        if not rights.may(path, WRITE if write else READ):
            return write and topic.startswith(TYPED) and self._may_command(rights, path)
        if topic.startswith(TYPED):
            return write or all(rights.may(member, READ) for member in self._values.groups.members(path))
        if write and rights.depends_on_devices:
            return self.refusal(user, Put(path, None)) is None
        return True

    def _may_command(self, rights: Rights, path: Path) -> bool:
        targets = paths_used(self._household, self._values.addressee(path), WRITE)
        return all(rights.may(target, WRITE) for target in targets)

    def may_leave(self, user: str, topic: str, payload: bytes) -> bool:
        """See :class:`~kvagents.mqtt.session.Access`. Any rule may be active by the time that a child's will is due."""
        rights = self._rights_of(user)
        if rights is None:
            return self._is_own(user)
        if not self.may(user, topic, write=True):
            return False
        if not topic.startswith(TYPED):
            return True
        if not rights.is_adult:
            return False
        path = path_of(topic)
        writes: list[Put | Del] = [Del(path)]
        if payload:
            with suppress(ValueError):  # that is reported when the will is due
                writes = [*self._values.writes(path, payload)]
        return not any(self.refusal(user, write) for write in writes)

    def refusal(self, user: str, write: Put | Del) -> str | None:
        """See :class:`~kvagents.mqtt.tree.admission.Roles`."""
        rights = self._rights_of(user)
        if rights is None:
            return None
        path = Path(write.path)
        if not rights.may(path, WRITE):
            return f"write {path}"
        if not rights.depends_on_devices or rights.is_agent:
            return None
        deletes_helper = isinstance(write, Del) and rights.is_for_everyday_use(path)
        if deletes_helper and (reason := refusal_to_delete(self._household, path)):
            return reason
        value = write.value if isinstance(write, Put) else None
        return refusal_of_value(self._household, rights, path, value, states=self._values.rule_states.items())

    def is_restricted(self, user: str) -> bool:
        """See :class:`~kvagents.mqtt.tree.admission.Roles`."""
        rights = self._rights_of(user)
        return rights is not None and not rights.is_adult

    def marked(self, user: str, author: str) -> str:
        """See :class:`~kvagents.mqtt.tree.admission.Roles`."""
        rights = self._rights_of(user)
        return author if rights is None else marked(author, rights)

    async def __call__(self, packet: Connect, peer: str, *, overheard: bool = False) -> str | None:
        """See :class:`~.server.Login`."""
        name = packet.username or ""
        if not self._is_own(name):
            await self._own.reload()  # it may have been added a moment ago
        is_own = self._is_own(name)
        user = await (self._own if is_own else self._log_in)(packet, peer, overheard=overheard)
        if user is None or is_own != self._is_own(name):
            return None
        if (place := self._place_of(user, packet)) is not None:
            self.uses.note(place)
        return user

    def _connected_logins(self) -> Iterator[Path]:
        for connection in self._server.broker.connections:
            if connection.connect is not None and (place := self._place_of(connection.user, connection.connect)):
                yield place

    def _place_of(self, user: str, packet: Connect) -> Path | None:
        """Return the place for the last use of a client's login, if it has one that is listed."""
        if self._trust is None:
            return None
        if user in self._own.policy.names:
            return place_of(user, None)
        login = self._matched.get(self._digest(user, packet.password or b""))
        return None if login is None else place_of(user, login)

    async def _log_in(self, packet: Connect, peer: str, *, overheard: bool = False) -> str | None:
        """Tokens and known passwords do not queue behind passwords being checked."""
        with anyio.move_on_after(FIRST_ANSWER_S):
            await self._answered.wait()
        if not self._answered.is_set():  # "wrong password" would make Home Assistant ask its owner for a new one
            raise LoginRefused(Reason.SERVER_UNAVAILABLE, "the broker has not reached its node yet")
        name, secret = packet.username or "", packet.password or b""
        if name and not self._recognize(name, secret):
            await self._catch_up()  # the login may have been made a moment ago
            if not self._recognize(name, secret):
                await self._passwords(packet, peer)
        login = self._matched.get(self._digest(name, secret))
        if login is None or login not in self._logins(name):
            return None
        if overheard and login.get("clear") is not True:
            why = f"a secret of {name} arrived unencrypted: replace it, and use TLS or kv user token --clear"
            self._problem(packet.client_id, "denied", why)
            return None  # the same answer as to a wrong one
        return name

    def _recognize(self, name: str, secret: bytes) -> bool:
        """Return True for a valid token, which is remembered, or a password that has been checked before."""
        digest = self._digest(name, secret)
        if token := find_token(self._logins(name), secret.decode(errors="replace")):
            self._matched[digest] = token
        return self._matched.get(digest) in self._logins(name)

    def _check_password(self, name: str, password: bytes) -> bool:
        """Runs in a worker thread."""
        found = find_password(self._logins(name), password.decode(errors="replace"))
        if found is not None:
            self._matched[self._digest(name, password)] = found
        return found is not None

    def _logins(self, name: str) -> list[Mapping[str, Any]]:
        return [] if self._trust is None else logins_of(self._trust, name)

    def _digest(self, name: str, secret: bytes) -> bytes:
        return blake2b(name.encode() + b"\0" + secret, key=self._key).digest()
