"""``kv node``: run a node in the foreground, inspect it, or retire a member."""

from __future__ import annotations

from pathlib import Path as FilePath
from typing import TYPE_CHECKING, Any, Final

import asyncclick as click

from kvnode.cli.arguments.rows import check_names
from kvnode.cli.command import KvGroup, Lazy, command
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit
from kvnode.cli.output.render import Output
from kvnode.data.system.after_loop import AfterLoop

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from kvnode.node.config.load import Settings

node: Final = KvGroup(
    "node",
    lazy={
        "run": Lazy("node:run", "Run a node in the foreground."),
        "status": Lazy("status:status", "Show a node, its peers and its counters."),
        "find": Lazy("node_find:find", "List the nodes that announce themselves on the local network."),
        "install": Lazy("node_install:install", "Install a node as a systemd service."),
        "uninstall": Lazy("node_install:uninstall", "Stop a node's service and remove it."),
        "join": Lazy("node_join:join", "Join the node on this machine to a secured cluster."),
        "retire": Lazy("node:retire", "Permanently remove a node from the cluster."),
    },
    help="Run a node, or manage the members of the cluster.",
    examples=("kv node run --name attic --data /var/lib/kvnode", "kv node retire attic"),
)

_LIMITS: Final = {
    "limits.max_value_bytes": "Maximum value size in bytes (default 1048576).",
    "limits.max_batch_changes": "Maximum changes per batch (default 10000).",
    "limits.max_skew_ms": "Timestamps further ahead than this do not advance the clock (default 60000).",
    "limits.max_lazy_ms": "Readings are on disk within this time (default 30000).",
    "limits.max_connections": "Maximum open connections (default 1024).",
    "limits.max_history_bytes": "Maximum history size in bytes (default 1073741824).",
    "limits.max_memory_bytes": "Refuse new values near this memory use, in bytes (default: no limit).",
}

SETTINGS: Final = {
    "name": "name",
    "data": "data",
    "store": "store",
    "compress": "compress",
    "listen": "listen",
    "peers": "peer",
    "advertise": "advertise",
    "discover": "discover",
    "mdns": "mdns",
    "insecure": "insecure",
    "socket": "socket",
    "sockets": "user_socket",
    "http": "http",
    "cluster": "cluster",
    "backend": "backend",
    "log.level": "log_level",
    "log.format": "log_format",
    **{key: key.replace(".", "_") for key in _LIMITS},
    "view": "view",
    "metered": "metered",
}
"""Maps each setting's dotted key to its option."""


def _limit_options(callback: Callable[..., Any]) -> Callable[..., Any]:
    for key, text in reversed(_LIMITS.items()):
        flag = "--" + key.replace(".", "-").replace("_", "-")
        callback = click.option(flag, SETTINGS[key], type=int, metavar="N", help=text)(callback)
    return callback


