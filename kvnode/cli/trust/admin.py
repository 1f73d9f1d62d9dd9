"""Loads the admin key of a secured cluster and signs with it.

A statement replaces the whole value of a name, such as all rules of a group. Commands that share a key therefore take
turns: each locks the key's folder before it reads the trust set, and unlocks it once the node has the new statements.
"""

from __future__ import annotations

import os
import sys
import time
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from typing import TYPE_CHECKING, Any, Final

from kvnode.cli.connecting.session import CommandSession, open_session
from kvnode.cli.errors import CliError, Exit, reported
from kvnode.cli.settings import GlobalOptions
from kvnode.cli.trust.key_files import admin_folder
from kvnode.data.system.folder_lock import FolderLock
from kvnode.data.system.private_files import make_private_folder
from kvnode.data.system.prompts import ask_secret

if TYPE_CHECKING:
    from kvnode.client import Client
    from kvnode.security.identity import Identity
    from kvnode.security.keys import PrivateKey
    from kvnode.security.trustset import TrustSet

_ORDER: Final = 0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551
"""The order of the curve P-256. A private key must be less than this."""
_ELSEWHERE: Final = (
    "run this on the host and as the user that secured the cluster; kv cluster members lists the admins; "
    "if that host is down, make a key here with kv cluster recover"
)
_FOLDER_ELSEWHERE: Final = _ELSEWHERE.replace("run this on", "apply a copy of this folder on")


def now_us() -> int:
    """Return the Unix time in microseconds."""
    return time.time_ns() // 1000


def owner_of(secret: bytes) -> PrivateKey:
    """Derive the owner's key, which exists only in the recovery code."""
    from hashlib import sha512

    from kvnode.security.keys import PrivateKey

    return PrivateKey.from_number(int.from_bytes(sha512(b"kvnode owner\0" + secret).digest()) % (_ORDER - 1) + 1)


def own_label() -> str:
    """Return a label for an admin key that names its user and host."""
    import getpass
    import platform

    try:
        user = getpass.getuser()
    except (KeyError, OSError):  # a user id without an account, as in containers
        user = str(os.getuid())
    return f"{user}@{platform.node()}"


def read_secret(what: str, *, confirm: bool = False) -> str:
    """Ask for a secret at the terminal, or read one line from a pipe."""
    if not sys.stdin.isatty():
        return sys.stdin.readline().rstrip("\r\n")
    text = ask_secret(what)
    if confirm and ask_secret("again") != text:
        raise CliError("the two entries do not match", Exit.USAGE)
    return text


def is_admin() -> bool:
    """Return True if this user has an admin key on this host."""
    return (admin_folder() / "key.pem").exists()


def is_admin_of(trust: TrustSet) -> bool:
    """Return True if this user has an admin key of that cluster on this host. This needs no passphrase."""
    from kvnode.security.identity import TRUST, set_of
    from kvnode.security.statements import StatementError, decode_all

    try:
        return is_admin() and set_of(decode_all((admin_folder() / TRUST).read_bytes())).cluster == trust.cluster
    except (OSError, StatementError):
        return False


def can_sign_unattended() -> bool:
    """Return True if this user has an admin key on this host, and it has no passphrase."""
    return is_admin() and b"ENCRYPTED PRIVATE KEY" not in (admin_folder() / "key.pem").read_bytes()


def load_admin() -> Identity:
    """Load the admin key and its copy of the trust set. Raises CliError if it is missing or unreadable."""
    from kvnode.security.identity import Identity, IdentityError

    folder = admin_folder()
    with reported(IdentityError, code=Exit.REFUSED):
        found = Identity.load(folder, lambda: read_secret("passphrase of the admin key").encode())
    if found is None:
        raise CliError(f"no admin key in {folder}; {_ELSEWHERE}", Exit.REFUSED)
    return found


