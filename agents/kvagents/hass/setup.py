"""``kv hass setup``: install the services that Home Assistant needs, and print the connection settings.

It runs ordinary ``kv`` commands. Existing services are left alone.
"""

from __future__ import annotations

import platform
import secrets
import shlex
import shutil
import subprocess
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path as FilePath
from typing import Any, Final

import asyncclick as click

from kvagents.framework.cli.console import Console
from kvagents.framework.cli.systemd import folder_of, is_secured
from kvnode.client import KvError
from kvnode.service import install
from kvnode.service.install import Places

USER: Final = "homeassistant"
PORT: Final = 1883
PASSWORD_BYTES: Final = 12
STEP_TIMEOUT_S: Final = 180.0


@dataclass(frozen=True, slots=True)
class SetupStep:
    """A ``kv`` command and its standard input."""

    words: Sequence[str]
    input: str | None = None

    def __str__(self) -> str:
        return f"kv {shlex.join(self.words)}"


Step = SetupStep  # its former name


_NEW_TOKEN: Final = SetupStep(("user", "token", USER, "mqtt", "--clear"))


def steps(
    agent: str, users: FilePath, *, node: str | None, password: str | None, more: Sequence[str]
) -> list[SetupStep]:
    """Return the commands for an unsecured cluster.

    `node` names a node to install and `password` is a new password; None skips that step. `more` holds options for all
    install commands.
    """
    first = [] if node is None else [SetupStep(("node", "install", "--name", node, *more))]
    login = (
        [] if password is None else [SetupStep(("mqtt", "user", "add", USER, "--users", str(users)), f"{password}\n")]
    )
    broker = SetupStep(("mqtt", "install", "--listen", f"0.0.0.0:{PORT}", "--users", str(users), *more))
    return [*first, *login, broker, SetupStep(("agent", "install", "hass", agent, *more))]


def secured_steps(agent: str, *, add_user: bool, new_token: bool, more: Sequence[str]) -> list[SetupStep]:
    """Return the commands for a secured cluster. Home Assistant becomes a cluster user, so it can use any host."""
    rights = [SetupStep(("grant", USER, mode, "#", "--except", "agent.#")) for mode in ("read", "write")]
    return [
        *([SetupStep(("user", "add", USER)), *rights] if add_user else []),
        *([_NEW_TOKEN] if new_token else []),
        SetupStep(("mqtt", "install", "--listen", f"0.0.0.0:{PORT}", "--cluster-users", *more)),
        SetupStep(("agent", "install", "hass", agent, *more)),
    ]


async def setup(
    console: Console, agent: str, user: bool | None, start: bool, new_password: bool, dry_run: bool
) -> None:
    """Run ``kv hass setup``."""
    places = Places.chosen(user)
    users = folder_of(places, "mqtt", "") / "users"
    has_node = any(places.units.glob("kvnode-*.service")) or await _answers(console)
    host = platform.node()
    more = ("--user" if places.user else "--system", *(() if start else ("--no-start",)))
    if await is_secured(console):
        async with console.session() as session:
            trust = await session.client.trust.get()
        is_new = trust is None or trust.value("user", USER) is None
        todo = secured_steps(agent, add_user=is_new, new_token=is_new or new_password, more=more)
    else:
        secret = None if _has_login(users) and not new_password else secrets.token_urlsafe(PASSWORD_BYTES)
        todo = steps(agent, users, node=None if has_node else host.partition(".")[0], password=secret, more=more)
    if dry_run:
        console.answer({"commands": [str(step) for step in todo]}, "\n".join(map(str, todo)))
        return
    if start and not install.RUNNING.is_dir():
        raise click.ClickException("systemd is not running; use --no-start to only write the files")
    try:
        users.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    except OSError as error:
        raise click.ClickException(f"{users.parent}: {error.strerror}; run sudo kv hass setup, or add --user") from None
    printed = {step: _run(step) for step in todo}
    password = printed.get(_NEW_TOKEN) or next((step.input.strip() for step in todo if step.input), None)
    for line in "\n".join(printed.values()).splitlines():
        if "kv user invite" in line or "user join" in line:  # without an admin's key, services get theirs by hand
            click.echo(line, err=True)
    fields = {"broker": host, "addresses": _addresses(), "port": PORT, "username": USER, "password": password}
    console.answer(fields, _instructions(fields))


def _instructions(fields: dict[str, Any]) -> str:
    """Format the settings to enter in Home Assistant."""
    where = " or ".join([fields["broker"], *fields["addresses"]])
    password = fields["password"] or "unchanged; --new-password generates a new one"
    lines = {"Broker": where, "Port": fields["port"], "Username": fields["username"], "Password": password}
    return "\n".join(["In Home Assistant, add the integration MQTT:", "", *(f"  {k:<10}{v}" for k, v in lines.items())])


def _has_login(users: FilePath) -> bool:
    try:
        return any(line.startswith(f"{USER}:") for line in users.read_text(encoding="utf-8").splitlines())
    except OSError:
        return False


async def _answers(console: Console) -> bool:
    """Return True if a node answers, even if it was not installed as a service."""
    try:
        async with console.client() as client:
            await client.status()
    except (KvError, OSError, click.ClickException):
        return False
    return True


def _addresses() -> list[str]:
    """Return this machine's first IPv4 address according to ``hostname -I``, if any."""
    program = shutil.which("hostname")
    if program is None:
        return []
    done = subprocess.run([program, "-I"], capture_output=True, text=True, timeout=STEP_TIMEOUT_S, check=False)
    return [address for address in done.stdout.split() if "." in address][:1]


def _run(step: SetupStep) -> str:
    command = [sys.executable, "-m", "kvnode", *step.words]
    done = subprocess.run(
        command, input=step.input or "", capture_output=True, text=True, timeout=STEP_TIMEOUT_S, check=False
    )
    if done.returncode:
        raise click.ClickException(f"{step}: {done.stderr.strip().removeprefix('kv: ')}")
    return done.stdout.strip()