@command(
    "run",
    local=True,
    examples=(
        "kv node run --name a --data /var/lib/kvnode/a",
        "kv node run --name b --data ./b --listen 127.0.0.1:27591 --peer 127.0.0.1:27590",
        "kv node run --name shed --data ./shed --peer 'serial:/dev/ttyUSB0?baud=115200'",
        "kv node run --config /etc/kvnode.yaml --http 127.0.0.1:27599",
    ),
)
@click.option("--name", metavar="NAME", help="Name of this node, unique in the cluster.")
@click.option("--data", metavar="DIR", help="Data folder. It is created if missing.")
@click.option("--listen", metavar="HOST:PORT", help="Address for peers and clients (default 127.0.0.1:27590).")
@click.option(
    "--peer", multiple=True, metavar="HOST:PORT", help="Another node, or serial:PORT. Can be repeated; one is enough."
)
@click.option("--view", multiple=True, metavar="PATTERN", help="Hold only this part of the tree. Can be repeated.")
@click.option("--metered", is_flag=True, default=None, help="Keep idle links quiet; a lost one is noticed later.")
@click.option("--advertise", multiple=True, metavar="HOST:PORT", help="Announce this address (default: detected).")
@click.option("--discover/--no-discover", default=None, help="Also connect to nodes that others announce (default).")
@click.option("--mdns/--no-mdns", default=None, help="Always announce the node by mDNS, or never use mDNS.")
@click.option(
    "--config",
    type=click.Path(dir_okay=False, path_type=FilePath),
    metavar="FILE",
    help="Read settings from this YAML file.",
)
@click.option("--insecure", is_flag=True, help="Allow unencrypted connections on a non-loopback --listen address.")
@click.option("--http", metavar="HOST:PORT", help="Serve health and metrics here, on loopback only (default: none).")
@click.option("--socket", metavar="PATH|auto|none", help="Unix socket for local clients (default auto).")
@click.option(
    "--user-socket",
    multiple=True,
    metavar="USER=PATH",
    help="Unix socket for one user of a secured cluster. Can be repeated.",
)
@click.option("--store", type=click.Choice(["sqlite", "memory"]), help="Storage backend (default sqlite).")
@click.option(
    "--compress",
    type=click.Choice(["auto", "always", "never"]),
    help="Obsolete; accepted and ignored.",
)
@click.option("--cluster", metavar="NAME", help="Nodes connect only within their cluster (default kvnode).")
@click.option("--backend", type=click.Choice(["asyncio", "trio"]), help="Event loop (default asyncio).")
@click.option(
    "--log-level",
    type=click.Choice(["debug", "info", "warning", "error"]),
    help="Minimum level to log (default info).",
)
@click.option(
    "--log-format",
    type=click.Choice(["auto", "text", "json"]),
    help="Log format (default auto: text on a terminal and in the journal, otherwise json).",
)
@_limit_options
@click.option("--show-config", is_flag=True, help="Print each setting and where it comes from, and exit.")
async def run(
    console: Console, /, config: FilePath | None, show_config: bool, insecure: bool, **options: Any
) -> AfterLoop | None:
    """Run a node in the foreground, until SIGTERM or Ctrl-C.

    When it is ready, it prints one line to standard output: kvnode NAME ready on HOST:PORT. Logs go to standard error.
    Settings can also come from the file named by --config, and from the environment as KVNODE_NAME and so on. Options
    override the environment, which overrides the file.
    """
    settings = settings_from(options | {"config": config, "insecure": insecure})
    if show_config:
        _show(console.output(), settings)
        return None
    from kvnode.building.service import main

    console.endless = True
    return AfterLoop(lambda: main(settings))  # the node has an event loop of its own


def settings_from(options: Mapping[str, Any]) -> Settings:
    """Return the settings for the parsed options of ``kv node run``. Raises CliError."""
    from kvnode.node.config.load import ConfigError, load

    flags = {key: options.get(option) for key, option in SETTINGS.items()}
    flags["insecure"] = options.get("insecure") or None
    try:
        return load(options.get("config"), flags=flags)
    except ConfigError as exc:
        raise CliError("the configuration is invalid", Exit.USAGE, lines=exc.lines) from None


def _show(out: Output, settings: Settings) -> None:
    from kvnode.cli.output.render import short_value
    from kvnode.cli.output.table import print_rows

    rows = []
    for key, value, origin in settings.rows():
        plain = list(value) if isinstance(value, tuple) else value
        rows.append(((key, short_value(plain), origin), {"key": key, "value": plain, "origin": origin}))
    print_rows(out, ("KEY", "VALUE", "FROM"), rows)


@command("retire", examples=("kv node retire attic", "kv node retire attic --node 127.0.0.1:27590"))
@click.argument("name")
async def retire(console: Console, name: str) -> None:
    """Permanently remove the node NAME from the cluster.

    The other nodes stop waiting for it before they remove tombstones. If it does come back, its writes are not dropped,
    but appear as conflicts or reports.
    """
    check_names([name])
    async with console.client() as client:
        await client.retire(name)
        itself = client.node == name
    done = f"{name} is retired; stop it now, and delete its data folder" if itself else f"{name} is retired"
    console.answer({"retired": name}, done)
