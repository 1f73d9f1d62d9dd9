"""``kv satellite install``: checks the options, installs the firmware, and stores the key."""

from __future__ import annotations

import ipaddress
import json
import os
import re
import secrets
import shlex
import sys
from functools import partial
from pathlib import Path as FilePath
from typing import Any, Final

import anyio.from_thread
import anyio.to_thread
import asyncclick as click

from kvagents.framework import SECRETS, Failed, Machine, default_data
from kvagents.framework.cli.console import Console
from kvagents.satellite.install import install, store_key
from kvagents.satellite.listener import host_and_port
from kvagents.satellite.places import ENTRIES
from kvnode.core.path import Path
from kvnode.data.system.prompts import ask_secret

PASSWORD_VARIABLE: Final = "KV_WIFI_PASSWORD"


async def pair(console: Console, port: str, name: Path, given: dict[str, Any]) -> None:
    """Install on the board at `port`, and say what to do next. Raises Failed."""
    identity = _identity(name, given["agent"], given["wifi"], given["encrypt"])
    file = given["secrets"] or default_data("satellite", str(name[0])) / SECRETS
    _check_secrets(file, writing="key" in identity)
    with console.progress(100) as progress:

        def show(text: str, percent: int) -> None:
            anyio.from_thread.run_sync(progress.show, text, percent)

        platform, wifi = await anyio.to_thread.run_sync(partial(install, port, identity, show, force=given["force"]))
    try:
        store_key(file, str(name), identity.get("key"))
    except OSError as error:
        raise click.ClickException(f"cannot write {file}: {error.strerror}; fix that and install again") from None
    entry = {"port": "tcp" if given["agent"] else port, "dest": str(Path(("home", *name[1:])))}
    run = ["kv", "agent", "run", "satellite", str(name[0])]
    lines = [f"installed {name} on {port} ({platform})", *wifi.steps]
    if given["agent"]:
        _, agent_port = identity["agents"][0]
        run += ["--listen", f"0.0.0.0:{agent_port}"]
    if "key" in identity:
        lines.append(f"its key is in {file}")
        if given["secrets"]:
            run += ["--secrets", str(file)]
    lines += ["next:", f"  {shlex.join(['kv', 'set', str(ENTRIES / name), json.dumps(entry)])}", f"  {shlex.join(run)}"]
    answer: dict[str, Any] = {"name": str(name), "platform": platform, "entry": entry}
    if given["wifi"]:
        answer["wifi"] = {"steps": list(wifi.steps), "failure": wifi.failure}
    console.answer(answer, "\n".join(lines))
    if wifi.failure:
        raise Failed("offline", wifi.failure)


def _identity(name: Path, agents: tuple[str, ...], wifi: str | None, encrypt: bool) -> dict[str, Any]:
    if len(name) < 2 or not re.fullmatch(r"[\w.-]{3,48}", str(name), re.ASCII):
        raise click.UsageError("NAME is AGENT.BOARD, such as house.attic: up to 48 ASCII letters, digits, - and _")
    if wifi and not agents:
        raise click.UsageError("--wifi needs --agent, the IP address of the agent's host")
    identity: dict[str, Any] = {"name": str(name), "agents": [_address(text) for text in agents]}
    if agents or encrypt:
        identity["key"] = secrets.token_hex(32)
    if wifi:
        password = os.environ.get(PASSWORD_VARIABLE)
        if password is None and not sys.stdin.isatty():
            raise click.UsageError(f"set {PASSWORD_VARIABLE}, or run this in a terminal to type the password")
        identity["wifi"] = [wifi, ask_secret(f"Password for {wifi}") if password is None else password]
    return identity


def _address(text: str) -> tuple[str, int]:
    """Parse an agent's address. It must be numeric: a lookup would stall the board's rules while DNS is down."""
    try:
        host, port = host_and_port(text)
        return str(ipaddress.IPv4Address(host)), port
    except ValueError:
        raise click.UsageError(f"--agent: expected an IPv4 address such as 192.168.1.10, not {text!r}") from None


def _check_secrets(file: FilePath, *, writing: bool) -> None:
    """Check that the secrets file is usable, before the board is touched."""
    if os.path.exists(file):
        Machine(file.parent, file).secret("")
    if writing and not os.access(next(filter(os.path.exists, file.absolute().parents)), os.W_OK):
        raise click.ClickException(f"no permission to write {file}")
