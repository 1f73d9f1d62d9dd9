"""The commands of ``kv inv`` that change entries."""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Any, Final

import asyncclick as click

from kvagents.framework.cli.console import AgentGroup, Console, command, parameters
from kvagents.inv import fields, store, views
from kvagents.inv.edit import Draft, existing
from kvagents.inv.fields import INV, InventoryError, Port
from kvagents.inv.model import Net
from kvnode.core.path import Path

EXTRA_S: Final = 30.0
"""Time for a large inventory, on top of ``--timeout``."""


def subcommand(
    name: str, run: Callable[..., Awaitable[Any]], summary: str, examples: Sequence[str], *params: click.Parameter
) -> click.Command:
    """A command that reports an InventoryError in one line."""

    @command(name, help=summary, examples=[f"kv inv {one}" for one in examples])
    @parameters(*params)
    async def callback(console: Console, **given: Any) -> Any:
        try:
            return await run(console, **given)
        except InventoryError as error:
            raise click.ClickException(str(error)) from None

    return callback


async def apply(
    console: Console, edit: Callable[[Draft], store.T], *, dry_run: bool = False
) -> store.EditResult[store.T]:
    """Apply an edit, and print the warnings it causes."""
    async with console.client(EXTRA_S) as client:
        outcome = await store.change(client, edit, dry_run=dry_run)
    for warning in outcome.warnings:
        click.echo(f"warning: {warning.path}: {warning.message}", err=True)
    return outcome


def _editing(edit: Callable[..., Path | str]) -> Callable[..., Awaitable[None]]:
    """Turn `edit` into a command callback. `edit` returns the entry to show afterwards, or a message."""

    async def run(console: Console, **given: Any) -> None:
        result, inventory, _, writes = await apply(console, lambda draft: edit(draft, **given))
        if isinstance(result, str):
            console.answer({"changed": [str(write.path) for write in writes]}, result)
        else:
            described = views.describe(inventory, result)
            console.answer(described, views.details(described))

    return run


def _path(draft: Draft, kind: str, name: str) -> Path:
    if kind != "port":
        return INV / (kind, existing(kind, name, draft.names(kind)))
    ports = {str(port): port.path for port in draft.before.ports}
    return ports[existing(kind, str(draft.port(name)), ports)]


def _mac(draft: Draft, text: str) -> str:
    """A MAC address, given directly or by the address or name of a device that an agent sees."""
    macs = [mac for mac, seen in draft.before.seen.items() if text in (seen.get("address"), seen.get("name"))]
    if len(macs) > 1:
        raise InventoryError(f"several devices match {text}: {', '.join(macs)}")
    if not macs and text.count(".") == 3:
        raise InventoryError(f"no agent sees a device at {text}; see `kv inv list seen`")
    return macs[0] if macs else fields.read_mac(text)


def _set_port(draft: Draft, port: Port, given: dict[str, Any]) -> None:
    net, address = given.pop("net"), given.pop("address")
    draft.update(port.path, {**given, "mac": given["mac"] and _mac(draft, given["mac"])})
    draft.assign(port, net, address)


def _host_port(draft: Draft, host: str, name: str | None) -> Port:
    ports = draft.before.hosts[host].ports if host in draft.before.hosts else []
    if name is None and len(ports) > 1:
        raise InventoryError(f"{host} has several ports; choose one with --port")
    return Port(host, fields.read_port_name(name or (ports[0].name if ports else "eth0")))


def _read_net(given: dict[str, Any], old: Net) -> None:
    prefixes = [fields.read_prefix(one) for one in given["prefixes"] or ()]

    def number(text: str) -> int:
        found = int(text) if text.isdecimal() else Net(prefixes or old.prefixes).number_of(fields.read_address(text))
        if found is None:
            raise InventoryError(f"{text} is outside the net")
        return found

    given["prefixes"] = list(map(str, prefixes)) or None
    given["gateway"] = given["gateway"] and number(given["gateway"])
    given["dns"] = given["dns"] and [str(fields.read_address(one)) for one in given["dns"]]
    given["dhcp"] = given["dhcp"] and [number(one.strip()) for one in re.split("[-,]", given["dhcp"])]


def _write(kind: str, verb: str, draft: Draft, name: str, **given: Any) -> Path:
    for key, value in given.items():
        if isinstance(value, tuple):
            given[key] = [word.strip() for one in value for word in one.split(",") if word.strip()] if value else None
    if kind == "port":
        port = draft.port(name)
        if verb == "add" and port in draft.before.ports:
            raise InventoryError(f"port {port} already exists")
        fields.read_name(port.host)
        _set_port(draft, port, given)
        return port.path
    name = draft.new_name(kind, name) if verb == "add" else fields.read_name(existing(kind, name, draft.names(kind)))
    if kind == "net":
        _read_net(given, draft.before.nets.get(name, Net()))
    elif kind == "host":
        of_port = {key: given.pop(key) for key in ("port", "net", "address", "mac")}
        if any(value is not None for value in of_port.values()):
            _set_port(draft, _host_port(draft, name, of_port.pop("port")), of_port)
    draft.update(INV / (kind, name), given)
    return INV / (kind, name)


def _remove(kind: str, draft: Draft, name: str) -> str:
    draft.remove(_path(draft, kind, name))
    return f"removed {kind} {name}"


