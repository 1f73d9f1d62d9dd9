"""Says what a command could not see. A node filters listings by the user's rights, so an empty one proves nothing."""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING, Final

from kvnode.cli.errors import CliError, Exit, complain
from kvnode.core.path import Path, Pattern, Wildcard

if TYPE_CHECKING:
    from kvnode.client import Client
    from kvnode.security.rights import Rights

_DETAILS: Final = frozenset({"about", "acknowledged", "sources", "types"})
"""Commands look these subtrees of ``@`` up to describe what they show."""
_WITH_VALUES: Final = frozenset({"commands", "holds", "mqtt", "status"})
"""The right on a value reveals parts of these."""


def sees_all(rights: Rights, top: Path) -> bool:
    """Return True if a listing of `top` is complete. One of the root is not expected to include ``@``."""
    return rights.operator or any(
        rule.mode == "read"
        and rule.pattern.elements == (*rule.pattern.prefix, Wildcard.MANY)
        and (rule.covers(top, "read") if top else not rule.pattern.prefix)
        and not any(_overlaps(left_out, top) for left_out in rule.except_)
        for rule in rights.rules
    )


def sees_some(rights: Rights, top: Path) -> bool:
    """Return False if a listing of `top` is empty whatever the tree holds."""
    is_system = top[:1] == ("@",)
    if rights.operator or (is_system and len(top) > 1 and top[1] in _WITH_VALUES):
        return True
    patterns = (rule.pattern for rule in rights.rules if rule.mode == "read")
    return any(_overlaps(one, top) and (one.prefix[:1] == ("@",) or not is_system) for one in patterns)


def _overlaps(pattern: Pattern, top: Path) -> bool:
    return all(ours == theirs for ours, theirs in zip(pattern.prefix, top, strict=False))


async def _rights(client: Client) -> Rights | None:
    """Return the rights of the client's user, or None if nothing limits it."""
    if client.user is None or "peers" in await client.status():
        return None
    return await client.trust.rights(client.user)


async def require(client: Client, top: Path, *, whole: bool = False) -> None:
    """Raise CliError if the user may read nothing of `top`, or with `whole` not all of it."""
    rights = await _rights(client)
    if rights is not None and not (sees_all if whole else sees_some)(rights, top):
        how = f"an admin can allow it: kv grant {client.user} read '{Pattern.below(top).text}'"
        raise CliError(f"{client.user} may not read {'all of ' if whole else ''}{top}; {how}", Exit.REFUSED)


async def tell_unseen(client: Client, tops: Collection[Path]) -> None:
    """Name those of these subtrees of which the user may not read everything."""
    tops = [top for top in tops if not (top[:1] == ("@",) and _DETAILS.intersection(top[1:2]))]
    tops = [top for top in tops if not any(top != other and other and top.is_below(other) for other in tops)]
    if not tops or (rights := await _rights(client)) is None:
        return
    hidden = [str(top) for top in tops if not sees_some(rights, top)]
    partly = [str(top) if top else "the tree" for top in tops if sees_some(rights, top) and not sees_all(rights, top)]
    if hidden:
        complain(f"not shown: {client.user} may not read {', '.join(hidden)}")
    if partly:
        complain(f"this may be incomplete: {client.user} may read only parts of {', '.join(partly)}")
