"""Changes the accounts of people and machines, without letting one pass for the other."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from kvnode.cli.errors import usage
from kvnode.data.clock import SYSTEM
from kvnode.security.logins import labelled_logins
from kvnode.security.people import has_role, with_entrances
from kvnode.security.rights import rights_of, visit_of
from kvnode.security.statements import LOGIN, USER

if TYPE_CHECKING:
    from kvnode.cli.trust.admin import Admin
    from kvnode.security.trustset import TrustSet


async def set_user(admin: Admin, name: str, value: Mapping[str, Any]) -> list[str]:
    """Add or replace a user, and return the warnings. Raises CliError.

    The logins of a removed user of this name, or of a visit that has ended, do not work again.
    """
    old = admin.trust.value(USER, name)
    visit = visit_of(old or {})
    is_back = visit is not None and visit.is_over(SYSTEM.now().timestamp()) and visit != visit_of(value)
    new = with_entrances(name, old, value)
    warnings = []
    if is_back:
        new.pop("key", None)
        warnings.append(f"the visit of {name} had ended, so the old links no longer work; invite {name} again")
    if is_back or old is None:
        await end_logins(admin, name, list(labelled_logins(admin.trust, name)))
    await admin.change(USER, name, new)
    return warnings


async def end_logins(admin: Admin, name: str, labels: Sequence[str]) -> None:
    """Remove these logins of a user. Raises CliError."""
    if labels:
        await admin.sign_together([(LOGIN, f"{name}.{label}", None) for label in labels])


def refuse_person_as_agent(trust: TrustSet, name: str) -> None:
    """Raise CliError if an agent would get the account of an adult, a child or a guest."""
    if obstacle := obstacle_to_agent(trust, name):
        raise usage(obstacle)


def obstacle_to_agent(trust: TrustSet, name: str) -> str | None:
    """Say why an agent cannot have the account of this name."""
    if has_role(trust, name) and not rights_of(trust, name).is_agent:
        return f"an agent needs the name {name}, which is a person's; rename the agent, or remove that user"
    return None
