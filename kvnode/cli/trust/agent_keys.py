"""The keys of agents in a secured cluster.

Each host's instance of an agent has its own key, and therefore its own user. They share their rights as the group
KIND-NAME. A key never leaves its host: where there is no admin key, the public half waits in the tree, at
``@.newcomers.KIND.NAME.HOST``, until an admin signs it.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path as FilePath
from typing import TYPE_CHECKING, Final

from kvnode.building.access.agent_rights import agent_rules
from kvnode.cli.errors import Exit, reported
from kvnode.cli.trust.accounts import refuse_person_as_agent, set_user
from kvnode.cli.trust.admin import Admin
from kvnode.core.path import Path
from kvnode.data.system.private_files import make_private_folder, write_private
from kvnode.security.identity import Identity, IdentityError
from kvnode.security.keys import PrivateKey
from kvnode.security.statements import LOGIN, NODE, USER
from kvnode.security.trustset import TrustSet

if TYPE_CHECKING:
    from kvnode.client import Client

NEWCOMERS: Final = Path(("@", "newcomers"))
WAITING_KEY: Final = "waiting-key.pem"
"""The file in an agent's folder that has its key until an admin has signed it."""


def group_of(kind: str, name: str) -> str:
    """Return the group of an agent's users, or without `name` of a server's."""
    return re.sub(r"[^A-Za-z0-9_-]", "-", f"{kind}-{name}" if name else kind)


def user_in(folder: FilePath, trust: TrustSet) -> str | None:
    """Return the user whose key is in a folder, or None unless the cluster accepts such a key."""
    try:
        held = Identity.load(folder)
    except IdentityError:
        return None
    known = None if held is None else trust.whose(held.key.public)
    return None if known is None else known[1]


async def enrol_agent(
    admin: Admin,
    kind: str,
    name: str,
    host: str,
    folder: FilePath,
    *,
    operator: bool = False,
    groups: Sequence[str] = (),
) -> str:
    """Give an agent a user and a key in its folder, unless it has a valid one. Returns the name that grants go to."""
    group = group_of(kind, name)
    if (user := user_in(folder, admin.trust)) is not None:
        return group if group in (admin.trust.value(USER, user) or {}).get("groups", ()) else user
    key = PrivateKey.generate()
    await add_user(admin, kind, name, host, key.public, operator=operator, groups=groups)
    _keep(folder, key, admin.trust)
    return group


async def add_user(
    admin: Admin, kind: str, name: str, host: str, key: bytes, *, operator: bool = False, groups: Sequence[str] = ()
) -> None:
    """Sign the user of one host's instance, as a member of the agent's group and of `groups`."""
    group = group_of(kind, name)
    user = f"{group}-{host}".replace(".", "-")
    for grantee in (group, user):
        refuse_person_as_agent(admin.trust, grantee)
    await admin.grant(group, agent_rules(kind, name or host))
    value = {"groups": [group, *groups], "key": key, "host": host, "operator": operator}
    await set_user(admin, user, value)


def _keep(folder: FilePath, key: PrivateKey, trust: TrustSet) -> None:
    Identity.create(folder, key, trust.copy(without=LOGIN))
    (folder / WAITING_KEY).unlink(missing_ok=True)


async def ask_for_admission(client: Client, kind: str, name: str, folder: FilePath) -> None:
    """Put a key of the agent before the admins. `client` is on the Unix socket of this host's node."""
    file = folder / WAITING_KEY
    if not file.exists():
        make_private_folder(folder)
        write_private(file, PrivateKey.generate().pem())
    await client.set(NEWCOMERS / (kind, name, client.node), _waiting_key(folder).public, if_changed=True)


def take_if_admitted(folder: FilePath, trust: TrustSet) -> bool:
    """Make the waiting key in a folder the agent's own, if an admin has signed it. Returns True if so."""
    if not (folder / WAITING_KEY).exists():
        return False
    key = _waiting_key(folder)
    if trust.whose(key.public) is None:
        return False
    _keep(folder, key, trust)
    return True


def _waiting_key(folder: FilePath) -> PrivateKey:
    with reported(ValueError, code=Exit.FAILED):
        return PrivateKey.read(folder / WAITING_KEY)


async def waiting_keys(client: Client, trust: TrustSet, kind: str, name: str) -> dict[str, bytes]:
    """Return the keys that wait for an admin, by host. Only a member's own socket can put one there."""
    keys = {}
    async with client.tree(NEWCOMERS / (kind, name)) as rows:
        async for row in rows:
            is_by_host = row.principal is None and row.path[-1] == row.node
            if is_by_host and isinstance(row.value, bytes) and trust.value(NODE, row.node) is not None:
                keys[row.node] = row.value
    return keys
