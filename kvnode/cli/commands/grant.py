"""``kv grant`` and ``kv revoke``: manage the rights of users in a secured cluster."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, Any

import asyncclick as click

from kvnode.cli.arguments.rows import checked_group_name, checked_user_name
from kvnode.cli.command import command
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit, complain, reported, usage
from kvnode.cli.trust.admin import administering
from kvnode.core.path import PathError, Pattern, typed
from kvnode.data.text.plural import counted
from kvnode.data.text.wildcards import star_advice

if TYPE_CHECKING:
    from kvnode.cli.connecting.session import CommandSession
    from kvnode.security.trustset import TrustSet

_MODE = click.Choice(["read", "write", "as"])


@command(
    "grant",
    examples=(
        "kv grant family read 'home.#' --except home.camera",
        "kv grant eva write home.lamp",
        "kv grant gateway as family",
    ),
)
@click.argument("name")
@click.argument("mode", type=_MODE)
@click.argument("patterns", metavar="PATTERN...", nargs=-1, required=True)
@click.option("--except", "left_out", multiple=True, metavar="PATTERN", help="Exclude these paths. Can be repeated.")
async def grant(console: Console, name: str, mode: str, patterns: tuple[str, ...], left_out: tuple[str, ...]) -> None:
    """Let the user or group NAME read or write the paths that match PATTERN.

    A grant on a device lets a person switch it. --except excludes its path and everything below it, including the
    commands and the history of the devices there. Write access does not include read access. A wildcard does not match
    the system tree below @; name it explicitly, as in @.errors.#.

    Rights add up, so --except does not take away what another grant allows. If a person still has access that way, a
    warning names them, and the command that removes it. Another warning names each scene, helper or group that NAME
    cannot use, because it sets something that NAME may not write.

    The mode "as" takes users or groups instead of patterns. NAME, typically a gateway, can then log in as any of them
    without their password, and has all their rights in that session.
    """
    from kvnode.cli.trust.access import read_access, read_household, warn_of_losses
    from kvnode.cli.trust.grant_effects import GrantEffects

    if mode == "as":
        if left_out:
            raise usage("--except applies only to read and write")
        await _grant_as(console, name, patterns)
        return
    patterns, left_out = tuple(map(typed, patterns)), tuple(map(typed, left_out))
    _check(*patterns, *left_out)
    _warn_of_idle_exceptions(patterns, left_out)
    async with administering(console) as (link, admin):
        name = _grantee(admin.trust, name)
        await _warn_of_misspelt_exceptions(link, left_out)
        with link.limit():
            household = await read_household(link.client)
            access = await read_access(link.client, admin.trust)
        effects = GrantEffects(admin.trust, household, name)
        rules = await admin.grant(name, [[list(patterns), list(left_out), mode, *_marks(admin.trust, name, patterns)]])
    report = effects.of_grant(mode, [*map(Pattern, patterns)], [*map(Pattern, left_out)], access=access)
    for warning in report.warnings:
        complain(f"warning: {warning}")
    warn_of_losses(admin.trust, household, name)
    text = f"{name} may {mode} {', '.join(patterns)}"
    if report.holding:
        text += f", but not {', '.join(report.holding)}"
    if idle := [exception for exception in left_out if exception not in report.holding]:
        text += f"; the exception for {', '.join(idle)} does not hold yet"
    console.output().one({"name": name, "rules": [rule[:3] for rule in rules]}, lambda: text)


def _marks(trust: TrustSet, name: str, patterns: tuple[str, ...]) -> list[str]:
    """Mark a rule as one on devices, unless it is an agent's, or can match none."""
    from kvnode.security.rights import DEVICES, may_name_devices, rights_of

    has_values = any(may_name_devices(Pattern(text)) for text in patterns)
    return [DEVICES] if has_values and not rights_of(trust, name).is_agent else []


