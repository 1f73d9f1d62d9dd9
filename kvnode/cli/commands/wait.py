"""``kv wait``: block until a path has a value, a certain value, or none."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial
from typing import TYPE_CHECKING, Any, Final

import anyio
import asyncclick as click

from kvnode.cli.arguments.idle_options import only_with
from kvnode.cli.arguments.rows import PATH, string_option, value_of
from kvnode.cli.command import command
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit, complain, usage
from kvnode.cli.output.progress import Progress
from kvnode.cli.output.render import full_value, short_value
from kvnode.core.path import Path
from kvnode.data.catching_up import catching_up
from kvnode.data.text.scalars import is_zero_padded, unpadded
from kvnode.data.text.value_text import to_data

if TYPE_CHECKING:
    from kvnode.client import Client

RETRY_S: Final = 0.5


@command(
    "wait",
    examples=(
        "kv wait home.attic.temp",
        "kv wait home.door --equals closed --timeout 30s",
        "kv wait home.heating.boost --absent",
        "kv wait --current --timeout 10m",
    ),
)
@click.argument("path", type=PATH, required=False)
@click.option("--equals", metavar="VALUE", help="Wait for this value, written as for kv set.")
@string_option
@click.option("--absent", is_flag=True, help="Wait until there is no value.")
@click.option("--current", is_flag=True, help="Wait until the node has caught up with its peers.")
async def wait(
    console: Console, path: Path | None, equals: str | None, as_text: bool, absent: bool, current: bool
) -> None:
    """Wait until PATH has a value, and print it. Returns at once if it has one already.

    Without --timeout the command waits forever, even for a node that has not started yet. When the time is up, the exit
    code is 1, or 3 if the node is unreachable. A stale value does not count.

    With --current and no PATH, wait until the node has tried every member, and caught up with those that it can reach.
    If it has reached none, there is a warning, and --format json prints "alone": true. --absent also waits for this.
    """
    from kvnode.client import ABSENT, OMITTED

    only_with("--equals", "--string")
    if current:
        if path is not None or absent or equals is not None:
            raise usage("--current takes no PATH, --equals or --absent")
        _report_reach(console, await _keep_trying(console, _until_current, "the node to catch up"))
        return
    if path is None:
        raise usage("give a PATH, or --current")
    if absent and equals is not None:
        raise usage("--equals and --absent cannot be combined")
    if absent:
        await _wait(console, path, ABSENT, "be deleted")
        return
    if equals is None:
        value = await _wait(console, path, OMITTED, "have a value")
    else:
        wanted = await value_of(equals, as_text)
        goal = f"be {short_value(wanted)}"
        if is_zero_padded(wanted) and not as_text:
            wanted = partial(_is_spelled, wanted)
        value = await _wait(console, path, wanted, goal)
    out = console.output()
    out.one(to_data(value), lambda: full_value(value, terminal=out.terminal))


def _is_spelled(padded: str, value: Any) -> bool:
    """Return True if a value is the text `padded`, such as ``050``, or the number that it spells."""
    return not isinstance(value, bool) and value in (padded, unpadded(padded))


async def _wait(console: Console, path: Path, wanted: Any, goal: str) -> Any:
    from kvnode.client.waiting import until_value

    reading = await _keep_trying(console, partial(until_value, path=path, wanted=wanted), f"{path} to {goal}")
    return reading.value


def _report_reach(console: Console, status: dict[str, Any]) -> None:
    reach = {name: status.get(name) for name in ("alone", "members_away")}
    if reach["alone"] and (reach["members_away"] or status.get("peers")):
        complain("the node has reached no peer, so its values may be old")
    out = console.output()
    if not out.human:
        out.one(reach, str)


async def _until_current(client: Client) -> dict[str, Any]:
    from kvnode.client.waiting import until_current

    with Progress() as progress:
        return await until_current(client, lambda behind: progress.show(catching_up(behind)))


async def _keep_trying(console: Console, until: Callable[[Client], Awaitable[Any]], goal: str) -> Any:
    from kvnode.cli.connecting.session import open_session
    from kvnode.client import Unavailable

    connected = warned = False
    with anyio.move_on_after(console.timeout_s if console.timeout_given else None):
        while True:
            try:
                async with open_session(console, waits=False) as link:
                    try:
                        return await until(link.client)
                    finally:
                        connected = link.client.is_connected
            except Unavailable as error:
                if "login_required" in error.fields.get("codes", ()):
                    raise
                if not warned:
                    complain(f"waiting for the node: {error}")
                connected, warned = False, True
            await anyio.sleep(RETRY_S)
    what, code = (goal, Exit.NOT_FOUND) if connected else ("the node", Exit.UNREACHABLE)
    raise CliError(f"timed out after {console.timeout_s:g} s waiting for {what}", code)
