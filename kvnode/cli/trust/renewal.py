"""Replaces every key of a cluster, as after the loss of a backup, which may hold even the recovery code.

The result is a new cluster with the users, logins and rights of the old one. It accepts nothing that the old one's
keys sign or prove.
"""

from __future__ import annotations

from kvnode.cli.trust.admin import is_admin, is_admin_of, now_us, refuse_second_admin
from kvnode.cli.trust.key_files import RECOVERY_FILE, admin_folder
from kvnode.cli.trust.owner_link import OWNER, add_link, is_link, page_of_link
from kvnode.data.system.folder_lock import FolderLock
from kvnode.data.system.private_files import make_private_folder
from kvnode.security.identity import Identity
from kvnode.security.keys import PrivateKey
from kvnode.security.statements import GRANT, LOGIN, SETTING, USER
from kvnode.security.trustset import TrustSet


def refuse_foreign_admin(old: TrustSet) -> None:
    """Raise CliError if the admin key that a renewal would overwrite belongs to another cluster."""
    if is_admin() and not is_admin_of(old):
        refuse_second_admin()


def carry_over(old: TrustSet, new: TrustSet, admin: PrivateKey) -> None:
    """Sign the users, logins, grants and settings of `old` into `new`, without users' keys and the owner's links."""
    for kind in (USER, LOGIN, GRANT, SETTING):
        for name in old.names(kind):
            value = {field: item for field, item in (old.value(kind, name) or {}).items() if field != "key"}
            if not (kind == LOGIN and is_link(name)):
                new.sign(admin, kind, name, value, now_us())


def users_with_keys(trust: TrustSet) -> list[str]:
    """Return the people and agents who need a new key after a renewal."""
    return [name for name in trust.names(USER) if "key" in (trust.value(USER, name) or {})]


async def replace_admin(key: PrivateKey, old: TrustSet, new: TrustSet) -> Identity:
    """Overwrite this user's admin key, and delete the old recovery code. If the owner had a link, write a new one."""
    folder = admin_folder()
    make_private_folder(folder)
    async with FolderLock(folder):
        if any(map(is_link, old.names(LOGIN))) and new.value(USER, OWNER) is not None:
            add_link(new, key, page_of_link() or "")
        (folder / RECOVERY_FILE).unlink(missing_ok=True)
        return Identity.create(folder, key, new)
