"""Logins that outlast a restart of the server, and a change of host.

The node wants a user's password on each new connection. It is kept here, encrypted with a key that only the browser's
cookie yields, so neither this file nor the cookie reveals it alone. A copy in the tree lets other hosts take over.
"""

from __future__ import annotations

import json
import logging
from hashlib import sha256
from pathlib import Path
from typing import TYPE_CHECKING, Final

import anyio
import anyio.to_thread
import msgspec

from kvnode.client import Client, KvError, NotFound
from kvnode.core.path import Path as TreePath
from kvnode.data.clock import SET_SINCE_S, SYSTEM, Clock
from kvnode.data.system.private_files import write_private

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.ciphers.aead import AESGCM

log: Final = logging.getLogger(__name__)

FILE: Final = "logins.json"
LOGINS: Final = TreePath(("@", "logins"))
KEPT_S: Final = 30 * 24 * 3600.0
"""An unused login ends after this time."""
MAX_PER_USER: Final = 16
_SAVE_EVERY_S: Final = 24 * 3600.0
_NONCE: Final = bytes(12)
"""Each key encrypts a single message."""


class _Login(msgspec.Struct):
    user: str
    sealed: bytes
    used: float
    is_shared: bool = False
    """True once the tree has had a copy. If that is gone, the user has logged out on another host."""


class Remembered:
    """The logins of browsers, by their cookies. Without a `folder` they are kept in memory only.

    With `kv`, they are shared with other hosts, as far as the node allows.
    """

    def __init__(self, folder: Path | None = None, clock: Clock = SYSTEM, kv: Client | None = None) -> None:
        self._kv: Final = kv
        self._file: Final = None if folder is None else folder / FILE
        self._clock: Final = clock
        self._saving: Final = anyio.Lock()
        self._logins: dict[str, _Login] = {}
        try:
            if self._file is not None and self._file.exists():
                self._logins = msgspec.json.decode(self._file.read_bytes(), type=dict[str, _Login])
        except (OSError, msgspec.DecodeError) as error:
            log.warning("everyone has to log in again: %s: %s", self._file, error)

    async def add(self, token: str, user: str, secret: str) -> None:
        """Remember a login. At the limit, the user loses the one that was used least recently."""
        own = [name for name, login in self._logins.items() if login.user == user]
        if len(own) >= MAX_PER_USER:
            oldest = min(own, key=lambda name: self._logins[name].used)
            del self._logins[oldest]
            await self._share(oldest)
        sealed = _cipher(token).encrypt(_NONCE, secret.encode(), user.encode())
        self._logins[_name(token)] = _Login(user, sealed, self._clock.wall())
        await self._share(_name(token))
        await self._save()

    async def refresh(self, token: str) -> None:
        """Learn of a login or a logout on another host."""
        name = _name(token)
        if self._kv is None or not token:
            return
        try:
            self._logins[name] = msgspec.convert((await self._kv.get(LOGINS / (name,))).value, _Login)
        except NotFound:
            if name in self._logins and self._logins[name].is_shared:
                del self._logins[name]
        except (KvError, msgspec.ValidationError) as error:
            log.debug("cannot read a login: %s", error)

    async def _share(self, name: str) -> None:
        """Write a login to the tree, or delete it there."""
        if self._kv is None:
            return
        try:
            if (login := self._logins.get(name)) is None:
                await self._kv.delete(LOGINS / (name,))
            else:
                value = msgspec.structs.asdict(login) | {"is_shared": True}
                await self._kv.set(LOGINS / (name,), value, ttl=KEPT_S)
                login.is_shared = True
        except KvError as error:
            log.debug("cannot share a login: %s", error)

    def find(self, token: str) -> tuple[str, str] | None:
        """Return the user and the password for a cookie."""
        login = self._logins.get(_name(token))
        if login is None or self._clock.trusted() - login.used > KEPT_S:
            return None
        from cryptography.exceptions import InvalidTag

        try:
            return login.user, _cipher(token).decrypt(_NONCE, login.sealed, login.user.encode()).decode()
        except InvalidTag:
            return None

    async def touch(self, token: str) -> None:
        """Note that a login is in use. A clock that is in doubt replaces no possible date."""
        login, clock = self._logins.get(_name(token)), self._clock
        if login is None or not clock.is_set() or (clock.doubt() and login.used >= SET_SINCE_S):
            return
        if abs(clock.wall() - login.used) > _SAVE_EVERY_S:
            login.used = clock.wall()
            await self._share(_name(token))
            await self._save()

    async def forget(self, token: str) -> None:
        """End a login."""
        if self._logins.pop(_name(token), None) is not None:
            await self._share(_name(token))
            await self._save()

    async def _save(self) -> None:
        if self._file is None:
            return
        with anyio.CancelScope(shield=True):
            async with self._saving:
                try:
                    await anyio.to_thread.run_sync(_write, self._file, msgspec.json.encode(self._logins))
                except OSError as error:  # a full disk must not lock anyone out
                    log.warning("logins cannot be saved: %s: %s", self._file, error.strerror)


def _write(file: Path, data: bytes) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    write_private(file, data)


def _name(token: str) -> str:
    return sha256(json.dumps(["name", token]).encode()).hexdigest()


def _cipher(token: str) -> AESGCM:
    from cryptography.hazmat.primitives.ciphers.aead import AESGCM  # several MB, which only logins need

    return AESGCM(sha256(json.dumps(["key", token]).encode()).digest())
