"""``kv plan`` and ``kv apply``."""

from __future__ import annotations

import json
from pathlib import Path as FilePath
from typing import Any, Final

import asyncclick as click

from kvhouse.commands.shared import folder_argument, planning, show_plan, yes_option
from kvhouse.prompts import ask_first
from kvnode.cli.arguments.durations import DURATION
from kvnode.cli.command import command
from kvnode.cli.console import Console
from kvnode.cli.errors import Exit, complain, usage
from kvnode.data.text.printable import printable
from kvnode.service.installation import Installation

MAX_SINCE_S: Final = 3660 * 86_400


@command("plan", examples=("kv plan house", "kv plan house --since 7d"))
@folder_argument
@click.option("--since", type=DURATION, help="Replay the changed rules on this much of the recorded past.")
async def plan(console: Console, folder: FilePath, since: float | None) -> Exit:
    """Check the house in DIR, and show how the tree differs from it. Nothing is written.

    Each difference has a sign: + to add, ~ to change, - to delete, ! changed outside the files, and ? only in the tree.
    The exit code is 0 if files and tree agree, 1 if not, and 2 if the files have mistakes, which needs no node.
    A line that begins with "guess" shows what was concluded about a device from its name alone.
    """
    if since is not None and not 1 <= since <= MAX_SINCE_S:
        raise usage("--since must be between a second and ten years")
    out = console.output()
    async with planning(console, folder) as (link, found):
        replayed = None
        if since is not None:
            from kvhouse.planning.replay import replay

            replayed = await replay(link, found, since)
    more: dict[str, Any] = {} if replayed is None else {"replay": replayed.as_data()}
    if guesses := found.checked.guesses():
        more["guesses"] = {str(path): guess for path, guess in guesses.items()}
    if out.human:
        for path, guess in guesses.items():
            complain(f"guess: by its name, {path} is {guess}")
    show_plan(out, found, more)
    if replayed is not None and out.human:
        for line in replayed.lines():
            out.line(printable(line))
    return Exit.NOT_FOUND if found.size or found.kept else Exit.OK


@command("apply", examples=("kv apply house", "kv apply house --yes --force", "kv apply house --invite cellar"))
@folder_argument
@yes_option
@click.option("--force", is_flag=True, help="Let the files win over edits outside them, and over newer files.")
@click.option("--invite", metavar="HOST", help="Then write the file HOST.invitation for a new host of the house.")
@click.option("--broker", hidden=True, metavar="JSON", help="First write these options of this host's broker.")
async def apply(
    console: Console, folder: FilePath, yes: bool, force: bool, invite: str | None = None, broker: str | None = None
) -> None:
    """Put the changes of the house in DIR into effect, in one atomic batch. Agents start and stop as needed.

    Entries that were removed from the files are deleted, with the values and commands of their bindings. Edits outside
    the files, as on the page, are kept. If an attribute was changed in both places, nothing is applied. Nor is anything
    applied if DIR is the folder that a host runs from, and lacks changes that were applied from another folder. Run kv
    export first, to bring it up to date.
    """
    from kvhouse.host import agreeing
    from kvhouse.planning import applying
    from kvhouse.planning.changes import summary
    from kvhouse.runtime import readiness
    from kvhouse.trial.ending import turn_off_automations
    from kvnode.cli.halfway import halfway
    from kvnode.cli.trust.admin import administering
    from kvnode.cli.trust.admission import invite_host

    if broker is not None:
        async with console.client() as client:
            _write_broker(folder, client.node, json.loads(broker))
    async with planning(console, folder, force=force, must_be_current=not force) as (link, found):
        if invite is not None and invite not in found.checked.house.hosts:
            raise usage(f"--invite: add {invite} to hosts in the house's file first")
        out = console.output()
        show_plan(out, found, has_total=not yes)
        if not force:
            applying.refuse_drift(found)
            if link.client.node in (found.tree.placement or {}):
                applying.refuse_rename(found.checked.house, link.client.node)
        if found.size:
            ask_first("apply these changes?", yes=yes)
        with link.limit():
            before = await readiness.acknowledgement(link.client, link.client.node)
        found.fingerprints = agreeing.fingerprints(folder, found.checked.house, found.recorded)
        await turn_off_automations(link, found, folder, yes=yes)
        with halfway():
            await applying.apply(link, found, again=before is not None)
        if found.size and out.human:
            out.line(f"applied: {summary(found.signs, is_done=True)}", flush=True)
        if before is not None:
            await readiness.wait_for_host(link.client, before)
        with link.limit(readiness.OTHERS_S):
            await readiness.report_hosts(link.client, found.checked.house.hosts)
    if invite is not None:
        file = FilePath(f"{invite}.invitation")
        async with administering(console) as (link, admin):
            await invite_host(link, admin, invite, file)
        how = f"kv up there with --invitation {file}"
        if (installation := Installation.of_this_host()).is_house:
            how = f"there:  {installation.how_to_join(invite, file.name)}"
        complain(f"copy {file} and the house's folder to {invite}, and run {how}")


def _write_broker(folder: FilePath, host: str, options: dict[str, Any]) -> None:
    """Give a host's broker the listeners and logins of the mosquitto that ``kv hass setup`` has stopped."""
    from kvhouse.editing.host_options import with_host
    from kvhouse.files.compiling import compile_house
    from kvhouse.files.folder import merge, read_texts, write_texts
    from kvhouse.host.hosts import choose_host

    texts = read_texts(folder)
    item = choose_host(compile_house(merge(texts)), host).servers.get("broker")
    broker = {**((item and item.value) or {}), **options}
    changed = with_host(texts, host, host, {"broker": broker}).items() - texts.items()
    write_texts(dict(changed), {})
