"""Commands a device for ``kv set``, and prints the outcome."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from kvnode.cli.connecting.session import CommandSession
from kvnode.cli.entries.writing import write_limit
from kvnode.cli.errors import CliError, Exit
from kvnode.cli.output.render import Output, short_value
from kvnode.core.path import Path

if TYPE_CHECKING:
    from kvnode.model.outcomes import Result
    from kvnode.model.points import Points


def typed_for(points: Points, path: Path, parsed: Any, text: str) -> Any:
    """Return the value for a point from the `text` on a command line. Raises Refused if it does not fit."""
    from kvnode.client.points import fitted

    point = points.point(path)
    is_text = point.kind_name == "text" and point.source is None and isinstance(parsed, (int, float)) and text != "-"
    return fitted(points, path, text if is_text else parsed)


async def command_point(
    link: CommandSession, out: Output, points: Points, path: Path, value: Any, **options: Any
) -> None:
    """Command the point at `path`. Raises CliError unless the device's agent carries the command out."""
    from kvnode.client import Outcome
    from kvnode.client.outcomes import outcomes
    from kvnode.client.points import command_path
    from kvnode.client.rows import written_row

    target = command_path(path, points.sources[path])
    with write_limit(link, out, path):
        written = await link.client.set(target, value, timeout=link.timeout_s, **options)
    asked = f"{path} = {short_value(value)}"
    if written.unchanged:
        out.one(written_row(path, written), lambda: f"{asked}  (unchanged, {written.dot})")
        return
    result = (await outcomes(link.client, points, {path: written.dot}, link.timeout_s))[path]
    row = written_row(path, written) | {"command": str(target)} | result.row()
    if result.outcome is Outcome.ADJUSTED and result.took is not None:
        out.one(row, lambda: f"{path} = {short_value(result.took)}  (adjusted from {short_value(value)})")
    elif result.outcome is Outcome.SENT and result.took is not None and not result.message:
        out.one(row, lambda: f"{path} = {short_value(result.took)}  (sent, rounded from {short_value(value)})")
    elif result.is_carried_out:
        out.one(row, lambda: f"{asked}  ({result})")
    else:
        if not out.human:
            out.one(row, str)
        raise not_carried_out(asked, result, Exit.REFUSED)


async def command_members(link: CommandSession, out: Output, group: Path, value: Any, ttl: float | None) -> None:
    """Command the members of a group that no bus has. Raises CliError unless the command is carried out."""
    result = await link.client.command(group, value, timeout=link.timeout_s, ttl=ttl)
    asked = f"{group} = {short_value(value)}"
    if result.is_carried_out or not out.human:
        out.one({"path": str(group)} | result.row(), lambda: f"{asked}  ({result})")
    if not result.is_carried_out:
        raise not_carried_out(asked, result, Exit.REFUSED)


def not_carried_out(subject: str, result: Result, code: Exit) -> CliError:
    """Build the error for a command that has not been carried out. `code` applies if that is final."""
    if result.is_open:
        return CliError(f"{subject}: {result}; the command may still be carried out", Exit.ACK_TIMEOUT)
    return CliError(f"{subject}: {result}", code)
