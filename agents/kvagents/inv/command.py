"""``kv inv``: keep an inventory of the network."""

from __future__ import annotations

import sys
from collections.abc import Mapping, Sequence
from pathlib import Path as FilePath
from typing import Final

import asyncclick as click

from kvagents.framework.cli.console import FOLDER, AgentGroup, Console, check_file_name
from kvagents.inv import cabling, store, views
from kvagents.inv.check import check
from kvagents.inv.edit import Draft, existing
from kvagents.inv.edit_commands import COMMANDS, EXTRA_S, apply, subcommand
from kvagents.inv.fields import InventoryError, Port
from kvagents.inv.formats import ansible, dhcp, dnsmasq, dot, hosts, lldp, netbox
from kvagents.inv.formats.merge import Merge, decode, merge_into
from kvagents.inv.model import size_of
from kvnode.data.text.plural import counted

MAX_FILE_MIB: Final = 8
READERS: Final = {"netbox": netbox.read, "hosts": hosts.read, "dnsmasq": dnsmasq.read}
WRITERS: Final = {
    "hosts": hosts.write,
    "dnsmasq": dnsmasq.write,
    "kea": dhcp.write_kea,
    "ansible": ansible.write,
    "dot": dot.write,
}
_FORMS: Final = {"kea": "JSON", "ansible": "JSON", "dot": "Graphviz source", "netbox": FOLDER}


async def _load(console: Console) -> store.Snapshot:
    async with console.client(EXTRA_S) as client:
        return await store.load(client)


def _read_file(name: str) -> str:
    try:
        with click.open_file(name, "rb") as file:
            data = file.read((MAX_FILE_MIB << 20) + 1)
        if len(data) > MAX_FILE_MIB << 20:
            raise InventoryError(f"the file is larger than {MAX_FILE_MIB} MiB")
        return decode(data)
    except (OSError, InventoryError) as error:
        raise InventoryError(f"cannot read {name}: {getattr(error, 'strerror', error)}") from None


def _read_files(names: Sequence[str]) -> dict[str, str]:
    """Read files by name. A folder stands for the files in it."""
    paths = [one for path in map(FilePath, names) for one in (sorted(path.glob("[!.]*")) if path.is_dir() else [path])]
    return {str(path): _read_file(str(path)) for path in paths if not path.is_dir()}


def _write_files(files: Mapping[FilePath, str]) -> None:
    for path, text in files.items():
        try:
            path.parent.mkdir(exist_ok=True)
            path.write_text(text, "utf-8")
        except OSError as error:
            raise InventoryError(f"cannot write {path}: {error.strerror}") from None


async def _show(console: Console, name: str) -> None:
    inventory = (await _load(console)).inventory
    described = views.describe(inventory, views.find(inventory, name))
    console.answer(described, views.details(described))


async def _list(console: Console, what: str) -> None:
    found, keys = views.listing((await _load(console)).inventory, what), views.COLUMNS[what]
    rows = [([views.cell(key, row.get(key)) for key in keys], row) for row in found]
    empty = "no agent sees any devices" if what == "seen" else f"no {what}; add one with `kv inv {what[:-1]} add`"
    console.show([key.upper() for key in keys], rows, empty=empty)


async def _free(console: Console, net: str) -> None:
    inventory = (await _load(console)).inventory
    net, rows = existing("net", net, inventory.nets), []
    for gap in inventory.free(net):
        first, last = (str(inventory.nets[net].addresses(number)[0]) for number in (gap[0], gap[-1]))
        rows.append({"first": first, "last": last, "count": size_of(gap)})
    console.show({"FIRST": "first", "LAST": "last", "COUNT": "count"}, rows, empty=f"net {net} has no free address")


async def _trace(console: Console, source: str, target: str | None) -> None:
    inventory = (await _load(console)).inventory
    host, path = views.find_host(inventory, source), views.find(inventory, source)
    if target is None:
        ports = [Port(host, str(path[3]))] if len(path) == 4 else inventory.hosts[host].ports
        cables = [cable for port in ports for cable in cabling.cable_run(inventory, port)]
    else:
        cables = cabling.trace(inventory, host, views.find_host(inventory, target))
    rows = [{"from": str(one), "to": str(other)} for one, other in cables]
    console.show({"FROM": "from", "TO": "to"}, rows, empty=f"{source} has no cable")


