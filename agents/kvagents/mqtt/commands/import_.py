"""``kv mqtt import``: import a mosquitto configuration."""

from __future__ import annotations

from pathlib import Path as FilePath
from typing import TYPE_CHECKING, Any

import asyncclick as click
from anyio import to_thread

from kvagents.framework.cli.console import Console, command, halfway, only_with, portion
from kvagents.mqtt.files import ConfigurationFiles, read_logins
from kvnode.core.path import Path

if TYPE_CHECKING:
    from kvagents.mqtt.mosquitto_conf import Imported


@command("import", examples=("kv mqtt import /etc/mosquitto/mosquitto.conf --dry-run",))
@click.argument("file")
@click.option("--agent", metavar="NAME", default="house", show_default=True, help="The agent for bridges.")
@click.option(
    "--replace",
    is_flag=True,
    help="Also stop this host's mosquitto for good, and copy its logins and retained messages.",
)
@click.option("--kv-login", metavar="NAME", help="With --replace: grant kv/ to this login, and add it if it is new.")
@click.option("--undo", is_flag=True, help="Copy them back to the replaced mosquitto, and start it.")
@click.option("--dry-run", is_flag=True, help="Write nothing.")
async def import_(
    console: Console, file: str, agent: str, replace: bool, undo: bool, dry_run: bool, kv_login: str | None = None
) -> None:
    """Import a mosquitto.conf: print the equivalent kv mqtt serve command, configure its bridges, and list unsupported
    settings.

    To copy the retained messages of another host's broker, bridge to it. See the how-to 'Replace mosquitto'.
    """
    from kvagents.mqtt.commands import replace as replacing
    from kvagents.mqtt.mosquitto_conf import command_line, read_conf

    if replace and undo:
        raise click.UsageError("--replace and --undo exclude each other")
    only_with("--replace", "--kv-login")
    files = ConfigurationFiles()
    try:
        imported = await to_thread.run_sync(lambda: read_conf(files.read(FilePath(file)), files.included))
    except (OSError, ValueError) as error:
        raise click.UsageError(f"{file}: {error.strerror if isinstance(error, OSError) else error}") from None
    for name, entry in list(imported.bridges.items()):
        _drop_bad_topics(name, entry, imported)
    if undo:
        rows = await replacing.undo(console, imported, dry_run=dry_run)
    else:
        rows = [("broker", command_line(imported))]
        with halfway():
            if replace:
                rows = await replacing.replace(console, imported, kv_login=kv_login, dry_run=dry_run)
            rows += await _import_rest(console, imported, agent, dry_run=dry_run)
    console.show({"WHAT": "what", "": "text"}, [{"what": what, "text": text} for what, text in rows])


async def _import_rest(console: Console, imported: Imported, agent: str, *, dry_run: bool) -> list[tuple[str, str]]:
    """Configure the bridges. Return the output rows for all but the broker."""
    root = Path(("agent", "mqtt", agent))
    rows = []

    def say(what: str, text: str) -> None:
        rows.append((what, text))

    if imported.bridges and not dry_run:
        async with console.client() as client:
            for name, entry in imported.bridges.items():
                with portion("configuring", 1, "bridge", last=name):
                    await client.set(root / name, entry, timeout=console.timeout_s)
    for name, entry in imported.bridges.items():
        say("bridge", f"{root / name}: {entry['bridge']}, {', '.join(entry['topics'])}")
    for name, secret in imported.secrets.items():
        parts = (f"the {key}" if key in ("user", "password") else f"{key}: {file}" for key, file in secret.items())
        say("secret", f"add {', '.join(parts)} for {name} to the agent's secrets file")
    for name in imported.acl_files:
        for what, text in await to_thread.run_sync(_rights, name):
            say(what, text)
    for number, key, why in imported.not_taken:
        say("not taken", f"line {number}, {key}: {why}" if number else f"{key}: {why}")
    return rows


def _drop_bad_topics(name: str, entry: dict[str, Any], imported: Imported) -> None:
    """Leave out the topics that the agent would refuse, because one of them would stop the whole bridge."""
    from kvagents.mqtt.config import read_exchange

    for text in list(entry["topics"]):
        try:
            read_exchange(text)
        except ValueError as error:
            entry["topics"].remove(text)
            imported.not_taken.append((0, f"connection {name}", str(error)))
    if not entry["topics"]:
        del imported.bridges[name]


def _rights(file: str) -> list[tuple[str, str]]:
    """Return the output rows for an ACL file."""
    from kvagents.mqtt.mosquitto_acl import Acl, read_acl
    from kvnode.data.text.encodings import decode_text

    try:
        text = decode_text(read_logins(FilePath(file)))
        Acl(text)
        commands, left = read_acl(text)
    except (OSError, ValueError) as error:
        return [("not taken", f"{file}: {error.strerror if isinstance(error, OSError) else error}")]
    note = ("acl", f"the broker applies {file}. The rights below are only for moving on to --cluster-users")
    return [note, *(("rights", one) for one in commands), *(("no grant", f"{line}: {why}") for line, why in left)]
