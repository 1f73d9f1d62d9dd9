"""``kv knx``: import an ETS project; monitor, read and write KNX."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from datetime import datetime
from pathlib import Path as FilePath
from typing import TYPE_CHECKING, Any, Final
from zipfile import is_zipfile

import anyio
import asyncclick as click

from kvagents.framework import AttributeProblem, Config, Machine, checker_for, values_below
from kvagents.framework.cli.agent_names import check_agent_name
from kvagents.framework.cli.console import (
    AgentGroup,
    Console,
    PathParam,
    Unreachable,
    ValueParam,
    applies_only,
    failures_as,
    parameters,
    usage_errors,
    warn,
)
from kvagents.framework.cli.into import INTO, write_into
from kvagents.framework.cli.listing import Report, Rows, listing, watching
from kvagents.framework.cli.storing import store
from kvnode.client import Refused
from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT
from kvnode.data.text.encodings import NotText, decode_export

if TYPE_CHECKING:
    from kvagents.knx.bus import KnxConnection
    from kvagents.knx.config import Bus
    from kvagents.knx.datapoints import Datapoint
    from kvagents.knx.ets_group import Group
    from kvagents.knx.heard import Heard

ANSWER_S: Final = 3.0
HOST: Final = click.Option(
    ["--host"], envvar="KV_KNX", metavar="HOST:PORT", help="The KNX/IP gateway (default: $KV_KNX, or else discovered)."
)
SECRETS: Final = click.Option(
    ["--secrets"], type=FilePath, metavar="FILE", help="The secrets file of a house or an agent, for KNX Secure."
)
DPT: Final = click.Option(["--dpt"], metavar="TYPE", help="The data point type, such as 9.001 or temperature.")

knx: Final = AgentGroup(
    "knx",
    help="Read, write and monitor a KNX bus, and import ETS projects.",
    examples=(
        "kv knx scan",
        "kv knx read 4/0/1 --dpt temperature",
        "kv knx import house.knxproj house --src home.set",
    ),
)


@asynccontextmanager
async def _bus(host: str | None, secrets_file: FilePath | None) -> AsyncIterator[KnxConnection]:
    from kvagents.knx.bus import connected
    from kvagents.knx.config import Bus, parse_host
    from kvagents.knx.gateways import describe, scan

    if host is None:
        gateways = await scan()
        if len(gateways) != 1:
            what = "no gateway was found" if not gateways else f"there are {len(gateways)} gateways"
            raise click.UsageError(f"{what}: name one with --host")
        host = f"{gateways[0].ip_addr}:{gateways[0].port}"
    with usage_errors("--host"):
        place, port = parse_host(host)
    with failures_as(Unreachable):
        bus = Bus(place, port)
        secrets = {} if secrets_file is None else _secrets(bus, secrets_file)
        if secrets and (gateway := await describe(bus)) is not None:
            transport = "tcp" if gateway.supports_tunnelling_tcp else "udp"
            bus = Bus(place, port, transport, secure=bool(gateway.tunnelling_requires_secure))
        async with connected(bus, secrets) as connection:

            def warn(address: int | None) -> None:
                if address is not None and (reason := connection.unreadable.reason(address)):
                    click.echo(f"warning: {reason}", err=True)

            connection.unreadable.watch(warn)
            yield connection


class _HouseSecrets(Machine):
    """Reads the part of a house's secrets file that belongs to the agent."""

    def secret(self, name: str) -> Mapping[str, Any]:
        part = super().secret("knx") or super().secret("knx.house")
        secret = part.get(name)
        return secret if isinstance(secret, dict) else {}


def _secrets(bus: Bus, file: FilePath) -> dict[str, Any]:
    from kvagents.knx.keys import secrets_of

    secrets = secrets_of(bus, Machine(file.parent, file)) or secrets_of(bus, _HouseSecrets(file.parent, file))
    if not secrets:
        raise click.UsageError(f"{file} has no entry for {bus.host}: give --host as it is written there")
    return secrets


def _datapoint(dpt: str | None) -> Datapoint | None:
    from kvagents.knx.datapoints import Datapoint, type_number

    with usage_errors("--dpt"):
        return None if dpt is None else Datapoint(type_number(dpt))


def _number(address: str) -> int:
    from kvagents.knx.datapoints import address_number

    with usage_errors():
        return address_number(address)


