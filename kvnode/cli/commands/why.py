"""``kv why``: where a value comes from."""

from __future__ import annotations

from datetime import UTC, datetime, tzinfo
from typing import TYPE_CHECKING, Any, Final

import asyncclick as click

from kvnode.cli.arguments.parsed import ParsedParam
from kvnode.cli.arguments.rows import lease_text, path_argument
from kvnode.cli.command import command
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit
from kvnode.cli.output.render import short_value
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.data.text.times import age, rfc3339
from kvnode.data.text.value_text import to_data
from kvnode.model.causes import KVNODE, Attribution, Reason
from kvnode.model.holds import DEVICE
from kvnode.model.outcomes import in_words

from .history import is_recorded, no_past, shown, time_in
from .why_answer import about_part, answer, clock, sentence, writer_of
from .why_cause import Cause, cause_of

if TYPE_CHECKING:
    from kvnode.cli.output.render import Output
    from kvnode.client import Client, History, Recorded

LIMIT: Final = 100
"""The number of earlier versions to search for those that were replaced."""

REASONS: Final = {
    "newest": "the version with the latest stamp",
    "max": "the greatest value",
    "min": "the smallest value",
    "union": "the elements of all versions",
    "merge": "the maps merged, with the newest winning on equal keys",
    "owner": "the owner's version if there is one, otherwise the newest",
    "ask": "the newest, until someone decides",
}


def _checked_time(text: str) -> str:
    """Keep the text of a time until the house's zone is known."""
    time_in(text)
    return text


@command(
    "why",
    examples=("kv why home.heating.set", "kv why home.hall.lamp --at 03:00", "kv why home.heating.set --format json"),
)
@path_argument
@click.option(
    "--at",
    type=ParsedParam("time", _checked_time),
    metavar="TIME",
    help="Explain an earlier time: 03:00, yesterday 23:15, 2h.",
)
async def why(console: Console, path: Path, at: str | None) -> None:
    """Show why PATH has its value: who wrote it, on which node, when, and after which other changes.

    The first line is the answer. Times are in the house's zone, and the path of a device stands for its main part.

    "after" lists the earlier changes to this path that the writer had seen, by node and number. It is left out once
    all members have them. Replaced versions are shown if the node kept them (see kv history). If there are concurrent
    versions, the policy says which one is read. Deletes are explained too, as long as they are remembered.

    For a device's value, the answer is the cause that its agent has recorded, such as a command, a hold or a fail-safe
    value. A rule, a controller or a calendar adds its reason. The value's quality and last command follow.
    Other parts of the device, such as a lamp's brightness, are explained too if they have another cause.

    With --at, the answer comes from the logbook of the series agent: the value at that time, and its cause.
    """
    from kvnode.client.house import house_zone
    from kvnode.client.points import main_part

    out = console.output()
    async with console.client() as client:
        zone = await house_zone(client)
        path = await main_part(client, path)
        if at is not None:
            line = await _logged(client, path, time_in(at, zone))
            out.one(line, lambda: "\n".join(_past_lines(line, zone)))
            return
        found = await client.history(path, limit=LIMIT)
        cause = await cause_of(client, path, found.current[0].version if found.current else None)
        if cause.members:
            await _explain_group(out, client, found, cause)
            return
        past = None
        if out.human and not found.past:
            past = no_past(found, is_recorded=await is_recorded(client, found))
    if not found.current and cause.verdict is None:
        raise CliError(f"no value at {path}, and no record of a delete on this node", Exit.NOT_FOUND)
    cause_row = cause.row()
    row = why_row(found) | ({"cause": cause_row} if cause_row else {})
    if cause.verdict is not None:
        row |= cause.verdict.row()
    now = datetime.now(UTC)
    state = _value(found.current[0]) if found.current else "has no value"
    first = f"{path} {state}: {answer(found.current[0].version if found.current else None, cause, now, zone)}"
    out.one(row, lambda: "\n".join([first, *_lines(found, past, now, zone), *cause.lines(now)]))


async def _explain_group(out: Output, client: Client, found: History, cause: Cause) -> None:
    """Show a group that no bus has. It has no entry, and so no cause of its own."""
    from kvnode.client.points import read_point

    state = await read_point(client, found.path)
    row = why_row(found) | {"cause": cause.row()} | state.verdict.row()
    row["members"] = list(map(str, cause.members))
    value = "has no value"
    if state.reading is not None:
        row["value"] = to_data(state.reading.value)
        value = f"= {short_value(state.reading.value)}"
    lines = [f"{found.path} {value}: it follows its members, and kv why explains each of them"]
    lines.append(f"  quality   {state.verdict}")
    lines += cause.lines(SYSTEM.now())
    out.one(row, lambda: "\n".join(lines))


async def _logged(client: Client, path: Path, at: datetime) -> dict[str, Any]:
    from kvnode.client.points import members_of

    from .why_agents import line_at

    if at > SYSTEM.now():
        raise CliError("--at: that time has not come yet; for last night, write: yesterday 23:15", Exit.USAGE)
    line = await line_at(client, path, at)
    if line is None and (members := await members_of(client, path)):
        names = ", ".join(map(str, members))
        raise CliError(f"{path} follows its members, so ask for one of them: {names}", Exit.NOT_FOUND)
    if line is None:
        raise CliError(
            f"the logbook has nothing on {path} up to then; for readings, see kv series query", Exit.NOT_FOUND
        )
    parts = await _logged_parts(client, path, line, at)
    return line | {"parts": parts} if parts else line