async def without_key_advice(client: Client, *, folder_on: str | None = None) -> str:
    """Return what a user without the admin key can do. In a house, the health reports say which hosts have one.

    For a command that applies a folder, `folder_on` is the host that has it, or empty for another machine.
    """
    from kvnode.client import KvError
    from kvnode.model.health import HEALTH, HostHealth

    elsewhere = _ELSEWHERE if folder_on is None else _FOLDER_ELSEWHERE
    try:
        if await client.trust.get() is None:
            return "the cluster is not secured; run kv cluster secure first"
        async with client.tree(HEALTH) as rows:
            reports = {str(row.path[-1]): HostHealth.from_value(row.value) async for row in rows}
        status = await client.status()
    except KvError:
        return elsewhere
    holders = sorted(host for host, report in reports.items() if report is not None and report.has_admin_key)
    if not holders or "peers" not in status:
        return elsewhere
    heard = {client.node, *(peer["name"] for peer in status["peers"] if peer.get("reachable"))}
    heard -= {host for host, seen in status.get("hosts", {}).items() if seen["role"] == "unheard"}
    if usable := [host for host in holders if host in heard]:
        if folder_on is None:
            how = f"run this on {' or '.join(usable)}"
        elif folder_on in usable:
            how = f"run this on {folder_on}"
        else:
            how = f"copy this folder to {' or '.join(usable)}, and run kv apply on that copy"
        return f"{how}, as the user that secured the cluster; or make another key here with kv cluster recover"
    return f"{holders[0]} has it, but is down; make one here with kv cluster recover, which asks for the recovery code"


def refuse_second_admin() -> None:
    """Raise CliError if this user already has an admin key."""
    if is_admin():
        raise CliError(
            f"an admin key already exists in {admin_folder()}; to add hosts, use kv cluster invite; "
            "to start another cluster, move that folder away",
            Exit.REFUSED,
        )


async def create_admin(key: PrivateKey, trust: TrustSet) -> Identity:
    """Save a new admin key. Raises CliError if there is one, which another command may just have created."""
    from kvnode.security.identity import Identity

    folder = admin_folder()
    make_private_folder(folder)
    async with FolderLock(folder):
        refuse_second_admin()
        return Identity.create(folder, key, trust)


def discard_admin() -> None:
    """Delete a new admin key that the node has refused. It would block the next attempt."""
    from kvnode.security.identity import KEY, TRUST

    folder = admin_folder()
    for name in (KEY, TRUST):
        (folder / name).unlink()
    with suppress(OSError):  # it may also hold a recovery code
        folder.rmdir()


def catch_up(admin: Identity, held: Sequence[TrustSet]) -> None:
    """Merge the saved trust set and those of the nodes into the admin's. The caller has locked the key's folder.

    Raises CliError unless the key is valid in the nodes' cluster.
    """
    from kvnode.security.identity import IdentityError

    with reported(IdentityError, code=Exit.REFUSED):
        admin.reload()
    for trust in held:
        if trust.cluster != admin.trust.cluster:
            raise CliError(f"the admin key in {admin.folder} belongs to another cluster", Exit.REFUSED)
        admin.take(trust)
    if admin.key.id not in admin.trust.admins():
        raise CliError(f"the admin key in {admin.folder} has been removed from the cluster", Exit.REFUSED)


async def held_by(link: CommandSession) -> TrustSet:
    """Fetch the node's trust set. Raises CliError if the node is not in a secured cluster."""
    with link.limit():
        trust = await link.client.trust.get()
    if trust is None:
        raise CliError(f"{link.client.node} is not in a secured cluster; run kv cluster secure first", Exit.REFUSED)
    return trust


async def is_unlocked(link: CommandSession, trust: TrustSet) -> bool:
    """Return True if the secured node still admits programs without a key."""
    from kvnode.security.statements import SETTING

    if not (trust.value(SETTING, "plain") or {}).get("allowed"):
        return False
    with link.limit():
        return not (await link.client.status()).get("locked")