@knx.subcommand("read", examples=("kv knx read 4/0/1 --dpt 9.001 --host gateway.lan",))
@click.argument("address")
@parameters(HOST, DPT, SECRETS)
async def _read(console: Console, address: str, host: str | None, dpt: str | None, secrets: FilePath | None) -> None:
    """Read the value of a group address."""
    from kvagents.knx.telegrams import shown

    number, datapoint = _number(address), _datapoint(dpt)
    async with _bus(host, secrets) as bus:
        answered, answers = anyio.Event(), list[Any]()

        def hear(heard: Heard) -> None:
            if heard.payload is not None:
                answers.append(shown(heard, datapoint))
                answered.set()

        end = bus.on(number, hear)
        await bus.read(number)
        with anyio.move_on_after(ANSWER_S):
            await answered.wait()
        end()
    if not answers:
        raise Unreachable(f"no device answers at {address}; check its read flag, or give --secrets if it is secured")
    console.answer({"address": address, "value": answers[0]}, _text(answers[0]))


@knx.subcommand("write", examples=("kv knx write 1/0/1 true", "kv knx write 1/2/1 40 --dpt percent"))
@click.argument("address")
@click.argument("value", type=ValueParam())
@parameters(HOST, DPT, SECRETS)
async def _write(
    console: Console, address: str, value: Any, host: str | None, dpt: str | None, secrets: FilePath | None
) -> None:
    """Send a value to a group address."""
    number, datapoint = _number(address), _datapoint(dpt)
    if datapoint is None:
        if not isinstance(value, bool):
            raise click.UsageError("specify the data point type with --dpt, such as 9.001")
        datapoint = _datapoint("1.001")
    assert datapoint is not None
    with usage_errors():
        payload = datapoint.encode(value)
    async with _bus(host, secrets) as bus:
        await bus.write(number, payload)
    console.answer({"address": address, "value": value}, f"{address} is set to {_text(value)}")


@knx.subcommand("monitor", examples=("kv knx monitor --agent house",))
@parameters(HOST, SECRETS)
@click.option("--agent", metavar="NAME", help="Use this agent's names and types.")
@watching
async def _monitor(
    console: Console, report: Report, host: str | None, agent: str | None, secrets: FilePath | None
) -> None:
    """Print all telegrams until Ctrl-C."""
    from kvagents.knx.telegrams import record

    names = {} if agent is None else await _names(console, agent)
    async with _bus(host, secrets) as bus:
        send, receive = anyio.create_memory_object_stream[Any](1000)
        bus.on(None, send.send_nowait)
        async for heard in receive:
            now = datetime.now().astimezone()
            row = record(heard, now, *names.get(heard.address, (None, None)))
            text = "" if heard.payload is None else _text(row["value"])
            line = f"{now:%H:%M:%S.%f}"[:12] + f"  {row['source']:9} {row['telegram']:6} {row['address']:9} {text}"
            report((line, row["name"]) if row["name"] else (line.rstrip(),), row)


async def _names(console: Console, agent: str) -> dict[int, tuple[str, Datapoint]]:
    """Return the name and type of each group address in the agent's configuration."""
    from kvagents.knx.config import KnxPoint, plan

    root = Path(("agent", "knx", agent))
    points = plan(Config(root, await _entries(console, root)), checker_for("agent-knx")).bindings.values()
    if not points:
        warn(f"--agent {agent} gives no names: there are no addresses below {root}")
    return {
        address: (str(Path(point.path[len(root) :])), point.datapoint)
        for point in points
        if isinstance(point, KnxPoint)
        for address in (point.state_address, point.address)
    }


def _project_password(file: str, password_file: str | None) -> str | None:
    from kvagents.knx.ets_folder import is_unzipped

    if password_file is None:
        return None
    if not is_zipfile(file) and not is_unzipped(FilePath(file)):
        applies_only("--password-file", when="to an ETS project")
    try:
        return decode_export(FilePath(password_file).read_bytes()).text.rstrip("\r\n")
    except NotText as error:
        raise click.UsageError(f"{password_file}: {error}") from None


async def _entries(console: Console, root: Path) -> dict[Path, Any]:
    async with console.client() as client:
        return await values_below(client, root)


def _demand_text(row: Mapping[str, Any]) -> str:
    return f"{' and '.join(row['secure'])} only with keys" if row["secure"] else "-"


@knx.subcommand("scan", examples=("kv knx scan",))
@listing(
    {"HOST": "host", "NAME": "name", "SUPPORTS": lambda row: ", ".join(row["supports"]), "SECURE": _demand_text},
    empty="no gateway answers",
)
async def _scan(console: Console) -> Rows:
    """Find KNX/IP gateways on the network, and show which demand the keys of KNX IP Secure."""
    from kvagents.knx.gateways import scan

    rows = []
    for gateway in await scan():
        ways = [way for way in ("tunnelling", "routing") if getattr(gateway, f"supports_{way}")]
        secure = [way for way in ways if getattr(gateway, f"{way}_requires_secure")]
        rows.append(
            {"host": f"{gateway.ip_addr}:{gateway.port}", "name": gateway.name, "supports": ways, "secure": secure}
        )
    return rows


