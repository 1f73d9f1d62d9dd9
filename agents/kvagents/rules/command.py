"""``kv rules``: list, test and trace automation rules."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from contextlib import aclosing
from datetime import UTC, datetime, timedelta, tzinfo
from typing import Any, Final

import asyncclick as click

from kvagents.framework import Failed, ask, reading_at
from kvagents.framework.cli.console import AgentGroup, Console, DurationParam, failures_as, parameters
from kvagents.framework.cli.listing import Rows, listing
from kvagents.rules.cli.importing import import_
from kvagents.rules.cli.replay_command import test
from kvagents.rules.model.state import TracedRun
from kvagents.rules.overview import RuleView, find, read_rules
from kvnode.client import Client
from kvnode.client.house import house_zone
from kvnode.data.text.times import age
from kvnode.data.text.value_text import to_data
from kvnode.data.text.yamlout import to_yaml

ASK_S: Final = 3.0
RULE: Final = click.Argument(["rule"], metavar="RULE")

rules: Final = AgentGroup(
    "rules",
    help="Inspect, test and import automation rules. RULE is a name such as hall, or house.hall with its agent.",
    examples=("kv rules list", "kv rules trace hall", "kv rules pause hall 2h"),
    commands=[import_, test],
)


async def _find(client: Client, name: str) -> RuleView:
    """Look up a rule by name. Raises UsageError."""
    with failures_as(click.UsageError):
        return find(await read_rules(client), name)


@rules.subcommand("list", examples=("kv rules list", "kv rules list --format jsonl"))
@listing(("RULE", "STATE", "LAST RUN", "CAUSE OR PROBLEM"), empty="no rules yet; docs/how-to/automate.md has examples")
async def _list(console: Console) -> Rows:
    """List the rules with their state, last run, and cause or problem."""
    async with console.client() as client:
        rules = await read_rules(client)
    now = datetime.now(UTC)
    rows = []
    for one in rules:
        value = one.value(now)
        last = value["last_run"] and age(value["last_run"], now)
        rows.append(((one.name, value["state"], last, one.problem or one.cause), value))
    return rows


@rules.subcommand("show", examples=("kv rules show hall",))
@parameters(RULE)
async def _show(console: Console, rule: str) -> None:
    """Show a rule's definition and state."""
    async with console.client() as client:
        found = await _find(client, rule)
        zone = await house_zone(client)
    now = datetime.now(UTC)
    lines = [to_yaml({found.rule: to_data(dict(found.entry))}), "", f"state    {found.condition(now)}"]
    if found.state is not None and found.state.since is not None:
        lines.append(f"since    {_clock(found.state.since, zone)}")
    if found.problem is not None:
        lines.append(f"problem  {found.problem}")
    console.answer({**found.value(now), "entry": dict(found.entry)}, "\n".join(lines))


@rules.subcommand("trace", examples=("kv rules trace hall", "kv rules trace house.hall --format json"))
@parameters(RULE)
async def _trace(console: Console, rule: str) -> None:
    """Show what a rule is waiting for, and its last ten runs with their causes and inputs."""
    async with console.client(ASK_S) as client:
        found = await _find(client, rule)
        zone = await house_zone(client)
        view = await _ask(client, found)
    runs = [] if found.state is None else found.state.runs
    lines = [f"now: {found.problem}"] if view is None and found.problem else [*_status_lines(view, zone)]
    if view is not None and found.problem not in (None, view["trouble"]):
        lines.insert(1, f"  problem: {found.problem}")
    for run in runs:
        lines += ["", *_run_lines(run, zone)]
    value = {"rule": found.name, "now": view, "runs": [run.value() for run in runs]}
    console.answer(value, "\n".join(lines))