class Admin:
    """An admin session. Read and sign only during a :meth:`turn`."""

    def __init__(self, link: CommandSession, identity: Identity) -> None:
        self._link: Final = link
        self._identity: Final = identity
        self._lock: Final = FolderLock(identity.folder)

    @asynccontextmanager
    async def turn(self) -> AsyncIterator[None]:
        """Keep other commands from using the key during the block, which starts with an up-to-date trust set."""
        async with self._lock:
            await self._catch_up()
            yield

    @asynccontextmanager
    async def paused(self) -> AsyncIterator[None]:
        """Let other commands have their turn during a long wait. The trust set may be different afterwards."""
        self._lock.release()
        yield
        await self._lock.acquire()
        await self._catch_up()

    async def _catch_up(self) -> None:
        catch_up(self._identity, [await held_by(self._link)])
        with self._link.limit():
            await self._link.client.trust.put(self.trust)  # the node may have missed some statements

    @property
    def trust(self) -> TrustSet:
        """The trust set."""
        return self._identity.trust

    @property
    def id(self) -> bytes:
        """The ID of the admin key."""
        return self._identity.key.id

    @property
    def key(self) -> PrivateKey:
        """The admin key."""
        return self._identity.key

    def save(self) -> None:
        """Save the trust set."""
        self._identity.save()

    async def sign(self, kind: str, name: str, *values: Mapping[str, Any] | None) -> None:
        """Sign values for a name (None removes it) and hand them to the node together. Raises CliError."""
        await self.sign_together([(kind, name, value) for value in values])

    async def sign_together(self, changes: Sequence[tuple[str, str, Mapping[str, Any] | None]]) -> None:
        """Like :meth:`sign` for several kinds and names, so that a command cannot stop between them."""
        from kvnode.security.statements import StatementError

        with reported(StatementError, code=Exit.REFUSED):
            statements = [self.trust.sign(self._identity.key, *change, now_us()) for change in changes]
        self._identity.save()
        with self._link.limit():
            refused = await self._link.client.trust.put(statements)
        if refused:
            raise CliError(f"the node refused the change: {refused[0]}", Exit.REFUSED)

    async def change(self, kind: str, name: str, value: Mapping[str, Any]) -> None:
        """Replace a value. The old one is removed first, so that a late copy, which may allow more, cannot win."""
        old = self.trust.value(kind, name)
        if old != value:
            await self.sign(kind, name, *([] if old is None else [None]), value)

    async def admit(self, kind: str, name: str, key: bytes) -> TrustSet:
        """Make `key` the only key of a node or user. Returns their copy of the set: users get no password hashes."""
        from kvnode.security.statements import LOGIN, NODE

        await self.change(kind, name, {**(self.trust.value(kind, name) or {}), "key": key})
        return self.trust if kind == NODE else self.trust.copy(without=LOGIN)

    async def remove_user(self, name: str, login: str | None = None) -> None:
        """Remove a user with their logins and their grant, or only one `login`. Raises CliError."""
        from kvnode.security.statements import GRANT, LOGIN, USER

        logins = [label for label in self.trust.names(LOGIN) if label.partition(".")[0] == name]
        if login is not None:
            if f"{name}.{login}" not in logins:
                raise CliError(f"{name} has no login {login!r}", Exit.NOT_FOUND)
            await self.sign(LOGIN, f"{name}.{login}", None)
            return
        if self.trust.value(USER, name) is None:
            raise CliError(f"no user {name!r}", Exit.NOT_FOUND)
        removed = [(USER, name), *((LOGIN, label) for label in logins)]
        if self.trust.value(GRANT, name) is not None:
            removed.append((GRANT, name))
        await self.sign_together([(kind, own, None) for kind, own in removed])

    async def grant(self, name: str, rules: Sequence[list[Any]]) -> list[Any]:
        """Add rules to the grant of a user or group. Returns all its rules."""
        from kvnode.security.statements import GRANT

        old = self.trust.value(GRANT, name) or {}
        replaced = [rule[:3] for rule in rules]
        joined = [*(rule for rule in old.get("rules", ()) if rule[:3] not in replaced), *rules]
        await self.sign(GRANT, name, {**old, "rules": joined})
        return joined


async def _advice_of_node(settings: GlobalOptions) -> str:
    from kvnode.client import KvError

    advice = _ELSEWHERE
    try:
        async with open_session(settings) as link:
            with link.limit():
                advice = await without_key_advice(link.client)
    except* (KvError, CliError, OSError):
        pass  # the missing key is the thing to report
    return advice


@asynccontextmanager
async def administering(settings: GlobalOptions) -> AsyncIterator[tuple[CommandSession, Admin]]:
    """Open a node session as the admin, for one turn. Raises CliError if the key is missing or no longer valid."""
    if not is_admin():
        raise CliError(f"no admin key in {admin_folder()}; {await _advice_of_node(settings)}", Exit.REFUSED)
    identity = load_admin()
    async with open_session(settings) as link:
        admin = Admin(link, identity)
        async with admin.turn():
            yield link, admin
