"""``kv satellite``: install and manage microcontrollers."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path as FilePath
from typing import Any, Final

import anyio
import asyncclick as click

from kvagents.framework import Failed, ask
from kvagents.framework.cli.console import AgentGroup, Console, PathParam, Unreachable, parameters
from kvagents.framework.cli.listing import Report, Rows, listing, watching
from kvagents.framework.cli.named_entries import find_named
from kvagents.satellite.image import MAX_DRIVER_BYTES
from kvagents.satellite.messages import MAX_TEXT
from kvagents.satellite.overview import read_boards, read_channels
from kvagents.satellite.places import CONSOLES, status_of
from kvnode.client import Change, Client
from kvnode.core.path import Path
from kvnode.data.system.extras import install_command
from kvnode.data.system.small_files import read_text
from kvnode.data.text.encodings import NotText
from kvnode.data.text.printable import printable

ANSWER_TIMEOUT_S: Final = 30.0
TRIAL_TIMEOUT_S: Final = 360.0

NAME: Final = click.Argument(["name"])
PIN: Final = click.IntRange(0, 255)

satellite: Final = AgentGroup(
    "satellite",
    help="Install and manage microcontrollers. NAME is the agent's name and the board's, such as house.attic.",
    examples=("kv satellite install /dev/ttyUSB0 house.attic", "kv satellite list"),
)


@contextmanager
def _cli_errors() -> Iterator[None]:
    try:
        yield
    except Failed as error:
        raise (Unreachable if error.code in ("offline", "no_answer") else click.ClickException)(str(error)) from None


@asynccontextmanager
async def _board(console: Console, text: str) -> AsyncGenerator[tuple[Client, Path, dict[str, Any]]]:
    async with console.session() as session:
        with session.limit():
            boards = await read_boards(session.client)
        name = find_named(boards, text, "satellite")
        yield session.client, name, boards[name]


async def _ask(
    kv: Client, board: dict[str, Any], call: str, on_part: Callable[[Any], None] = lambda part: None, **arguments: Any
) -> list[Any]:
    name, found = Path.parse(board["name"]), []
    if board["state"] == "offline":
        raise Unreachable(": ".join([f"{name} is offline", *board["errors"][:1]]))
    with _cli_errors():
        async with ask(kv, f"satellite/{name[0]}", f"{call} {name}", arguments, timeout_s=ANSWER_TIMEOUT_S) as parts:
            async for part in parts:
                on_part(part)
                found.append(part)
    return found


@satellite.subcommand(
    "install",
    examples=(
        "kv satellite install /dev/ttyUSB0 house.attic",
        "kv satellite install /dev/ttyUSB0 house.shed --wifi HomeNet --agent 192.168.1.10",
    ),
)
@click.argument("port")
@click.argument("name", type=PathParam())
@click.option(
    "--wifi", metavar="SSID", help="Join this network. Asks for the password, unless KV_WIFI_PASSWORD is set."
)
@click.option(
    "--agent", metavar="IP[:PORT]", multiple=True, help="Connect to this agent over TCP. Repeat for standbys."
)
@click.option("--encrypt", is_flag=True, help="Encrypt a serial line too. TCP is always encrypted.")
@click.option(
    "--secrets",
    type=click.Path(dir_okay=False, path_type=FilePath),
    help="Store the key here instead of in the agent's default secrets file.",
)
@click.option("--force", is_flag=True, help="Overwrite another program on the board.")
async def _install(console: Console, port: str, name: Path, **given: Any) -> None:
    """Install the firmware on the MicroPython board at PORT, and give it a NAME. This needs no node."""
    try:
        from kvagents.satellite.pairing import pair
    except ModuleNotFoundError as error:
        raise click.ClickException(f"{error.name} is not installed; run {install_command('satellite')}") from None
    with _cli_errors():
        await pair(console, port, name, given)


def _problem(board: dict[str, Any]) -> str | None:
    return next(iter(board["errors"]), None)


@satellite.subcommand("list", examples=("kv satellite list",))
@listing(
    {"NAME": "name", "STATE": "state", "PORT": "port", "PLATFORM": "platform", "FIRMWARE": "app", "PROBLEM": _problem},
    empty="no satellites are configured; start with kv satellite install",
)
async def _list(console: Console) -> Rows:
    """List the satellites and their states."""
    async with console.client() as client:
        return list((await read_boards(client)).values())


@satellite.subcommand("show", examples=("kv satellite show house.attic",))
@parameters(NAME)
async def _show(console: Console, name: str) -> None:
    """Show a satellite's state, problems and channels."""
    async with _board(console, name) as (kv, path, board):
        channels = await read_channels(kv, path)
    labels = {"app": "firmware", "heap": "free bytes", "reason": "last start"}
    keys = ("name", "state", "since", "port", "platform", "app", "config", "heap", "reason")
    facts = {**board, "since": f"{board['since'].astimezone():%Y-%m-%d %H:%M:%S}"} if "since" in board else board
    lines = [f"{labels.get(key, key):11} {facts[key]}" for key in keys if facts.get(key) is not None]
    lines += [f"{'problem':11} {text}" for text in board["errors"]]
    console.answer({**board, "channels": channels}, "\n".join(map(printable, lines)))
    if console.format == "human":
        columns = {"CHANNEL": "name", "DRIVER": "driver", "PIN": "pin", "PATH": "dest", "VALUE": "value"}
        console.show(columns, channels, empty="no channels")