async def _check(console: Console, reports: Sequence[str]) -> int:
    snapshot = await _load(console)
    inventory = snapshot.inventory
    found = check(inventory, snapshot.conflicts)
    for report in reports:
        host, _, file = report.partition("=")
        if not file:
            raise click.UsageError("--lldp expects HOST=FILE, such as server=lldp.json")
        found += lldp.compare(inventory, views.find_host(inventory, host), lldp.read(_read_file(file)))
    rows = [{**one._asdict(), "path": str(one.path)} for one in found]
    console.show({"SEVERITY": "severity", "ENTRY": "path", "PROBLEM": "message"}, rows, empty="no problems")
    return int(any(one.severity == "error" for one in found))


async def _import(console: Console, tool: str, files: Sequence[str], dry_run: bool) -> None:
    texts = _read_files(files)

    def edit(draft: Draft) -> Merge:
        merge = merge_into(draft, lambda into: READERS[tool](into, texts))
        if not merge.records and not draft.changed():
            raise InventoryError(f"nothing to import: {next(iter(merge.skipped), f'found no {tool} records')}")
        return merge

    merge, inventory, _, _ = await apply(console, edit, dry_run=dry_run)
    changed = {str(path): inventory.entries[path] for path in merge.draft.changed()}
    lines = [f"{path}  {views.cell('', value)}".rstrip() for path, value in changed.items() if dry_run]
    lines += [f"skipped {note}" for note in merge.skipped]
    written = f"{'would write' if dry_run else 'wrote'} {counted(len(changed), 'entry', 'entries')}"
    lines.append(f"read {counted(merge.records, 'record')}, skipped {len(merge.skipped)}, {written}")
    console.answer({"changed": changed, "skipped": merge.skipped, "dry_run": dry_run}, "\n".join(lines))


async def _export(console: Console, tool: str, output: FilePath | None) -> None:
    check_file_name(output or "", _FORMS.get(tool, f"a file for {tool}"))
    snapshot = await _load(console)
    inventory = snapshot.inventory
    if errors := sum(one.severity == "error" for one in check(inventory, snapshot.conflicts)):
        click.echo(f"warning: the inventory has {counted(errors, 'error')}; see `kv inv check`", err=True)
    if tool == "netbox":
        files = {(output or FilePath("netbox")) / name: text for name, text in netbox.write(inventory).items()}
    elif output:
        files = {output: WRITERS[tool](inventory)}
    else:
        sys.stdout.write(WRITERS[tool](inventory))
        return
    _write_files(files)
    console.answer(list(map(str, files)), "\n".join(f"wrote {path}" for path in files))


inv: Final = AgentGroup(
    "inv",
    help="Keep an inventory of the network.",
    examples=["kv inv net add lan 192.0.2.0/24 --dhcp 100-199", "kv inv host add printer --net lan", "kv inv list"],
    commands=[
        *COMMANDS,
        subcommand(
            "show",
            _show,
            "Show a host, port, net or VLAN. NAME may also be an IP or MAC address.",
            ["show printer", "show 192.0.2.7", "show switch.p3"],
            click.Argument(["name"]),
        ),
        subcommand(
            "list",
            _list,
            "List hosts, nets, VLANs, ports, or devices seen.",
            ["list", "list seen"],
            click.Argument(["what"], type=click.Choice(list(views.COLUMNS), case_sensitive=False), default="hosts"),
        ),
        subcommand("free", _free, "List the free addresses of a net.", ["free lan"], click.Argument(["net"])),
        subcommand(
            "trace",
            _trace,
            "Follow the cables between two hosts, or from one port.",
            ["trace printer server", "trace switch.p3"],
            click.Argument(["source"]),
            click.Argument(["target"], required=False),
        ),
        subcommand(
            "check",
            _check,
            "Find conflicts, duplicates and cabling mistakes. Exits with 1 if there are errors.",
            ["check", "check --lldp server=lldp.json"],
            click.Option(
                ["--lldp", "reports"],
                metavar="HOST=FILE",
                multiple=True,
                help="Compare the cables with the output of `lldpctl -f json0` on HOST; repeatable.",
            ),
        ),
        subcommand(
            "import",
            _import,
            "Add hosts and nets from another tool's files. Takes files, folders, or - for standard input.",
            ["import hosts /etc/hosts --dry-run", "import netbox devices.csv addresses.csv"],
            click.Argument(["tool"], type=click.Choice(list(READERS))),
            click.Argument(["files"], nargs=-1, required=True),
            click.Option(["--dry-run"], is_flag=True, help="Show the changes without making them."),
        ),
        subcommand(
            "export",
            _export,
            "Write the inventory in another tool's format.",
            ["export hosts", "export netbox --output csv"],
            click.Argument(["tool"], type=click.Choice([*WRITERS, "netbox"])),
            click.Option(
                ["--output", "-o"],
                type=click.Path(path_type=FilePath),
                help="The file to write (default: standard output); for netbox, the folder (default: netbox).",
            ),
        ),
    ],
)