@knx.subcommand(
    "import",
    examples=(
        "kv knx import house.knxproj house --dry-run",
        "kv knx import addresses.csv house --src home.set",
        "kv knx import house.knxproj house --src home.set --setpoints 'Consigne*'",
    ),
)
@click.argument("file", type=click.Path())
@click.argument("agent")
@click.option("--src", type=PathParam(), help="Read commands below this path.")
@click.option(
    "--setpoints",
    metavar="PATTERN",
    help="Temperatures with such a name or address are setpoints. Later imports remember it.",
)
@click.option("--dry-run", is_flag=True, help="Only show what would be written.")
@click.option("--password-file", type=click.Path(exists=True), help="File with the project password.")
@click.option("--dest", type=PathParam(), help="With --into: the agent's dest, for names and rooms.")
@parameters(INTO)
async def _import(
    console: Console,
    file: str,
    agent: str,
    src: Path | None,
    setpoints: str | None,
    dry_run: bool,
    password_file: str | None,
    dest: Path | None,
    into: FilePath | None,
) -> None:
    """Write entries for the agent AGENT from an ETS project, or from its group addresses exported as CSV or XML.
    FILE may also be the folder of an unzipped project. Importing again only writes what has changed, and keeps what
    you added.
    """
    from kvagents.knx.config import DEVICES
    from kvagents.knx.ets import EtsError, read_groups
    from kvagents.knx.ets_entries import addresses, as_before, changes, commands, entries, labels, lamps

    root = Path(("agent", "knx", agent))

    if dest is not None and into is None:
        raise click.UsageError(f"--dest applies only with --into; otherwise the dest at {root} is used")

    with usage_errors(sorts=(EtsError, OSError)):
        groups = await anyio.to_thread.run_sync(read_groups, FilePath(file), _project_password(file, password_file))
    if into is None:
        async with console.client() as client:
            await check_agent_name(client, "knx", agent)
    there = {} if into is not None else await _entries(console, root)
    groups, memory = _with_setpoints(groups, setpoints, root=root, there=there, into=into)
    groups = as_before(groups, there)
    wanted = entries(groups, root, src)
    found = changes(wanted, there, knows_links=any(group.objects for group in groups))
    lights = lamps(groups)
    for path, entry in found.items():
        if path not in there and "address" in entry and addresses(entry)[0] in lights:
            entry["kind"] = "light"  # only once, because the user may know better
    if into is not None and not dry_run:
        named = {} if dest is None else labels(groups, Config(root, {root: {"dest": dest}} | found), {})
        write_into(console, into, f"knx-{agent}", found | memory | dict(named.values()))
        _tell_doubts(console, groups, found)
        _tell_possible_setpoints(groups, found)
        return
    after = there | found
    if not dry_run:
        await _write_all(console, found | memory)
    labelled = {} if into else await _label(console, groups, root, after, dry_run=dry_run)
    guesses = _guesses(groups)
    rows: list[tuple[tuple[str, ...], dict[str, Any]]] = []
    for path in found | labelled:
        entry, label = after[path], labelled.get(path, {})
        type = entry.get("dpt") or next((key for key in DEVICES if key in entry), "-")
        guessed = [guess for address in addresses(entry) for guess in guesses.get(address, ())]
        cells = str(path), " ".join(addresses(entry)), str(type), str(label.get("area", "-"))
        taken = commands(entry)
        more = {key: value for key, value in (("about", label), ("guessed", guessed), ("commands", taken)) if value}
        rows.append(
            ((*cells, ", ".join(map(_command_text, taken)) or "-"), {"path": str(path), "value": entry, **more})
        )
    console.show(("ENTRY", "ADDRESS", "DPT", "ROOM", "COMMANDS"), rows, empty="nothing has changed")
    _tell_possible_setpoints(groups, after)
    if console.format == "human":
        verb = "would be written" if dry_run else "written"
        _tell_doubts(console, groups, found)
        rest = _left_out_text(groups)
        names = f" and {len(labelled)} names" if labelled else ""
        click.echo(f"{len(found)} of {len(wanted)} entries{names} {verb}{rest}", err=True)
        if src is None and (count := sum(group.is_set for group in groups)):
            click.echo(f"with --src, {count} addresses would take commands", err=True)
        if not any(isinstance(entry, dict) and "dest" in entry for entry in after.values()):
            click.echo(f"{root} has no dest yet: add one, then import again to get names and rooms", err=True)