@satellite.subcommand(
    "scan", examples=("kv satellite scan house.attic", "kv satellite scan house.attic --onewire 4 --i2c 21 22")
)
@parameters(NAME)
@click.option("--onewire", type=PIN, metavar="PIN", multiple=True, help="Scan this 1-Wire bus.")
@click.option("--i2c", type=PIN, nargs=2, metavar="SDA SCL", multiple=True, help="Scan this I2C bus.")
async def _scan(console: Console, name: str, onewire: tuple[int, ...], i2c: tuple[tuple[int, int], ...]) -> None:
    """List the devices on a satellite's 1-Wire and I2C buses; by default, on those that its channels use."""
    columns = ("BUS", "PINS", "ADDRESS")
    rows = []

    def add_row(device: dict[str, Any]) -> None:
        rows.append(((device["bus"], " ".join(map(str, device["pins"])), device["address"]), device))

    async with _board(console, name) as (kv, _, board):
        try:
            await _ask(kv, board, "scan", add_row, buses=[*([pin] for pin in onewire), *map(list, i2c)])
        except click.ClickException:
            if rows:  # from the buses that work
                console.show(columns, rows, empty="")
            raise
    advice = "check wiring and pull-up resistors" if onewire or i2c else "name a bus with --onewire or --i2c"
    console.show(columns, rows, empty=f"nothing found; {advice}")


def _read_drivers(files: tuple[FilePath, ...]) -> dict[str, str]:
    if sum(file.stat().st_size for file in files) > MAX_DRIVER_BYTES:
        raise click.UsageError(f"custom drivers must not exceed {MAX_DRIVER_BYTES // 1024} KiB in total")
    drivers = {}
    for file in files:
        try:
            drivers[file.stem] = read_text(file)
        except NotText as error:
            raise click.UsageError(f"{file}, {error}") from None
    return drivers


@satellite.subcommand("push", examples=("kv satellite push house.attic", "kv satellite push house.attic --no-wait"))
@parameters(NAME)
@click.option(
    "--driver",
    type=click.Path(exists=True, dir_okay=False, path_type=FilePath),
    multiple=True,
    help="Include a custom driver. Name all of them with every push.",
)
@click.option("--no-wait", is_flag=True, help="Return as soon as the files are on the board.")
async def _push(console: Console, name: str, driver: tuple[FilePath, ...], no_wait: bool) -> None:
    """Update a satellite to its agent's firmware, and wait for the trial. A failed update is rolled back."""
    drivers = _read_drivers(driver)
    async with _board(console, name) as (kv, path, board):
        with console.progress(100) as progress:

            def show(part: dict[str, Any]) -> None:
                progress.show(part.get("file") or f"trying it out for {part['trial']:g} s", part.get("percent", 100))

            *_, result = await _ask(kv, board, "push", show, drivers=drivers)
            if result["sent"] and not no_wait:
                await _await_commit(kv, path, result["app"], board["since"])
    if not result["sent"]:
        verb = "already runs"
    elif no_wait:
        verb = "is trying out"
    else:
        verb = "now runs"
    console.answer({"name": str(path), **result}, f"{path} {verb} firmware {result['app']}")


async def _await_commit(kv: Client, name: Path, app: str, since: Any) -> None:
    with anyio.move_on_after(TRIAL_TIMEOUT_S):
        async with kv.watch(status_of(name)) as items:
            async for item in items:
                if not isinstance(item, Change) or item.deleted or item.path != status_of(name):
                    continue
                status = item.value
                if status["since"] != since and status["state"] in ("run", "safe", "bare"):
                    if status["app"] == app:
                        return
                    raise click.ClickException(f"{name} went back to its previous firmware: {status['reason']}")
    raise Unreachable(f"{name} has not finished its trial; see kv satellite show {name}")


@satellite.subcommand("console", examples=("kv satellite console house.attic",))
@parameters(NAME)
@watching
async def _console(console: Console, report: Report, name: str) -> None:
    """Follow what a satellite prints, until Ctrl-C."""
    async with _board(console, name) as (kv, path, _), kv.events(CONSOLES / path) as events:
        async for event in events:
            report([printable(str(event.value)[:MAX_TEXT])], {"text": event.value})


@satellite.subcommand("restart", examples=("kv satellite restart house.attic",))
@parameters(NAME)
async def _restart(console: Console, name: str) -> None:
    """Restart a satellite. It leaves safe mode, and tries a rolled-back configuration again."""
    async with _board(console, name) as (kv, path, board):
        await _ask(kv, board, "restart")
    console.answer({"name": str(path), "state": "restarting"}, f"{path} is restarting")
