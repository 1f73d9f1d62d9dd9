"""``kv rules test``."""

from __future__ import annotations

import json
import os
from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta, tzinfo
from pathlib import Path as FilePath
from typing import Any, Final

import asyncclick as click

from kvagents.framework import Config, Failed, Plan
from kvagents.framework.cli.agent_names import warn_of_unknown_agent
from kvagents.framework.cli.console import (
    Console,
    DurationParam,
    command,
    failures_as,
    no_effect,
    parameters,
)
from kvagents.framework.tree.reads import entries_below
from kvagents.rules.checking.checks import IGNORED, problems_of, read_plan
from kvagents.rules.cli.importing import NAME, read_file
from kvagents.rules.home_assistant import automations_in
from kvagents.rules.overview import find, read_rules
from kvagents.rules.parsing.catalogue import surroundings
from kvagents.rules.parsing.files import entries_of, merged
from kvagents.rules.parsing.language import is_rule
from kvagents.rules.parsing.rule import RULES, Rule
from kvagents.rules.simulation.replay import Replay, ReplayLine, changes_per_day
from kvagents.rules.simulation.replay_feed import feed_past
from kvnode.client import Client
from kvnode.client.house import house_zone
from kvnode.core.path import Path
from kvnode.data.subtrees import SOURCES
from kvnode.data.text.value_text import to_data
from kvnode.model.literals import UNMATCHED
from kvnode.model.sources import LEVEL, Source

MAX_SINCE_S: Final = 3660 * 86_400


def _is_file(target: str) -> bool:
    return target == "-" or os.sep in target or target.lower().endswith((".yaml", ".yml", ".json"))


def _house_files(target: str, entries: dict[Path, Any]) -> list[FilePath]:
    """Return the files with rules and settings, if `target` is the folder of a house and not the name of a rule."""
    if any(len(path) > 3 and path[-1] == target for path in entries):
        return []
    return [file for file in sorted(FilePath(target).glob("[!.]*.y*ml")) if file.stem != "secrets"]


def _is_house(document: Any) -> bool:
    return isinstance(document, dict) and isinstance(document.get("rules"), dict) and not is_rule(document["rules"])


def _rules_of_house(documents: Sequence[Any]) -> dict[str, Any]:
    """Return the rules in the files of a house, with its zone and the attributes of its rules agent."""
    rules: dict[str, Any] = {}
    for document in documents:
        if isinstance(document, dict) and "zone" in document:
            rules.setdefault("zone", document["zone"])
        match document:
            case {"agents": {"rules": dict(attributes)}}:
                rules |= attributes
        if _is_house(document):
            rules |= document["rules"]
    return rules


def _plan_as_if_writable(root: Path, entries: dict[Path, Any], tree: dict[Path, Any]) -> Plan[Rule]:
    """Plan the rules as if the read-only points that they set took commands. A replay sends none."""
    sources = {entry: Source.from_value(value) for entry, value in tree.items() if entry.is_below(SOURCES)}
    read_only = {Path(entry[len(SOURCES) :]): source for entry, source in sources.items() if source and not source.set}
    while True:
        plan = read_plan(Config(root, entries, tree))
        subjects = {problem.message.partition(" is a reading")[0] for problem in plan.problems}
        refused = [path for path in read_only if str(path) in subjects]
        if not refused:
            return plan
        for path in refused:
            click.echo(f"kv: warning: {path} takes no commands yet", err=True)
            tree = tree | {SOURCES / path: replace(read_only.pop(path), set=path / ("set",), accepts=LEVEL).value()}


