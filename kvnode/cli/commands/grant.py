"""``kv grant``, ``kv revoke`` and ``kv may``: manage the rights of users in a secured cluster."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, Any

import asyncclick as click

from kvnode.cli.admin import administering, held_by
from kvnode.cli.command import command
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit, complain, reported, usage
from kvnode.cli.rows import PATH, checked_user_name
from kvnode.core.path import Path, PathError, Pattern, Wildcard, typed
from kvnode.data.text.plural import counted
from kvnode.data.text.wildcards import star_advice

if TYPE_CHECKING:
    from kvnode.cli.session import CommandSession
    from kvnode.security.trustset import TrustSet

_MODE = click.Choice(["read", "write", "as"])


@command(
    "grant",
    examples=(
        "kv grant eva read 'home.#' --except 'home.camera.#'",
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

    Rights are cumulative. Write access does not include read access. A wildcard does not match the system tree below @;
    name it explicitly, as in @.errors.#.

    The mode "as" takes users or groups instead of patterns. NAME, typically a gateway, can then log in as any of them
    without their password, and has all their rights in that session.
    """
    if mode == "as":
        if left_out:
            raise usage("--except applies only to read and write")
        await _grant_as(console, name, patterns)
        return
    patterns, left_out = tuple(map(typed, patterns)), tuple(map(typed, left_out))
    _check(*patterns, *left_out)
    _warn_of_idle_exceptions(patterns, left_out)
    async with administering(console) as (link, admin):
        _warn_if_unknown(admin.trust, name)
        await _warn_of_leaks(link, left_out)
        rules = await admin.grant(name, [[list(patterns), list(left_out), mode]])
    _warn_of_wider_rules(name, mode, rules, left_out)
    text = f"{name} may {mode} {', '.join(patterns)}" + (f", but not {', '.join(left_out)}" if left_out else "")
    console.output().one({"name": name, "rules": rules}, lambda: text)


async def _grant_as(console: Console, name: str, others: tuple[str, ...]) -> None:
    from kvnode.security.statements import GRANT, USER

    others = tuple(map(checked_user_name, others))
    async with administering(console) as (_, admin):
        if admin.trust.value(USER, name) is None:  # nodes ignore "as" in the grant of a group
            raise CliError(f"no user {name!r}; only a user can act as others", Exit.NOT_FOUND)
        for other in others:
            _warn_if_unknown(admin.trust, other)
        old = admin.trust.value(GRANT, name) or {"rules": []}
        new = {**old, "as": list(dict.fromkeys([*old.get("as", ()), *others]))}
        await admin.sign(GRANT, name, new)
    console.output().one({"name": name, **new}, lambda: f"{name} may act as {', '.join(new['as'])}")


@command("revoke", examples=("kv revoke eva write home.lamp", "kv revoke gateway as family", "kv revoke eva"))
@click.argument("name")
@click.argument("mode", type=_MODE, required=False)
@click.argument("patterns", metavar="[PATTERN]...", nargs=-1)
async def revoke(console: Console, name: str, mode: str | None, patterns: tuple[str, ...]) -> None:
    """Revoke rights of the user or group NAME.

    Give each PATTERN exactly as it was granted. Without patterns, all rights of that mode are revoked. Without a mode,
    all rights are revoked.
    """
    from kvnode.security.statements import GRANT

    async with administering(console) as (_, admin):
        old = admin.trust.value(GRANT, name)
        if old is None:
            raise CliError(f"{name} has no rights", Exit.NOT_FOUND)
        new = _without(old, mode, {*patterns, *map(typed, patterns)})
        if new == {"rules": [], **old}:
            raise CliError(
                f"{name} has no such right; kv may {name} read PATH shows which rule applies", Exit.NOT_FOUND
            )
        await admin.change(GRANT, name, new)
    text = f"{name} has {counted(len(new['rules']), 'rule')} left"
    if new.get("as"):
        text += f", and may act as {', '.join(new['as'])}"
    console.output().one({"name": name, **new}, lambda: text)


def _without(old: Mapping[str, Any], mode: str | None, revoked: set[str]) -> dict[str, Any]:
    """Remove patterns or names from a grant. No `mode` means every mode, and an empty `revoked` means everything."""

    def kept(items: list[str], their_mode: str) -> list[str]:
        return [item for item in items if revoked and item not in revoked] if mode in (None, their_mode) else items

    rules = [[rest, left_out, what] for paths, left_out, what in old.get("rules", ()) if (rest := kept(paths, what))]
    return {**old, "rules": rules} | ({"as": kept(old["as"], "as")} if "as" in old else {})


@command("may", examples=("kv may eva write home.lamp",))
@click.argument("name")
@click.argument("mode", type=click.Choice(["read", "write"]))
@click.argument("path", type=PATH)
async def may(console: Console, name: str, mode: str, path: Path) -> int:
    """Check whether the user NAME may read or write PATH, and show the rule that allows it.

    The exit code is 1 if access is denied.
    """
    from kvnode.security.rights import rights_of
    from kvnode.security.statements import USER

    async with console.session() as link:
        trust = await held_by(link)
        with link.limit():
            (allowed,) = await link.client.trust.may(name, [path], write=mode == "write")
    if trust.value(USER, name) is None:
        raise CliError(f"no user {name!r}", Exit.NOT_FOUND)
    rights = rights_of(trust, name)
    rule = rights.rule_for(path, mode)
    if rights.operator:
        why = "operators have full access"
    elif rule is not None and not allowed:
        why = "only an excerpt of it" if mode == "read" else "it is a reading, a setting, or for adults only"
    elif rule is not None:
        why = f"by the rule {rule.mode} {rule.pattern.text}"
    else:
        why = "it is in one of the guest's rooms" if allowed else "no rule allows it"
    row = {"user": name, "mode": mode, "path": str(path), "allowed": allowed, "why": why}
    console.output().one(row, lambda: f"{'yes' if allowed else 'no'}: {why}")
    return 0 if allowed else 1


def _warn_if_unknown(trust: TrustSet, name: str) -> None:
    from kvnode.security.statements import USER

    if not any(name in (user, *(trust.value(USER, user) or {}).get("groups", ())) for user in trust.names(USER)):
        complain(f"there is no user or group {name!r} yet; the grant applies once it exists (kv user add)")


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


async def _warn_of_leaks(link: CommandSession, left_out: tuple[str, ...]) -> None:
    """Warn of an exception that seems misspelt, or that leaves out the values below its path."""
    from kvnode.cli.hints import similar
    from kvnode.client import Refused

    for pattern in map(Pattern, left_out):
        with link.limit(), suppress(Refused):
            if meant := await similar(link, pattern.prefix):
                complain(f"warning: --except {pattern.text} matches nothing yet; did you mean {meant}?")
            elif pattern.is_exact and await link.client.children(pattern.prefix, limit=1):
                complain(f"warning: --except {pattern.text} does not cover the values below it; {pattern.text}.# does")


def _warn_of_wider_rules(name: str, mode: str, rules: list[Any], left_out: tuple[str, ...]) -> None:
    """Rights add up, so an exception takes nothing from an earlier grant."""
    from kvnode.security.rights import Rights, rules_in

    rights = Rights(rules_in({"rules": rules}))
    for text in left_out:
        example = Path(
            element.value if isinstance(element, Wildcard) else element for element in Pattern(text).elements
        )
        if rule := rights.rule_for(example, mode):
            advice = "revoke that, and repeat this grant"
            complain(f"warning: {name} may still {mode} {text}, by an earlier grant of {rule.pattern.text}; {advice}")
