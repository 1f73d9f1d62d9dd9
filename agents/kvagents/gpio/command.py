"""``kv gpio``: list, read and set GPIO lines."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Any, Final

import asyncclick as click

from kvagents.framework.cli.console import AgentGroup, DurationParam, Unreachable, command, console_of

if TYPE_CHECKING:
    from kvagents.gpio.chip import Chip, Edge, GpioLine, LineInfo, LineSettings

USER: Final = "kv gpio"


@asynccontextmanager
async def _opened(name: str) -> AsyncGenerator[Chip]:
    """Open a chip, turning failures into command errors."""
    from kvagents.framework import Failed, Lost, first_error
    from kvagents.gpio.backends import open_chip
    from kvagents.gpio.chip import translating_errors

    try:
        with translating_errors(name):
            async with open_chip(name) as chip:
                yield chip
    except (Failed, ExceptionGroup) as error:
        found = first_error(error)
        if isinstance(found, Lost):
            raise Unreachable(found.message) from None
        if isinstance(found, (Failed, click.ClickException)):
            raise click.ClickException(str(found)) from None
        raise


@asynccontextmanager
async def _requested(
    opened: Chip, chip: str, line: str, settings: LineSettings
) -> AsyncGenerator[tuple[LineInfo, GpioLine]]:
    """Find a line by number or name, and hold it for the duration of the block."""
    from kvagents.gpio.chip import find, translating_errors

    found = await find(opened, line)
    with translating_errors(f"line {line} of {chip}", found.used_by):
        async with opened.request(found.number, settings, USER) as requested:
            yield found, requested


def _settings(given: dict[str, Any], *, is_output: bool = False, edges: str = "both") -> LineSettings:
    from kvagents.gpio.chip import LineSettings

    return LineSettings(is_output, edges, active_low=given["active_low"], bias=given.get("bias"))


async def _list(ctx: click.Context, chip: tuple[str, ...]) -> None:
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
                cells = (
                    f"{name} [{label}]" if label else name,
                    str(line.number),
                    line.name or "-",
                    way,
                    line.used_by or "-",
                )
                rows.append((cells, {**about, "used_by": line.used_by or None}))
    empty = "no accessible GPIO chip; check the permissions with `ls -l /dev/gpiochip*`"
    console_of(ctx).show(("CHIP", "LINE", "NAME", "DIRECTION", "USED BY"), rows, empty=empty)


async def _read(ctx: click.Context, chip: str, line: tuple[str, ...], **given: Any) -> None:
    rows = []
    async with _opened(chip) as opened:
        for name in line:
            async with _requested(opened, chip, name, _settings(given, edges="none")) as (found, requested):
                level = await requested.get()
            rows.append(((name, str(level).lower()), {"line": found.number, "name": found.name, "value": level}))
    console_of(ctx).show(("LINE", "VALUE"), rows)


async def _write(ctx: click.Context, chip: str, line: str, value: bool, hold: float | None, **given: Any) -> None:
    import anyio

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
    console_of(ctx).answer({"line": found.number, "name": found.name, "value": now}, text)


async def _watch(ctx: click.Context, chip: str, line: tuple[str, ...], **given: Any) -> None:
    import anyio

    console = console_of(ctx)
    console.endless = True

    def report(name: str, level: bool, edge: Edge | None = None) -> None:
        at = {} if edge is None else {"time": edge.time_s}
        console.record({"line": name, "value": level, **at}, f"{name}  {str(level).lower()}")

    async def follow(name: str) -> None:
        async with _requested(opened, chip, name, _settings(given)) as (_, requested):
            report(name, await requested.get())
            while True:
                for edge in await requested.edges():
                    report(name, edge.is_active, edge)

    async with _opened(chip) as opened, anyio.create_task_group() as tasks:
        for name in line:
            tasks.start_soon(follow, name)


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
    commands={
        "list": command(
            "list",
            _list,
            help="List the lines of all chips, or of those given, with their names and who uses them.",
            examples=("kv gpio list", "kv gpio list pinctrl-rp1 --format json"),
            params=(click.Argument(["chip"], nargs=-1),),
        ),
        "read": command(
            "read",
            _read,
            help="Read lines. Outputs remain outputs unless --bias is given.",
            examples=("kv gpio read pinctrl-rp1 17 27", "kv gpio read pinctrl-rp1 GPIO17 --active-low --bias up"),
            params=(CHIP, LINES, ACTIVE_LOW, BIAS),
        ),
        "write": command(
            "write",
            _write,
            help="Set a line. Some chips reset it when the command exits; a Raspberry Pi keeps the level.",
            examples=("kv gpio write pinctrl-rp1 17 true", "kv gpio write pinctrl-rp1 17 on --for 2s"),
            params=(
                CHIP,
                click.Argument(["line"]),
                click.Argument(["value"], type=bool),
                click.Option(["--for", "hold"], type=DurationParam(), help="Switch back after this time."),
                ACTIVE_LOW,
            ),
        ),
        "watch": command(
            "watch",
            _watch,
            help="Show the levels of lines, now and whenever they change, until Ctrl-C.",
            examples=("kv gpio watch pinctrl-rp1 17 27 --bias up",),
            params=(CHIP, LINES, ACTIVE_LOW, BIAS),
        ),
    },
)