def _rename(draft: Draft, old: str, new: str, kind: str | None) -> str:
    kinds = [kind] if kind else [one for one in ("host", "net", "vlan") if old in draft.names(one)]
    if len(kinds) > 1:
        raise InventoryError(f"{old} is a {' and a '.join(kinds)}; choose one with --kind")
    guess = "port" if "." in old else "host"
    kind = kinds[0] if kinds else guess
    path = _path(draft, kind, old)
    if kind == "port":
        new = fields.read_port_name(new.removeprefix(f"{path[2]}."))
        if Port(str(path[2]), new) in draft.before.ports:
            raise InventoryError(f"port {path[2]}.{new} already exists")
    else:
        new = draft.new_name(kind, new)
    draft.rename(path, new)
    return f"renamed {kind} {old} to {new}"


def _link(draft: Draft, port: str, other: str) -> str:
    draft.link(draft.port(port), draft.port(other))
    return f"connected {port} to {other}"


def _unlink(draft: Draft, port: str) -> str:
    draft.unlink(draft.port(port))
    return f"disconnected {port}"


def _option(flag: str, metavar: str, text: str, *, many: str | None = None) -> click.Option:
    return click.Option([flag, many or flag[2:]], metavar=metavar, help=text, multiple=bool(many))


_ADDRESSING: Final = (
    _option("--net", "NET", "Assign the first free address in this net."),
    _option("--address", "ADDRESS", "Assign this IP address, or this number in --net."),
    _option("--mac", "MAC", "The MAC address, or the current IP address or name of a device in `kv inv list seen`."),
)
_OPTIONS: Final = {
    "host": (
        *_ADDRESSING,
        _option("--port", "PORT", "The port that gets the addresses (default: its only port, or eth0)."),
        _option("--area", "TEXT", "Where the host is."),
        _option("--group", "NAME", "An Ansible group; repeatable.", many="groups"),
        _option("--alias", "NAME", "Another DNS name; repeatable.", many="aliases"),
    ),
    "port": (
        *_ADDRESSING,
        _option("--native", "NAME", "The untagged VLAN or net."),
        _option("--tagged", "NAME", "A tagged VLAN or net; repeatable.", many="tagged"),
        _option("--through", "PORT", "In a patch panel or wall socket, the port on the other side."),
    ),
    "net": (
        _option("--dhcp", "FIRST-LAST", "The pool of dynamic addresses."),
        _option("--gateway", "ADDRESS", "The router's number or address."),
        _option("--dns", "ADDRESS", "A DNS server to announce by DHCP; repeatable.", many="dns"),
        _option("--domain", "DOMAIN", "The DNS domain of its hosts."),
        _option("--vlan", "NAME", "The VLAN that carries it."),
    ),
    "vlan": (_option("--wlan", "SSID", "The wireless network on this VLAN."),),
}


def _group(kind: str, name: str, adding: str, setting: str, removing: str) -> click.Command:
    noun = "VLAN" if kind == "vlan" else kind
    subject = click.Argument(["name"], metavar="HOST.PORT" if kind == "port" else None)

    def writer(verb: str, summary: str, example: str) -> click.Command:
        arguments = {
            "net": [click.Argument(["prefixes"], nargs=-1, required=verb == "add")],
            "vlan": [click.Argument(["id"], type=click.IntRange(1, fields.MAX_VLAN), required=verb == "add")],
        }
        params = (subject, *arguments.get(kind, ()), *_OPTIONS[kind], _option("--description", "TEXT", "A note."))
        run = _editing(partial(_write, kind, verb))
        return subcommand(verb, run, summary, [f"{kind} {verb} {name} {example}"], *params)

    commands = [
        writer("add", f"Add a {noun}.", adding),
        writer("set", f"Change a {noun}. An empty value removes an attribute.", setting),
        subcommand("remove", _editing(partial(_remove, kind)), removing, [f"{kind} remove {name}"], subject),
    ]
    examples = [f"kv inv {kind} add {name} {adding}"]
    return AgentGroup(kind, help=f"Add, change or remove a {noun}.", examples=examples, commands=commands)


COMMANDS: Final = (
    _group("net", "lan", "192.0.2.0/24 --dhcp 100-199", "192.0.2.0/24 2001:db8:2::/64", "Remove an unused net."),
    _group("vlan", "iot", "20", "--wlan casa-iot", "Remove an unused VLAN."),
    _group("host", "printer", "--net lan", "--area attic", "Remove a host with its ports, addresses and cables."),
    _group("port", "switch.p3", "--native lan", "--tagged iot", "Remove a port with its addresses and cable."),
    subcommand(
        "link",
        _editing(_link),
        "Record a cable between two ports. Missing ports are added.",
        ["link printer.eth0 switch.p3"],
        click.Argument(["port"]),
        click.Argument(["other"]),
    ),
    subcommand("unlink", _editing(_unlink), "Remove a port's cable.", ["unlink switch.p3"], click.Argument(["port"])),
    subcommand(
        "rename",
        _editing(_rename),
        "Rename a host, port, net or VLAN. References to it are updated.",
        ["rename printer laser", "rename switch.p3 uplink"],
        click.Argument(["old"]),
        click.Argument(["new"]),
        click.Option(["--kind"], type=click.Choice(list(_OPTIONS)), help="What to rename, if the name is ambiguous."),
    ),
)