async def _rules(client: Client, target: str | None, agent: str) -> list[Rule]:
    """The rules to test, together with those that set the same values. Raises Failed."""
    old = await entries_below(client, RULES / (agent,))
    new: dict[Path, Any]
    if target is None:
        await warn_of_unknown_agent(client, "rules", agent)
        new = old
    elif files := _house_files(target, old):
        new = entries_of(_rules_of_house([read_file(str(file), may_be_empty=True) for file in files]), agent, target)
    elif _is_file(target):
        document = read_file(target)
        if automations_in(document) is not None:
            raise Failed("bad_file", f"translate the automations first: kv rules import {target} --print > rules.yaml")
        new = entries_of(_rules_of_house([document]) if _is_house(document) else document, agent, target)
    else:
        no_effect("--name", when="with a RULE; write AGENT.RULE")
        found = find(await read_rules(client), target)
        agent, new = str(found.path[2]), {found.path: {**found.entry, "enabled": True}}
        old = await entries_below(client, RULES / (agent,))
    plan = _plan_as_if_writable(RULES / (agent,), merged(old, new), await surroundings(client))
    for problem in dict.fromkeys(problem for path in new for problem in problems_of(plan, path)):
        if not problem.is_warning and problem.code not in (UNMATCHED, IGNORED):
            raise Failed(problem.code, str(problem))
        click.echo(f"kv: warning: {problem}", err=True)
    outputs = {write.path for path, rule in plan.bindings.items() if path in new for write in rule.writes}
    return [
        rule
        for path, rule in plan.bindings.items()
        if path in new or any(write.path in outputs for write in rule.writes)
    ]


@command("test", examples=("kv rules test hall", "kv rules test rules.yaml --since 30d --until 7d"))
@click.argument("target", metavar="[RULE|FILE|DIR]", required=False)
@click.option("--since", type=DurationParam(), default="7d", show_default=True, help="Start this long ago.")
@click.option("--until", type=DurationParam(), default="0", help="Stop this long ago (default: now).")
@parameters(NAME)
async def test(console: Console, target: str | None, name: str, since: float, until: float) -> None:
    """Replay recorded history through a rule, the rules of a file or a house, or all rules, and show what they would
    have done beside what happened. Nothing is written.
    """
    if not until + 1 <= since <= MAX_SINCE_S:
        raise click.UsageError("--since must be earlier than --until, and at most ten years ago")
    now = datetime.now(UTC)
    start, end = now - timedelta(seconds=since), now - timedelta(seconds=until)
    async with console.session() as session:
        with failures_as(click.UsageError):
            with session.limit():
                replay = Replay(await _rules(session.client, target, name), start)
            with console.progress(int(since - until)) as progress:

                def reached(time: datetime) -> None:
                    progress.show("replaying", max(int((time - start).total_seconds()), 0))

                await feed_past(session.client, [replay], end, reached)
        with session.limit():
            zone = await house_zone(session.client)
    _report(console, replay, replay.finish(end), end - start, zone)


def _report(
    console: Console, replay: Replay, lines: Sequence[ReplayLine], length: timedelta, zone: tzinfo | None
) -> None:
    missing = replay.not_recorded()
    unknown = replay.unknown_outputs()
    late = {str(path): time for path, time in replay.recorded_since().items()}
    rates = changes_per_day(lines, length)
    if console.format != "human":
        keys = ("time", "value", "rule", "happened", "is_event")
        changes = [{"path": str(line.path), **{key: getattr(line, key) for key in keys}} for line in lines]
        per_day = {
            str(path): {"would": None if path in unknown else would, "happened": did}
            for path, (would, did) in rates.items()
        }
        console.answer({"changes": changes, "per_day": per_day, "not_recorded": missing, "recorded_since": late}, "")
        return
    rows = [(_cells(line, zone, is_unknown=line.path in unknown), None) for line in lines]
    empty = "nothing can be replayed" if missing else "nothing would have happened"
    console.show(("TIME", "PATH", "WOULD", "HAPPENED", "RULE"), rows, empty=empty)
    for path, (would, did) in rates.items():
        estimate = "cannot be replayed" if path in unknown else f"would change {would:.1f} times a day"
        click.echo(f"{path}: {estimate}, did change {did:.1f} times a day")
    for name, time in late.items():
        click.echo(f"{name} is known only since {time.astimezone(zone):%Y-%m-%d %H:%M}")
    if missing:
        click.echo(f"not recorded: {', '.join(missing)}; presses and events never are, but a trial compares them")


def _cells(line: ReplayLine, zone: tzinfo | None, *, is_unknown: bool) -> tuple[str, ...]:
    value = json.dumps(to_data(line.value), ensure_ascii=False)
    happened = "(event)" if line.is_event else value if line.happened else "-"
    time = f"{line.time.astimezone(zone):%Y-%m-%d %H:%M:%S}"
    nothing = "?" if is_unknown else "-"
    return time, str(line.path), value if line.rule else nothing, happened, line.rule or "-"