async def _ask(client: Client, rule: RuleView) -> Mapping[str, Any] | None:
    """Ask the agent for the rule's current status. Return None if it does not answer."""
    try:
        async with ask(client, rule.agent, f"explain {rule.rule}", {}, timeout_s=ASK_S) as parts, aclosing(parts):
            async for part in parts:
                return dict(part)
    except Failed as error:
        if error.code == "denied":
            raise click.ClickException(error.message) from None
    return None


def _status_lines(view: Mapping[str, Any] | None, zone: tzinfo | None) -> Iterator[str]:
    if view is None:
        yield "now: the agent does not answer"
        return
    state = "active" if view["active"] else "not active"
    yield f"now: {state}; {view['trouble'] or view['says'] or 'waiting'}"
    yield from _input_lines(view["inputs"], zone)
    for path, other in view.get("held", {}).items():
        yield f"  {path} follows {other}"
    if view["next"] is not None:
        yield f"  next check at {_clock(view['next'], zone)}"
    if view.get("skipped"):
        yield ""
        yield from _run_lines(TracedRun.from_value(view["skipped"]), zone)


def _run_lines(run: TracedRun, zone: tzinfo | None) -> Iterator[str]:
    yield f"{_clock(run.time, zone)}  {run.did}, {run.why}"
    yield from _input_lines(run.inputs, zone)
    yield from (f"  chose {case}" for case in run.chose)
    for path, value in run.wrote.items():
        waited = f", held back by {run.held[path]}" if path in run.held else ""
        yield f"  set   {path} = {_plain(value)}{waited}"
    for path, value in run.sent.items():
        yield f"  sent  {path}: {_plain(value)}"


def _input_lines(inputs: Mapping[str, Mapping[str, Any]], zone: tzinfo | None) -> Iterator[str]:
    width = max(map(len, inputs), default=0)
    values = {name: _plain(found["value"]) for name, found in inputs.items()}
    wide = max(map(len, values.values()), default=0)
    for name, found in inputs.items():
        parts = [found.get("author"), _clock(found["time"], zone) if found.get("time") else None, found.get("trouble")]
        yield f"  {name:{width}}  {values[name]:{wide}}  {', '.join(part for part in parts if part)}".rstrip()


def _plain(value: Any) -> str:
    return json.dumps(to_data(value), ensure_ascii=False)


def _clock(time: datetime, zone: tzinfo | None) -> str:
    """Format a time in the house's zone."""
    return time.astimezone(zone).strftime("%Y-%m-%d %H:%M:%S")


@rules.subcommand("pause", examples=("kv rules pause hall 2h", "kv rules pause hall --end"))
@parameters(RULE)
@click.argument("length", type=DurationParam(), required=False, metavar="[LENGTH]")
@click.option("--end", is_flag=True, help="End the pause now.")
async def _pause(console: Console, rule: str, length: float | None, end: bool) -> None:
    """Pause a rule for LENGTH. When the pause ends, the rule acts if its condition has changed."""
    if (length is None) is not end:
        raise click.UsageError("give either a duration, such as 2h, or --end")
    async with console.client() as client:
        found = await _find(client, rule)
        zone = await house_zone(client)
        until = None if length is None else datetime.now(UTC).replace(microsecond=0) + timedelta(seconds=length)
        await _set_pause(console, client, found, until)
    text = (
        f"{found.name} is no longer paused" if until is None else f"{found.name} is paused until {_clock(until, zone)}"
    )
    console.answer({"rule": found.name, "paused": None if until is None else until.isoformat()}, text)


async def _set_pause(console: Console, client: Client, rule: RuleView, until: datetime | None) -> None:
    from kvagents.rules.cli.importing import warn_of_consequences

    reading = await reading_at(client, rule.path)
    if reading is None:
        raise click.UsageError(f"{rule.name} has been deleted")
    entry = {key: value for key, value in reading.value.items() if key != "paused"}
    if until is not None:
        entry["paused"] = until.isoformat().replace("+00:00", "Z")
    await warn_of_consequences(client, {rule.path: entry})
    await client.set(rule.path, entry, timeout=console.timeout_s, expect=reading.dots)