async def _grant_as(console: Console, name: str, others: tuple[str, ...]) -> None:
    from kvnode.security.statements import GRANT, USER

    others = tuple(map(checked_user_name, others))
    async with administering(console) as (_, admin):
        if admin.trust.value(USER, name) is None:  # nodes ignore "as" in the grant of a group
            raise CliError(f"no user {name!r}; only a user can act as others", Exit.NOT_FOUND)
        for other in others:
            _grantee(admin.trust, other)
        old = admin.trust.value(GRANT, name) or {"rules": []}
        new = {**old, "as": list(dict.fromkeys([*old.get("as", ()), *others]))}
        await admin.sign(GRANT, name, new)
    console.output().one(_row(name, new), lambda: f"{name} may act as {', '.join(new['as'])}")


@command("revoke", examples=("kv revoke eva write home.lamp", "kv revoke gateway as family", "kv revoke eva"))
@click.argument("name")
@click.argument("mode", type=_MODE, required=False)
@click.argument("patterns", metavar="[PATTERN]...", nargs=-1)
async def revoke(console: Console, name: str, mode: str | None, patterns: tuple[str, ...]) -> None:
    """Revoke rights of the user or group NAME.

    Give each PATTERN exactly as it was granted. Without patterns, all rights of that mode are revoked. Without a mode,
    all rights are revoked.
    """
    from kvnode.cli.trust.access import read_household, warn_of_losses
    from kvnode.client import KvError
    from kvnode.security.statements import GRANT

    async with administering(console) as (link, admin):
        old = admin.trust.value(GRANT, name)
        if old is None:
            raise CliError(f"{name} has no rights", Exit.NOT_FOUND)
        new = _without(old, mode, {*patterns, *map(typed, patterns)})
        if new == {"rules": [], **old}:
            raise CliError(f"{name} has no such right; kv user list shows all rights", Exit.NOT_FOUND)
        await admin.change(GRANT, name, new)
        with suppress(KvError, CliError), link.limit():  # the rights may have been this client's
            warn_of_losses(admin.trust, await read_household(link.client), name)
    text = f"{name} has {counted(len(new['rules']), 'rule')} left"
    if new.get("as"):
        text += f", and may act as {', '.join(new['as'])}"
    console.output().one(_row(name, new), lambda: text)


def _row(name: str, stored: Mapping[str, Any]) -> dict[str, Any]:
    return {"name": name, **stored, "rules": [rule[:3] for rule in stored.get("rules", ())]}


def _without(old: Mapping[str, Any], mode: str | None, revoked: set[str]) -> dict[str, Any]:
    """Remove patterns or names from a grant. No `mode` means every mode, and an empty `revoked` means everything."""

    def kept(items: list[str], their_mode: str) -> list[str]:
        return [item for item in items if revoked and item not in revoked] if mode in (None, their_mode) else items

    rules = [[paths, *rule[1:]] for rule in old.get("rules", ()) if (paths := kept(rule[0], rule[2]))]
    return {**old, "rules": rules} | ({"as": kept(old["as"], "as")} if "as" in old else {})


def _grantee(trust: TrustSet, typed_name: str) -> str:
    """Return the name of a user or group, and warn if there is none yet. Raises CliError."""
    from kvnode.building.access.detours import members_of

    if members_of(trust, typed_name):
        return typed_name
    name = checked_group_name(typed_name)
    if not members_of(trust, name):
        complain(f"there is no user or group {name!r} yet; the grant applies once it exists (kv user add)")
    return name


def _check(*patterns: str) -> None:
    for text in patterns:
        with reported(PathError, subject=text):
            Pattern(text)
        if advice := star_advice(text):
            raise usage(f"nothing was granted: {advice}")


def _warn_of_idle_exceptions(patterns: tuple[str, ...], left_out: tuple[str, ...]) -> None:
    tops = [Pattern(text).prefix for text in patterns]
    for text in left_out:
        prefix = Pattern(text).prefix
        if not any(prefix.is_below(top) or top.is_below(prefix) for top in tops):
            complain(f"warning: --except {text} has no effect, since it is outside {', '.join(patterns)}")


async def _warn_of_misspelt_exceptions(link: CommandSession, left_out: tuple[str, ...]) -> None:
    from kvnode.cli.arguments.hints import similar
    from kvnode.client import Refused

    for pattern in map(Pattern, left_out):
        with link.limit(), suppress(Refused):
            if meant := await similar(link, pattern.prefix):
                complain(f"warning: --except {pattern.text} matches nothing yet; did you mean {meant}?")
