"""``kv meter``: try out a household electricity meter."""

from __future__ import annotations

from typing import Final

import asyncclick as click

from kvagents.framework.cli.console import AgentGroup, Console, Unreachable, failures_as, load_kind, usage_errors

meter: Final = AgentGroup(
    "meter", help="Try out a household electricity meter.", examples=("kv meter scan /dev/ttyUSB0",)
)


@meter.subcommand("scan", examples=("kv meter scan /dev/ttyUSB0", "kv meter scan p1.lan:8088"))
@click.argument("port")
@click.option("--baud", type=click.IntRange(300), help="Default: try 115200 and 9600.")
async def _scan(console: Console, port: str, baud: int | None) -> int:
    """Read one telegram from a serial port or from HOST:PORT. Needs no node. Exits with 1 if the meter cannot be a grid
    meter.
    """
    load_kind("meter")
    from kvagents.framework import read_meaning
    from kvagents.meter.line import MeterLine, listen
    from kvagents.meter.telegram import Telegram, kind_of

    found = list[Telegram]()

    def take_one(telegram: Telegram) -> bool:
        found.append(telegram)
        return False

    with usage_errors():
        line = MeterLine.parse(port, baud)
    with failures_as(Unreachable), console.progress() as progress:
        progress.show(f"waiting for a telegram from {line}")
        await listen(line, take_one)
    telegram, readings = found[0], found[0].readings()
    refusal = None if "power" in readings else telegram.why_no_power()
    lines = [f"{part:<12}{value} {read_meaning({'kind': kind_of(part)})[1]}" for part, value in readings.items()]
    verdict = f"{telegram.dialect}: {refusal or 'usable as a grid meter'}"
    console.answer(
        {"dialect": telegram.dialect, "readings": readings, "refusal": refusal}, "\n".join([verdict, *lines])
    )
    return 1 if refusal else 0
