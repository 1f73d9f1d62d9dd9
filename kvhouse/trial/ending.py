"""Offers to turn off the automations that are still on, before an apply ends the trial."""

from __future__ import annotations

from pathlib import Path as FilePath

from kvagents.framework import Failed
from kvhouse.planning.applying import ApplyPlan
from kvhouse.planning.checks import RULES
from kvhouse.prompts import ask_first
from kvnode.cli.connecting.session import CommandSession
from kvnode.cli.errors import CliError, complain
from kvnode.client import Put
from kvnode.model.trial import TRIAL, HandOver, HouseTrial, hand_overs_in


async def turn_off_automations(link: CommandSession, plan: ApplyPlan, folder: FilePath, *, yes: bool) -> None:
    """Name the automations whose rules are about to act, ask, and turn them off. The trial ends in any case."""
    checked = plan.checked
    present = plan.tree.values
    if not HouseTrial.of(present).is_on or HouseTrial.of({**checked.house.entries, **checked.foreign}).is_on:
        return
    from kvhouse.trial import automations

    plans = (planned for root, planned in checked.survey.plans.items() if root.is_below(RULES))
    rules = [path for planned in plans for path in planned.plan.bindings]
    try:
        login = automations.login_of(present, folder) if rules else None
        running = {} if login is None else await automations.running_automations(login, rules)
        if login is None or not running:
            return
        complain(f"still on in Home Assistant: {', '.join(running.values())}")
        if not _agrees(yes=yes):
            complain("warning: they stay on, so both they and their rules will act")
            return
        await automations.switch(login, list(running.values()), on=False)
    except Failed as error:
        complain(f"warning: {error.message}; turn off the automations in Home Assistant yourself")
        return
    freed = {hand_over.of: hand_over.paths for hand_over in hand_overs_in(present).values()}
    records = [Put(TRIAL / rule, HandOver(rule, freed.get(rule, ()), name).value()) for rule, name in running.items()]
    with link.limit():
        await link.client.batch(records)
    complain("they are turned off")


def _agrees(*, yes: bool) -> bool:
    try:
        ask_first("turn them off?", yes=yes)
    except CliError:
        return False
    return True
