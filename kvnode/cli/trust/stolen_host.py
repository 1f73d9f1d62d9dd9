"""Lists what a thief finds on a host or in its backup, from the places in :mod:`.secret_entries`."""

from __future__ import annotations

import shlex
from collections.abc import Iterator

from kvnode.cli.trust.secret_entries import (
    ADMIN_FOLDER,
    FILES,
    OWN_FILES,
    RECOVERY_CODE,
    SUBTREES,
    SecretPlace,
    holds_secret,
    subtree_of,
)
from kvnode.client import Client
from kvnode.client.points import visible
from kvnode.core.path import ROOT, Path
from kvnode.data.text.value_text import to_data
from kvnode.model.health import HEALTH, HostHealth
from kvnode.security.logins import TOKEN
from kvnode.security.statements import LOGIN
from kvnode.security.trustset import TrustSet


def passwords_in(trust: TrustSet) -> list[tuple[str, str]]:
    """Return the user and the label of each password. A token is too long to be guessed from its hash."""
    names = [name for name in trust.names(LOGIN) if (trust.value(LOGIN, name) or {}).get("scheme") != TOKEN]
    return [(user, label) for user, _, label in (name.partition(".") for name in names)]


async def exposed_secrets(client: Client, trust: TrustSet, host: str) -> list[SecretPlace]:
    """Return the secrets to replace."""
    report = await visible(client, HEALTH / (host,))
    health = None if report is None else HostHealth.from_value(report.value)
    return [*_passwords(trust), *await _in_tree(client), *_in_files(health)]


async def secrets_in_backup(client: Client, trust: TrustSet) -> list[SecretPlace]:
    """Return the secrets in a host's backup that new keys for the cluster do not replace."""
    return [*_passwords(trust), *await _in_tree(client), *OWN_FILES]


def _passwords(trust: TrustSet) -> Iterator[SecretPlace]:
    for user, label in passwords_in(trust):
        command = shlex.join(["kv", "user", "password", user, "--label", label])
        yield SecretPlace(f"{user} {label}, whose hash it had", f"run {command}")


async def _in_tree(client: Client) -> list[SecretPlace]:
    paths: dict[Path, None] = {}
    for top in (Path(("@",)), ROOT):
        async with client.tree(top) as rows:
            paths |= {row.path: None async for row in rows if holds_secret(row.path, to_data(row.value))}
    tops = set(map(subtree_of, paths))
    places = [place for top, place in SUBTREES.items() if top in tops and place.remedy]
    for path in paths:
        if subtree_of(path) is None:
            places.append(SecretPlace(f"the key or secret address at {path}", "replace it where it was issued"))
    return places


def _in_files(health: HostHealth | None) -> Iterator[SecretPlace]:
    """Only the host of a house reports whether it has the admin's files."""
    yield from FILES
    if health is None or health.has_admin_key:
        yield ADMIN_FOLDER
    if health is not None and health.has_recovery_code:
        yield RECOVERY_CODE