def _with_setpoints(
    groups: list[Group], given: str | None, *, root: Path, there: Mapping[Path, Any], into: FilePath | None
) -> tuple[list[Group], dict[Path, Any]]:
    """Interpret the groups with the `given` pattern, or else the last one. Also return the entry that keeps it."""
    from kvagents.knx.ets_house import with_states
    from kvagents.knx.ets_memory import ENTRY, SETPOINTS, pattern_in_folder, pattern_in_tree
    from kvagents.knx.ets_setpoints import names_any

    stored = pattern_in_tree(there, root)
    pattern = given
    if pattern is None:
        with usage_errors(sorts=(OSError,)):
            pattern = stored if into is None else pattern_in_folder(into, root)
    elif pattern and not names_any(groups, pattern):
        raise click.UsageError(f"--setpoints {pattern!r} matches no temperature; without it, --dry-run lists them")
    memory = {} if pattern == stored else {root / ENTRY: {SETPOINTS: pattern}}
    return with_states(groups, pattern), memory


def _left_out_text(groups: list[Group]) -> str:
    text = ""
    if untyped := sum(group.dpt is None and group.unsupported_dpt is None for group in groups):
        text += f"; {untyped} addresses have no data point type and are left out"
    if unsupported := sum(group.unsupported_dpt is not None for group in groups):
        text += f"; {unsupported} addresses have a type that is not supported and are left out"
    return text


def _command_text(taken: dict[str, str | None]) -> str:
    status = "no status" if taken["status"] is None else f"status {taken['status']}"
    return f"{taken['part'] or ''} {taken['address']} ({status})".lstrip()


def _tell_doubts(console: Console, groups: list[Group], found: dict[Path, Any]) -> None:
    """List what was guessed for these entries, and the addresses that were left out."""
    from kvagents.knx.ets_entries import addresses

    if console.format != "human":
        return
    guesses = _guesses(groups)
    for address in (address for entry in found.values() for address in addresses(entry)):
        for line in guesses.get(address, ()):
            click.echo(f"guessed: {line}", err=True)
    for group in groups:
        if group.unsupported_dpt is not None:
            click.echo(f"left out: {_named(group)}: the type {group.unsupported_dpt} is not supported", err=True)
        elif group.dpt is None:
            click.echo(f"left out: {_named(group)}", err=True)
    if secured := [group for group in groups if group.is_secured or group.has_secured_state]:
        advice = "export the keyring in ETS, and add keyring and keyring_password below the gateway in secrets.yaml"
        click.echo(f"KNX Data Secure is in use, for example at {_named(secured[0])}: {advice}", err=True)


def _tell_possible_setpoints(groups: list[Group], entries: Mapping[Path, Any]) -> None:
    """List the temperatures that may be setpoints, unless the user has made them take commands."""
    from kvagents.knx.datapoints import address_text
    from kvagents.knx.ets_entries import commands
    from kvagents.knx.ets_setpoints import possible_setpoints

    commanded = {taken["address"] for entry in entries.values() if isinstance(entry, dict) for taken in commands(entry)}
    possible = [group for group in possible_setpoints(groups) if address_text(group.address) not in commanded]
    for group in possible:
        line = f"may be a setpoint: {address_text(group.address)} {'/'.join(group.names)}"
        if group.objects and (text := group.objects[0].text.strip()):
            line += f" ({text})"
        click.echo(line, err=True)
    if possible:
        advice = "name the setpoints among them with --setpoints PATTERN, as in 'Consigne*' or '3/1/*'"
        click.echo(f"these temperatures stay read-only; {advice}", err=True)


def _named(group: Group) -> str:
    from kvagents.knx.datapoints import address_text

    return f"{address_text(group.address)} {group.names[-1]}"


def _guesses(groups: list[Group]) -> dict[str, list[str]]:
    """Return the lines that list the guesses for the user, by address."""
    from kvagents.knx.datapoints import address_text

    return {address_text(group.address): [f"{_named(group)}: {one}" for one in group.guesses] for group in groups}


async def _label(
    console: Console, groups: list[Group], root: Path, entries: dict[Path, Any], *, dry_run: bool
) -> dict[Path, Any]:
    """Write names and rooms, and return them by entry. The entries work without them, so a refusal is a warning."""
    from kvagents.knx.ets_entries import labels

    try:
        found = labels(groups, Config(root, entries), await _entries(console, ABOUT))
        if not dry_run:
            await _write_all(console, dict(found.values()))
    except (AttributeProblem, Refused) as error:
        click.echo(f"names and rooms were not imported: {error}", err=True)
        return {}
    return {path: label for path, (_, label) in found.items()}


async def _write_all(console: Console, values: dict[Path, Any]) -> None:
    async with console.session() as session:
        await store(console, session, values)


def _text(value: Any) -> str:
    return value if isinstance(value, str) else json.dumps(value, ensure_ascii=False, default=str)
