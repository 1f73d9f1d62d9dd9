"""``kv mqtt discovered`` and ``kv mqtt adopt``: the devices that announce themselves, and their bindings."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from pathlib import Path as FilePath
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import anyio
import asyncclick as click

from kvagents.framework import values_below
from kvagents.framework.cli.adoption import SELECTION, replacing
from kvagents.framework.cli.broker_logins import login_policies
from kvagents.framework.cli.console import Console, command, halfway, parameters, portion, usage_errors
from kvagents.framework.cli.into import INTO, write_devices
from kvagents.framework.cli.listing import Rows, listing
from kvagents.framework.toolbox.moved_in import Awaited, load_awaited
from kvagents.framework.toolbox.text import one_line
from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT

if TYPE_CHECKING:
    from kvagents.mqtt.adoption.entries import ProposedEntry
    from kvagents.mqtt.discovery import Entity
    from kvnode.client import Client

DISCOVERY: Final = "homeassistant"
ANSWER_S: Final = 2.0
"""The time that Shelly devices get to describe themselves."""
AT_ONCE: Final = 100
_AGENTS: Final = Path(("agent", "mqtt"))

_PREFIX: Final = click.Option(
    ["--prefix"], metavar="TOPIC", default=DISCOVERY, show_default=True, help="The discovery prefix."
)


class _Announced(NamedTuple):
    """The discovery messages, a check of their senders, and the prefixes of Shelly devices that do not answer."""

    messages: list[tuple[Path, Any]]
    check: Callable[[Entity], None]
    silent: list[str]


async def _announced(kv: Client, prefix: str, known: Mapping[Path, Any], *, dry_run: bool) -> _Announced:
    from kvagents.mqtt.adoption.devices import places
    from kvagents.mqtt.adoption.senders import Senders, Signature

    with usage_errors("--prefix"):
        tops = places(prefix)
    found, signatures = {}, {}
    for top in tops:
        async with kv.tree(top) as rows:
            async for row in rows:
                found[row.path] = row.value
                signatures[_topic(row.path)] = Signature(row.author, row.principal, row.node)
    described, silent = await _interview(kv, found)
    if not dry_run:
        for path, value in described.items():
            await kv.set(path, value, if_changed=True)
    signatures |= {_topic(path): Signature("", None) for path in described}
    senders = Senders(await kv.trust.get(), signatures, known, await login_policies(kv))
    return _Announced(list((found | described).items()), senders.check, silent)


async def _interview(kv: Client, known: Mapping[Path, Any]) -> tuple[dict[Path, str], list[str]]:
    from kvagents.mqtt.adoption.shelly import PATTERNS, Interviews, description_topic
    from kvagents.mqtt.fields import message_of
    from kvagents.mqtt.tree.paths import path_of, topic_of
    from kvnode.client import Change, EventItem, Uptodate

    interviews, described, is_complete = Interviews(), {}, False
    async with kv.follow(PATTERNS) as stream:
        with anyio.CancelScope() as scope:
            while not is_complete or interviews.unanswered:
                for item in await stream.take():
                    if isinstance(item, Uptodate):
                        is_complete, scope.deadline = True, anyio.current_time() + ANSWER_S
                    elif isinstance(item, (Change, EventItem)):
                        for topic, payload, retain in interviews.hear(
                            topic_of(item.path) or "", str(message_of(item.value))
                        ):
                            if retain:
                                described[path_of(topic)] = payload
                            else:
                                await kv.send(path_of(topic), payload)
    named = (prefix for prefix in interviews.unanswered if "shell" in prefix.lower())
    return described, [prefix for prefix in named if path_of(description_topic(prefix)) not in {**known, **described}]


def _messages(announced: list[tuple[Path, Any]]) -> dict[str, str]:
    return {_topic(path): str(payload) for path, payload in announced}


def _topic(path: Path) -> str:
    return "/".join(map(str, path[1:]))


def _planned(
    announced: list[tuple[Path, Any]],
    root: Path,
    dest: Path,
    levels: tuple[str, ...],
    prefix: str,
    known: Mapping[Path, Any] | None = None,
    names: tuple[str, ...] = (),
    check: Callable[[Entity], None] = lambda entity: None,
    awaited: Awaited | None = None,
) -> list[ProposedEntry]:
    """Return the entries to write, and what was not understood. `names` restricts this to some devices."""
    from kvagents.framework.toolbox.topics import EXACT
    from kvagents.mqtt.adoption.devices import devices_in, refused_devices
    from kvagents.mqtt.adoption.entries import Adoption, ProposedEntry, area_of
    from kvagents.mqtt.discovery import is_meant

    devices, problems = devices_in(_messages(announced), prefix, check=check)
    for name in names:
        if not any(name in (device.id, device.name) for device in devices):
            for row in refused_devices(_messages(announced), prefix, problems):
                if name in (row["id"], row["name"]):
                    raise click.UsageError(f"the announcement of {name} is refused: {row['refused']}")
            raise click.UsageError(f"no device is called {name}; see kv mqtt discovered")
    adoption = Adoption(root, known or {}, awaited={device.id: awaited for device in devices if awaited})
    rows = [ProposedEntry(Path((EXACT, *topic.split("/"))), None, why) for topic, why in problems.items() if not names]
    for device in devices:
        wanted = [entity for entity in device.entities if is_meant(entity, levels)]
        if wanted and (not names or device.id in names or device.name in names):
            place = adoption.dest(device, dest)
            if device.id not in adoption.adopted:  # first, or it could overwrite the marks that return
                rows += [ProposedEntry(path, value) for path, value in area_of(device, place).items()]
            rows += adoption.rows(device, wanted, place)
    return rows


@command(
    "adopt",
    examples=(
        "kv mqtt adopt house 'zigbee2mqtt/#' home --auto",
        "kv mqtt adopt house '#' home --device 'Hall lamp'",
        "kv mqtt adopt house 'shellies/#' home --dry-run",
    ),
)
@parameters(*SELECTION)
@click.option("--device", metavar="NAME", multiple=True, help="Adopt only this device, by name or id.")
@click.option("--auto", is_flag=True, help="Also have the agent adopt matching devices that come later.")
@parameters(_PREFIX, INTO)
@click.option("--dry-run", is_flag=True, help="Only show what would be written.")
async def adopt(
    console: Console,
    agent: str,
    filter: str,
    dest: Path,
    prefix: str,
    dry_run: bool,
    device: tuple[str, ...] = (),
    auto: bool = False,
    into: FilePath | None = None,
) -> None:
    """Create bindings in AGENT for the devices whose topics match FILTER. Their values and commands go below DEST.

    Devices are found through the discovery messages of Home Assistant and Tasmota, and by asking Shelly devices. Your
    names and edits are kept. Unsupported values are listed, so that you can configure them by hand.
    """
    from kvagents.mqtt.adoption.entries import ProposedEntry
    from kvagents.mqtt.session.topics import fits, parse_filter

    with usage_errors(filter):
        levels = parse_filter(filter).levels
    if auto and device:
        raise click.UsageError("--auto adopts all devices that match FILTER, so it cannot be combined with --device")
    root = _AGENTS / agent
    async with console.session() as session:
        kv = session.client
        with session.limit():
            known, annotated = await values_below(kv, root), await values_below(kv, ABOUT / dest)
            awaited = await load_awaited(kv)
        announced, check, silent = await _announced(kv, prefix, known, dry_run=dry_run)
        planned = _planned(announced, root, dest, levels, prefix, known, device, check, awaited)
        rows = [row for row in planned if row.path not in annotated]
        why = "it does not answer: enable RPC over MQTT. Shellies of the first generation need entries of your own"
        rows += [
            ProposedEntry(Path(("mqtt", *one.split("/"))), None, why) for one in silent if fits(levels, f"{one}/online")
        ]
        if auto:
            request = {
                "adopt": filter,
                "dest": str(dest),
                **({} if prefix == DISCOVERY else {"discovery_prefix": prefix}),
            }
            rows.append(ProposedEntry(root / ("adopt", filter), request, "new devices are adopted here"))
        if not dry_run and into is None:
            batches = (rows[at : at + AT_ONCE] for at in range(0, len(rows), AT_ONCE))
            with halfway():
                rows = [row for batch in batches for row in await _stored(kv, batch, console.timeout_s)]
    shown = [_shown(row) for row in rows if row.path[0] != "@" or row.entry is None]
    console.show(("ENTRY", "VALUE AT"), shown, empty="nothing new was announced at these topics")
    if into is not None and not dry_run:
        _write_file(console, into, agent, rows, known, prefix)


def _write_file(
    console: Console, folder: FilePath, agent: str, rows: list[ProposedEntry], known: Mapping[Path, Any], prefix: str
) -> None:
    """Write one value for each device. The agent makes the entries of its points."""
    from kvagents.mqtt.adoption.gateways import is_address

    entries = {row.path: row.entry for row in rows if row.entry and row.path not in known}
    requested = {entry.get("adopt_device") for entry in known.values() if isinstance(entry, dict)}
    devices = {entry["device"]["id"]: entry["device"] for entry in entries.values() if "announced" in entry}
    values = {}
    for device in (device for id, device in devices.items() if id not in requested):
        path = Path.parse(device["path"])
        request = {"adopt_device": device["id"], **({} if prefix == DISCOVERY else {"discovery_prefix": prefix})}
        labels = {} if is_address(device.get("name", "")) else {"name": device.get("name", str(path[-1]))}
        values[path] = {**labels, **entries.get(ABOUT / path, {}), f"mqtt.{agent}": request}
    filters = {path: entry for path, entry in entries.items() if "adopt" in entry}
    write_devices(console, folder, f"mqtt-{agent}", values, filters)


async def _stored(kv: Client, rows: list[ProposedEntry], timeout_s: float) -> list[ProposedEntry]:
    """Write the rows' entries. One that the node refuses does not keep the others from being adopted."""
    from kvnode.client import Put, Refused

    try:
        if writes := [Put(row.path, row.entry) for row in rows if row.entry is not None]:
            with portion("writing", len(writes), "value", last=writes[-1].path):
                await kv.batch(writes, timeout=timeout_s)
    except (Refused, ValueError) as error:
        if len(rows) > 1:
            return [stored for row in rows for stored in await _stored(kv, [row], timeout_s)]
        if isinstance(error, Refused) and error.code == "denied" and rows[0].path[0] != "@":
            raise
        return [rows[0]._replace(entry=None, note=str(error))]
    return rows


