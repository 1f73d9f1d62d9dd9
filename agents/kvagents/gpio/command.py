"""``kv gpio``: list, read and set GPIO lines."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Any, Final

import anyio
import asyncclick as click

from kvagents.framework.cli.console import AgentGroup, Console, DurationParam, failures_as, parameters, warn
from kvagents.framework.cli.listing import Report, Rows, listing, watching

if TYPE_CHECKING:
    from kvagents.gpio.chip import Chip, GpioLine, LineInfo, Settings

USER: Final = "kv gpio"

CHIP: Final = click.Argument(["chip"])
LINES: Final = click.Argument(["line"], nargs=-1, required=True)
ACTIVE_LOW: Final = click.Option(["--active-low"], is_flag=True, help="A low voltage means true.")
BIAS: Final = click.Option(
    ["--bias"], type=click.Choice(["up", "down", "none"]), help="The internal pull resistor (default: unchanged)."
)

gpio: Final = AgentGroup(
    "gpio",
    help="List, read, set and watch this machine's pins. CHIP is a label or device, LINE a number or name.",
    examples=("kv gpio list", "kv gpio read pinctrl-rp1 17 --bias up", "kv gpio watch pinctrl-bcm2711 GPIO17"),
)


@asynccontextmanager
async def _opened(name: str) -> AsyncGenerator[Chip]:
    """Open a chip, turning failures into command errors."""
    from kvagents.framework import Lost
    from kvagents.gpio.backends import ambiguous_chip, open_chip
    from kvagents.gpio.chip import translating_errors

    if warning := ambiguous_chip(name):
        warn(warning)
    with failures_as(click.ClickException, unreachable=(Lost,)), translating_errors(name):
        async with open_chip(name) as chip:
            yield chip


@asynccontextmanager
async def _requested(
    opened: Chip, chip: str, line: str, settings: Settings
) -> AsyncGenerator[tuple[LineInfo, GpioLine]]:
    """Find a line by number or name, and hold it for the duration of the block."""
    from kvagents.gpio.chip import find, translating_errors
    from kvagents.gpio.polled_line import request_line

    found = await find(opened, line)
    with translating_errors(f"line {line} of {chip}", found.used_by):
        async with request_line(opened, found.number, settings, USER) as requested:
            yield found, requested


def _settings(given: dict[str, Any], *, is_output: bool = False, edges: str = "both") -> Settings:
    from kvagents.gpio.chip import Settings

    return Settings(is_output, edges, active_low=given["active_low"], bias=given.get("bias"))


@gpio.subcommand("list", examples=("kv gpio list", "kv gpio list pinctrl-rp1 --format json"))
@click.argument("chip", nargs=-1)
@listing(
    {
        "CHIP": lambda row: f"{row['chip']} [{row['label']}]" if row["label"] else row["chip"],
        "LINE": "line",
        "NAME": lambda row: row["name"] or "-",
        "DIRECTION": "direction",
        "USED BY": "used_by",
    },
    empty="no accessible GPIO chip; check the permissions with `ls -l /dev/gpiochip*`",
)
async def _list(console: Console, chip: tuple[str, ...]) -> Rows:
    """List the lines of all chips, or of those given, with their names and who uses them."""
    labels = dict.fromkeys(chip, "")
    if not chip:
        from kvagents.gpio.kernel import devices

        labels = {device: label for device, label, _ in devices()}
    rows = []
    for name, label in labels.items():
        async with _opened(name) as opened:
            for line in await opened.lines():
                way = "output" if line.is_output else "input"
                about = {"chip": name, "label": label or None, "line": line.number, "name": line.name, "direction": way}
                rows.append({**about, "used_by": line.used_by or None})
    return rows


@gpio.subcommand(
    "read", examples=("kv gpio read pinctrl-rp1 17 27", "kv gpio read pinctrl-rp1 GPIO17 --active-low --bias up")
)
@parameters(CHIP, LINES, ACTIVE_LOW, BIAS)
@listing(("LINE", "VALUE"))
async def _read(console: Console, chip: str, line: tuple[str, ...], **given: Any) -> Rows:
    """Read lines. Outputs remain outputs unless --bias is given."""
    rows = []
    async with _opened(chip) as opened:
        for name in line:
            async with _requested(opened, chip, name, _settings(given, edges="none")) as (found, requested):
                level = await requested.get()
            rows.append(((name, level), {"line": found.number, "name": found.name, "value": level}))
    return rows


@gpio.subcommand("write", examples=("kv gpio write pinctrl-rp1 17 true", "kv gpio write pinctrl-rp1 17 on --for 2s"))
@parameters(CHIP)
@click.argument("line")
@click.argument("value", type=bool)
@click.option("--for", "hold", type=DurationParam(), help="Switch back after this time.")
@parameters(ACTIVE_LOW)
async def _write(console: Console, chip: str, line: str, value: bool, hold: float | None, **given: Any) -> None:
    """Set a line. Some chips reset it when the command exits; a Raspberry Pi keeps the level."""
    settings = _settings(given, is_output=True)
    async with _opened(chip) as opened, _requested(opened, chip, line, settings) as (found, requested):
        await requested.set(value)
        if hold is not None:
            try:
                await anyio.sleep(hold)
            finally:
                with anyio.CancelScope(shield=True):
                    await requested.set(not value)
    now = value if hold is None else not value
    text = f"line {line} is {str(now).lower()} now"
    console.answer({"line": found.number, "name": found.name, "value": now}, text)


@gpio.subcommand("watch", examples=("kv gpio watch pinctrl-rp1 17 27 --bias up",))
@parameters(CHIP, LINES, ACTIVE_LOW, BIAS)
@watching
async def _watch(console: Console, report: Report, chip: str, line: tuple[str, ...], **given: Any) -> None:
    """Show the levels of lines, now and whenever they change, until Ctrl-C."""

    async def follow(name: str) -> None:
        async with _requested(opened, chip, name, _settings(given)) as (_, requested):
            level = await requested.get()
            report((name, level), {"line": name, "value": level})
            while True:
                for edge in await requested.edges():
                    report((name, edge.is_active), {"line": name, "value": edge.is_active, "time": edge.time_s})

    async with _opened(chip) as opened, anyio.create_task_group() as tasks:
        for name in line:
            tasks.start_soon(follow, name)