async def _logged_parts(client: Client, path: Path, line: dict[str, Any], at: datetime) -> list[dict[str, Any]]:
    """Return the lines of the device's other parts at a time, as far as they have another cause than `line`."""
    from .why_agents import line_at
    from .why_parts import device_at, is_news, is_switched_off, label_of, other_controls

    device = await device_at(client, path)
    if device is None or is_switched_off(device, path, line["value"]):
        return []
    lines: list[dict[str, Any]] = []
    for part in other_controls(device, path):
        its_line = await line_at(client, part.path, at)
        if its_line is None:
            continue
        if is_news(_origin_in(its_line), map(_origin_in, [line, *lines])):
            lines.append(its_line | {"part": label_of(part)})
        if is_switched_off(device, part.path, its_line["value"]):
            break
    return lines


def _origin_in(line: dict[str, Any]) -> Attribution:
    by = "" if line["by"] == KVNODE else line["by"]
    return Attribution(Reason(line["cause"]), time=datetime.fromisoformat(line["time"]), by=by)


def past_answer(line: dict[str, Any], zone: tzinfo | None) -> str:
    """Word the cause in a line of the logbook."""
    time = clock(datetime.fromisoformat(line["time"]), datetime.now(UTC), zone)
    said = sentence(_origin_in(line), line["value"], line["by"], time)
    if line["sort"] == "asked" and line["by"]:  # an action is logged whatever its outcome
        said = f"{in_words(line['by'])} asked for it {time}"
    return f"{said} ({line['why']})" if line["why"] else said


def _past_lines(line: dict[str, Any], zone: tzinfo | None) -> list[str]:
    parts = line.get("parts", ())
    clauses = [about_part(part["part"], part["value"], past_answer(part, zone)) for part in parts]
    lines = [f"{line['path']} = {short_value(line['value'])}: {'; '.join([past_answer(line, zone), *clauses])}"]
    lines += _past_details(line, zone)
    for part in parts:
        lines.append(f"  part      {part['path']} = {short_value(part['value'])}")
        lines += [f"  {detail}" for detail in _past_details(part, zone)]
    return lines


def _past_details(line: dict[str, Any], zone: tzinfo | None) -> list[str]:
    time = datetime.fromisoformat(line["time"])
    by = {"": "unknown", DEVICE: "no command: it was changed at the device, or by another controller"}
    lines = [
        f"  since     {time.astimezone(zone):%Y-%m-%d %H:%M:%S} ({age(time, datetime.now(UTC))})",
        f"  by        {by.get(line['by'], in_words(line['by']))}",
    ]
    if line["why"]:
        lines.append(f"  reason    {line['why']}")
    lines += [f"    {one['of']} = {short_value(one['value'])}" for one in line["inputs"]]
    if line["sort"] == "busy":
        lines.append("  it changed too often, so the rest of that hour was not logged")
    return lines


def why_row(found: History) -> dict[str, Any]:
    """Return the machine-readable answer: current versions, winner first, each with those it replaced."""
    from kvnode.client.rows import lease_row, recorded_row

    reading = found.reading
    row: dict[str, Any] = {"path": str(found.path)}
    if reading is not None and not reading.deleted:
        row["value"] = to_data(reading.value)
    row |= {"policy": found.policy, "conflict": len(found.current) > 1}
    if reading is not None:
        row |= lease_row(reading)
    versions = [recorded_row(r) | {"replaces": [recorded_row(o) for o in replaced(found, r)]} for r in found.current]
    return row | {"versions": versions}


def replaced(found: History, recorded: Recorded) -> list[Recorded]:
    """Return the recorded versions that a current version replaced directly, not transitively."""
    return [other for other in found.past if other.replaced_by == recorded.version.dot]


def _lines(found: History, past: str | None, now: datetime, zone: tzinfo | None) -> list[str]:
    lines = []
    for recorded in found.current:
        lines += _version_lines(found, recorded, now, zone)
    if found.current and past is not None:
        lines.append(f"  history   {past}")
    if found.reading is not None and found.reading.lease is not None:
        lines.append(f"  lease     {lease_text(found.reading, now)}")
    if len(found.current) > 1:
        reason = REASONS.get(found.policy.partition("=")[0], "")
        lines.append(f"  shown     by policy {found.policy}: {reason}")
    return lines


def _value(recorded: Recorded) -> str:
    return "deleted" if recorded.version.deleted else f"= {shown(recorded)}"


def _version_lines(found: History, recorded: Recorded, now: datetime, zone: tzinfo | None) -> list[str]:
    version = recorded.version
    written = (
        rfc3339(version.time) if zone is None else version.time.astimezone(zone).isoformat(timespec="milliseconds")
    )
    lines = [] if recorded is found.current[0] else [f"concurrent version: {shown(recorded)}"]
    lines += [
        f"  written   {written} ({age(version.time, now)})",
        f"  by        {writer_of(version)}, at node {version.node}",
        f"  change    {version.dot}",
    ]
    if recorded.knowing:
        lines.append(f"  after     {recorded.knowing}")
    for other in replaced(found, recorded):
        who = f"{in_words(other.version.author) or '-'} at {other.version.node}"
        lines.append(f"  replaced  {shown(other)}  ({age(other.version.time, now)}, {who}, {other.version.dot})")
    return lines
