"""The findings of ``kv doctor`` about stored grants."""

from __future__ import annotations

import shlex
from collections.abc import AsyncIterator, Iterator
from contextlib import suppress
from typing import TYPE_CHECKING

from kvnode.cli.trust.access import read_losses
from kvnode.client import Refused
from kvnode.data.text.wildcards import star_advice
from kvnode.security.rights import rules_in
from kvnode.security.statements import GRANT

if TYPE_CHECKING:
    from kvnode.client import Client
    from kvnode.security.trustset import TrustSet


async def grant_findings(client: Client) -> AsyncIterator[tuple[str, str, str, str]]:
    """Yield a finding for each control that someone cannot use, and each grant with a ``*``."""
    try:
        trust = await client.trust.get()
    except Refused:
        return
    if trust is None:
        return
    for finding in _stars(trust):
        yield finding
    with suppress(Refused):
        for loss, users in (await read_losses(client, trust)).items():
            yield "warning" if loss.is_accidental else "info", "security", f"{', '.join(users)} {loss}", loss.remedy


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