def _shown(row: ProposedEntry) -> tuple[tuple[str, ...], dict[str, Any]]:
    text = f"{row.entry['dest']}  {row.note}".rstrip() if row.entry else f"not understood: {row.note}"
    return (str(row.path), text), {"path": str(row.path), "entry": row.entry, "problem": row.note or None}


def _adoption_state(row: Mapping[str, Any]) -> str:
    if "refused" in row:
        return f"refused: {row['refused']}"
    return "yes" if row["adopted"] else "no"


@command("discovered", examples=("kv mqtt discovered",))
@click.option("--all", is_flag=True, help="Include adopted devices.")
@parameters(_PREFIX)
@listing(
    {
        "DEVICE": "name",
        "MAKER": lambda row: row["maker"] or "",
        "MODEL": lambda row: row["model"] or "",
        "ENTITIES": lambda row: len(row["entities"]),
        "ID": "id",
        "ADOPTED": _adoption_state,
    },
    empty="no new device has announced itself",
)
async def discovered(console: Console, prefix: str, all: bool) -> Rows:
    """List the devices that have announced themselves and are not adopted yet. A refused one has its reason."""
    from kvagents.mqtt.adoption.devices import devices_in, refused_devices
    from kvagents.mqtt.adoption.entries import Adoption

    async with console.session() as session:
        with session.limit():
            known = await values_below(session.client, _AGENTS)
        announced, check, _ = await _announced(session.client, prefix, known, dry_run=True)
    adopted = Adoption(_AGENTS, known).adopted
    messages = _messages(announced)
    devices, problems = devices_in(messages, prefix, check=check)
    rows = [one.row() for one in devices if all or one.id not in adopted] + refused_devices(messages, prefix, problems)
    return [row | {"adopted": row["id"] in adopted} for row in rows]


