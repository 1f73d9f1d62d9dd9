"""The findings of ``kv doctor`` about stored grants."""

from __future__ import annotations

import shlex
from collections.abc import AsyncIterator, Iterator
from contextlib import suppress
from typing import TYPE_CHECKING

from kvnode.cli.trust.access import read_losses
from kvnode.client import Refused
from kvnode.client.points import visible
from kvnode.data.text.wildcards import star_advice
from kvnode.model.login_policy import LOGIN_POLICIES, LoginPolicy
from kvnode.security.people import is_shared_with_gateway
from kvnode.security.rights import rules_in
from kvnode.security.statements import GRANT, USER
from kvnode.service import mosquitto

if TYPE_CHECKING:
    from kvnode.client import Client
    from kvnode.security.trustset import TrustSet


async def grant_findings(client: Client) -> AsyncIterator[tuple[str, str, str, str]]:
    """Yield a finding for each control that someone cannot use, each grant with a ``*``, and each shared account."""
    with suppress(Refused):
        if mosquitto.is_replaced() and await _has_no_kv_logins(client):
            way = f"run {mosquitto.HOW_TO_REPLACE} --login NAME, with the login of Home Assistant"
            yield "warning", "security", "the clients that came from mosquitto can switch devices below kv/", way
    try:
        trust = await client.trust.get()
    except Refused:
        return
    if trust is None:
        return
    for finding in (*_stars(trust), *_shared_accounts(trust)):
        yield finding
    with suppress(Refused):
        for loss, users in (await read_losses(client, trust)).items():
            yield "warning" if loss.is_accidental else "info", "security", f"{', '.join(users)} {loss}", loss.remedy


async def _has_no_kv_logins(client: Client) -> bool:
    """Release 1.0.0 gave ``kv/`` to all of mosquitto's clients. Only the owner knows which one is Home Assistant."""
    entry = await visible(client, LOGIN_POLICIES / (client.node,))
    return entry is not None and LoginPolicy.from_value(entry.value).kv_logins is None


def _shared_accounts(trust: TrustSet) -> Iterator[tuple[str, str, str, str]]:
    for name in trust.names(USER):
        if is_shared_with_gateway(trust, name):
            what = f"{name} is the account of both a person and a gateway, so each has the rights of the other"
            remove = shlex.join(("kv", "user", "remove", name))
            yield "warning", "security", what, f"run {remove}, repeat kv mqtt login, and invite the person again"


def _stars(trust: TrustSet) -> Iterator[tuple[str, str, str, str]]:
    """Releases up to 0.8 accepted a ``*`` in a pattern or an exception."""
    for name in trust.names(GRANT):
        for pattern, exceptions, mode, _ in rules_in(trust.value(GRANT, name) or {}):
            revoke = shlex.join(("kv", "revoke", name, mode, pattern.text))
            way = f"run {revoke}, and grant it again"
            if advice := star_advice(pattern.text):
                yield "warning", "security", f"in a right of {name} to {mode}, {advice}", way
            for exception in exceptions:
                if advice := star_advice(exception.text):
                    yield (
                        "warning",
                        "security",
                        f"{name} may {mode} {pattern.text} despite its exception: {advice}",
                        way,
                    )
