"""``kv trial``."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path as FilePath
from typing import TYPE_CHECKING, Final

import asyncclick as click

from kvhouse.commands.shared import folder_option, yes_option
from kvnode.cli.arguments.idle_options import overridden_by
from kvnode.cli.command import KvGroup
from kvnode.cli.console import Console

if TYPE_CHECKING:
    from kvnode.model.trial import HandOver

trial: Final = KvGroup(
    "trial",
    help="Compare the rules with the old controller, and hand over. "
    "trial: true in house.yaml starts a trial, and so does kv set @.trial true.",
    examples=("kv trial report", "kv trial hand-over hall", "kv trial take-back hall"),
)
_subject_argument: Final = click.argument("subject", metavar="RULE|PATH")
_leave_option: Final = click.option("--leave-automations", is_flag=True, help="Change nothing in Home Assistant.")


@trial.subcommand("report", examples=("kv trial report", "kv trial report --format json"))
async def _report(console: Console) -> None:
    """Show how often each rule has agreed with the house, and the occasions on which it has not."""
    from kvagents.rules.trial.report import read_report
    from kvhouse.planning.tree import require_configuration
    from kvnode.client.house import house_zone

    async with console.session() as link:
        await require_configuration(link)
        with link.limit():
            report = await read_report(link.client)
            zone = await house_zone(link.client)
    console.answer(report.value(), "\n".join(report.lines(zone)))


@trial.subcommand(
    "hand-over", examples=("kv trial hand-over hall --dir house", "kv trial hand-over home.hall.lamp --yes")
)
@_subject_argument
@folder_option
@_leave_option
@yes_option
@click.option("--force", is_flag=True, help="Turn off an automation even if its rule has an error.")
async def _hand_over(
    console: Console, subject: str, folder: FilePath, leave_automations: bool, yes: bool, force: bool = False
) -> None:
    """Let a rule, a device or an agent's entry work as it would without a trial.

    Handing over a rule also hands over its devices. The command first shows what kv trial report says about the rule.
    For an imported rule, it offers to turn off the automation in Home Assistant, with the token of the hass agent or of
    the house in DIR.
    """
    from kvhouse.trial.handing import RunningTrial
    from kvnode.cli.halfway import halfway

    overridden_by("--leave-automations", "--force")
    async with console.session() as link:
        running = await RunningTrial.read(link, None if leave_automations else folder)
        with halfway():
            handed_over = await running.hand_over(subject, yes=yes, force=force)
        _show(console, "handed over", handed_over)


@trial.subcommand(
    "take-back", examples=("kv trial take-back hall --dir house", "kv trial take-back home.hall.lamp --yes")
)
@_subject_argument
@folder_option
@_leave_option
@yes_option
async def _take_back(console: Console, subject: str, folder: FilePath, leave_automations: bool, yes: bool) -> None:
    """Undo a hand-over, and turn on the automation that it has turned off.

    Taking back a device also takes back its rules.
    """
    from kvhouse.trial.handing import RunningTrial

    async with console.session() as link:
        running = await RunningTrial.read(link, None if leave_automations else folder)
        _show(console, "took back", await running.take_back(subject, yes=yes))


def _show(console: Console, verb: str, hand_overs: Sequence[HandOver]) -> None:
    from kvhouse.trial.subjects import name_of

    rows = [{"name": name_of(hand_over.of), "automation": hand_over.automation} for hand_over in hand_overs]
    console.answer(rows, "\n".join(f"{verb} {row['name']}" for row in rows))
