"""The address and connection options shared by all ``kv modbus`` commands."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Mapping
from contextlib import asynccontextmanager
from pathlib import Path as FilePath
from typing import TYPE_CHECKING, Any, Final

import asyncclick as click

from kvagents.framework.cli.console import Seconds, failures_as, no_effect
from kvnode.core.path import Path
from kvnode.data.system.small_files import read_text
from kvnode.data.text.encodings import NotText

if TYPE_CHECKING:
    from kvagents.modbus.bus import Master
    from kvagents.modbus.config import Line, ModbusPoint
    from kvagents.modbus.plan import Spec

HERE: Final = Path(("agent", "modbus", "kv"))
"""The root of the in-memory configuration that commands build from their options."""
LINE_KEYS: Final = ("framing", "baud", "parity", "stop_bits", "wait")

ADDRESS: Final = click.Argument(["address"])
LINE: Final = (
    click.Option(["--unit-id", "-u"], type=click.IntRange(0, 255), default=None, help="The unit ID (default: 1)."),
    click.Option(["--framing"], type=click.Choice(["tcp", "rtu", "tls"]), help="The network framing (default: tcp)."),
    click.Option(["--baud"], type=int, help="Speed of a serial line (default: 19200)."),
    click.Option(["--parity"], type=click.Choice(["N", "E", "O"], case_sensitive=False), help="Serial parity."),
    click.Option(["--stop-bits"], type=int, metavar="1|2", help="Stop bits of a serial line (default: 1)."),
    click.Option(["--wait"], type=Seconds(min=0), metavar="DURATION", help="The reply timeout (default: 1)."),
)
VALUE: Final = (
    click.Option(
        ["--register-type", "-t"],
        type=click.Choice(["holding", "input", "coil", "discrete"], case_sensitive=False),
        help="The register table (default: holding).",
    ),
    click.Option(["--type"], metavar="TYPE", help="u16 (default), s16, u32, s32, u64, s64, f32, f64, bit or text."),
    click.Option(["--order"], metavar="ORDER", help="Byte order: abcd (default), cdab, badc or dcba."),
    click.Option(["--bit"], metavar="N[-M]", help="Use only this bit of the register, or a range such as 8-15."),
    click.Option(["--length"], type=int, help="String length, in registers."),
    click.Option(["--device"], metavar="NAME|FILE", help="Use a device description; REGISTER is then a point name."),
)


def address_of(text: str) -> dict[str, str]:
    """The attributes for HOST, HOST:PORT or a serial line such as /dev/ttyUSB0."""
    if text.startswith("/"):
        no_effect("--framing", when="on a serial line")
        return {"port": text}
    no_effect("--baud", "--parity", "--stop-bits", when="on a network address; set it in the gateway")
    return {"host": text}


def attributes_of(options: Mapping[str, Any]) -> dict[str, Any]:
    """Convert the options to attributes. --timeout applies to the node."""
    return {"timeout" if key == "wait" else key: value for key, value in options.items() if value is not None}


def device_of(text: str) -> Any:
    """Return a description's name unchanged, or load and validate it if it names a file."""
    from kvagents.modbus.descriptions import DescriptionError, describe, read_yaml

    file = FilePath(text)
    if file.suffix.lower() not in (".yaml", ".yml", ".json"):
        return text
    try:
        found = read_yaml(read_text(file), file.stem)
        describe(found, file.stem)
    except OSError as error:
        raise click.UsageError(f"cannot read {text}: {error.strerror}") from None
    except NotText as error:
        raise click.UsageError(f"{text}, {error}") from None
    except DescriptionError as error:
        raise click.UsageError(str(error)) from None
    return found


def points_of(address: str, registers: tuple[str, ...], given: Mapping[str, Any]) -> dict[str, ModbusPoint]:
    """Return the points that the arguments select, by register or name. Raises UsageError."""
    from kvagents.modbus.config import ModbusPoint

    found = {name: spec for name, spec in specs_of(address, registers, given).items() if isinstance(spec, ModbusPoint)}
    if not found and registers:
        raise click.UsageError(f"the device has no point {' or '.join(registers)}")
    return found


def specs_of(address: str, registers: tuple[str, ...], given: Mapping[str, Any]) -> dict[str, Spec]:
    """Like :func:`points_of`, with the groups of the device."""
    from kvagents.modbus.registers import LAST_ADDRESS

    entry = {**attributes_of(given), **address_of(address)}
    if "device" in entry:
        no_effect("--type", "--register-type", "--order", "--bit", "--length", when="with --device")
        return _planned({HERE: {**entry, "device": device_of(entry["device"]), "points": list(registers or ("#",))}})
    own = {"order": entry.pop("order")} if "order" in entry else {}  # a text would not inherit it
    entries: dict[Path, Any] = {HERE: entry}
    for text in registers:
        first, _, last = text.partition("-")
        if not first.isdecimal() or not (last or first).isdecimal():
            raise click.UsageError(f"expected a register such as 100, or several such as 100-119, not {text!r}")
        if int(last or first) > LAST_ADDRESS:
            raise click.UsageError(f"register: expected an integer from 0 to {LAST_ADDRESS}, not {last or first}")
        for number in range(int(first), int(last or first) + 1):
            entries[HERE / str(number)] = {"register": number, **own}
    if len(entries) == 1:
        raise click.UsageError("specify registers or --device")
    return _planned(entries)


def _planned(entries: dict[Path, Any]) -> dict[str, Spec]:
    from kvagents.framework import Config, checker_for
    from kvagents.modbus.plan import read_plan

    entries[HERE] = {**entries[HERE], "dest": "value", "src": "set"}
    plan = read_plan(Config(HERE, entries), checker_for("agent-modbus"))
    if plan.problems:
        problem = plan.problems[0]
        raise click.UsageError(f"{problem.key}: {problem.message}" if problem.key else problem.message)
    return {str(Path(path[len(HERE) :])): spec for path, spec in plan.bindings.items()}


def line_of(address: str, given: Mapping[str, Any]) -> Line:
    """Return the connection parameters for the arguments."""
    (point,) = points_of(address, ("0",), {key: given.get(key) for key in LINE_KEYS}).values()
    return point.line


@asynccontextmanager
async def connected(line: Line) -> AsyncGenerator[Master]:
    """Connect to the units, turning failures into command errors."""
    from kvagents.framework import Lost
    from kvagents.modbus.bus import NoAnswer, open_master

    with failures_as(click.ClickException, unreachable=(Lost, NoAnswer)):
        async with open_master(line) as master:
            yield master