@command("replace", examples=("kv mqtt replace home.hall_lamp 'New lamp'",))
@replacing
@parameters(_PREFIX)
async def replace(console: Console, path: Path, device: str, prefix: str) -> tuple[str, str] | None:
    """Put DEVICE in the place of the adopted device at PATH. It takes over the paths, and so the rules and the history.

    DEVICE is a name or id from kv mqtt discovered --all. The running agent makes the change.
    """
    from kvagents.framework.running.consequences import affected_by
    from kvagents.framework.running.edits import Edit
    from kvagents.mqtt.adoption.devices import devices_in
    from kvagents.mqtt.adoption.lifecycle import adopted_devices
    from kvnode.client import Del, Put

    async with console.session() as session:
        with session.limit():
            known = await values_below(session.client, _AGENTS)
        old = next((one for one in adopted_devices(known).values() if one.path == path), None)
        if old is None:
            return None
        announced, check, _ = await _announced(session.client, prefix, known, dry_run=False)
        devices, _ = devices_in(_messages(announced), prefix, check=check)
        ids = [one.id for one in devices if device in (one.id, one.name)]
        if len(ids := [id for id in ids if id != old.id]) != 1:
            raise click.UsageError(f"expected the name or id of one other device, not {device}; see kv mqtt discovered")
        requests = {entry.get("adopt_device"): at for at, entry in known.items() if isinstance(entry, dict)}
        at = requests.get(old.id) or next(iter(old.entries)).parent
        writes: list[Put | Del] = [Put(at, {**known.get(at, {}), "adopt_device": ids[0], "dest": str(path)})]
        writes += [Del(requests[id]) for id in ids if id in requests]
        for affected in await affected_by(session.client, Edit.of(writes)):
            click.echo(f"kv: warning: {one_line(str(affected))}", err=True)
        await session.client.batch(writes, timeout=console.timeout_s)
    return old.id, ids[0]
