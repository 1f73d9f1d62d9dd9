"""``kv may``: ask the node whether a user may use a value or a device, and explain its answer."""

from __future__ import annotations

from typing import TYPE_CHECKING

import asyncclick as click

from kvnode.cli.arguments.rows import PATH
from kvnode.cli.command import command
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit
from kvnode.cli.trust.admin import held_by
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.data.text.printable import printable

if TYPE_CHECKING:
    from kvnode.model.household import Household
    from kvnode.security.rights import Rights


@command("may", examples=("kv may eva write home.lamp",))
@click.argument("name")
@click.argument("mode", type=click.Choice(["read", "write"]))
@click.argument("path", type=PATH)
async def may(console: Console, name: str, mode: str, path: Path) -> int:
    """Check whether the user NAME may read or write PATH, and show the rule that allows it.

    To write a device or a group means to switch it. If the answer is no, but the user could still switch it indirectly,
    as through a scene or Apple Home, the command says so, and how to prevent that.

    The exit code is 1 if access is denied.
    """
    from kvnode.building.access.detours import Reach, paths_used
    from kvnode.building.access.losses import described, losses_of
    from kvnode.cli.trust.access import read_access, read_household
    from kvnode.security.statements import USER

    async with console.session() as link:
        trust = await held_by(link)
        if trust.value(USER, name) is None:
            raise CliError(f"no user {name!r}", Exit.NOT_FOUND)
        with link.limit():
            household = await read_household(link.client)
        reach = Reach(trust, household, name)
        targets = [path] if _provides(reach.rights, household, path) else paths_used(household, path, mode)
        with link.limit():
            verdicts = await link.client.trust.may(name, targets, write=mode == "write")
            access = None if all(verdicts) else await read_access(link.client, trust)
    refused = [target for target, is_allowed in zip(targets, verdicts, strict=True) if not is_allowed]
    notes = []
    if access is not None:
        why = _why_not(reach.rights, household, refused[0], mode)
        if len(targets) > 1:
            why = f"it includes {_point_of(household, refused[0])}, and {why}"
        ways = dict.fromkeys(way for target in refused for way in reach.detours(target, mode))
        if ways:
            why += f"; but {name} can still {mode} it {', and '.join(dict.fromkeys(way.why for way in ways))}"
        notes += [f"to end the way {way.why}: {way.remedy}" for way in ways]
        if any(map(household.affected_by, refused)) and (others := access.unlimited(mode)):
            notes.append(f"the rights of {name} do not apply to {', '.join(map(str, others))}; see kv user list")
        if mode == "write":
            losses = losses_of(trust, household, [name], SYSTEM.now().timestamp())
            notes += described({loss: users for loss, users in losses.items() if loss.control == path})
    else:
        why = _why(reach.rights, household, targets[0], mode)
        if mode == "write" and (hidden := _hidden_from(reach.rights, household, path, targets)):
            why += f", but only at {' and '.join(map(str, targets))}, since {hidden} is hidden"
    row = {"user": name, "mode": mode, "path": str(path), "allowed": not refused, "why": why, "notes": notes}
    lines = [f"{'no' if refused else 'yes'}: {why}", *notes]
    console.output().one(row, lambda: "\n".join(map(printable, lines)))
    return 1 if refused else 0


def _provides(rights: Rights, household: Household, path: Path) -> bool:
    """Return True for the agent that writes the readings at a path."""
    from kvnode.model.sources import STATUS, agent_path

    source = household.points.sources.get(path)
    return source is not None and rights.is_agent and rights.may(STATUS / agent_path(source.agent), "write")


def _point_of(household: Household, target: Path) -> Path:
    return next(iter(household.commanded_at(target)), target)


def _hidden_from(rights: Rights, household: Household, path: Path, targets: list[Path]) -> Path | None:
    """Return the group or device without whose description a client cannot find the commands for a path."""
    from kvnode.data.subtrees import ABOUT, SOURCES

    if targets == [path]:
        return None
    if household.points.group(path) is not None and not rights.reads(ABOUT / path):
        return path
    points = [point for target in targets for point in household.commanded_at(target)]
    return next((point for point in points if not rights.reads(SOURCES / point)), None)


def _why(rights: Rights, household: Household, target: Path, mode: str) -> str:
    if rights.operator:
        return "operators have full access"
    rule = rights.rule_for(target, mode)
    if rule is None:
        return "every user may" if rights.visit is None else "it is in one of the guest's rooms"
    why = f"by the rule {rule.mode} {rule.pattern.text}"
    if mode == "write" and _provides(rights, household, target):
        return f"{why}, as its reading"
    return why


def _why_not(rights: Rights, household: Household, target: Path, mode: str) -> str:
    from kvnode.building.access.household import refusal

    if rights.visit is not None and rights.visit.is_over(SYSTEM.now().timestamp()):
        return "the visit has ended"
    if rights.may(target, mode):
        if mode == "read":
            return "only an excerpt of it"
        reason = refusal(household, rights, target)
        return "a rule is active, which a child cannot overrule" if reason is None else f"they may not {reason}"
    if rights.is_barred(target, mode):
        return "no rule allows it, because of an exception"
    rule = rights.rule_for(_point_of(household, target), mode)
    if rule is not None:
        advice = f"grant {target}" if rights.is_agent else "repeat that grant"
        return f"the rule {mode} {rule.pattern.text} covers only its reading; for its commands, {advice}"
    return "no rule allows it"
