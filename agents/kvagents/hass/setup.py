"""``kv hass setup``: install the services that Home Assistant needs, and print the connection settings.

It runs ordinary ``kv`` commands. Existing services are left alone. A house has its services already, so there it only
adds the login and the agent's entry.
"""

from __future__ import annotations

import platform
import secrets
import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path as FilePath
from typing import Any, Final

import asyncclick as click

from kvagents.framework import values_below
from kvagents.framework.cli.broker_logins import login_policies
from kvagents.framework.cli.console import Console, only_with
from kvagents.framework.cli.systemd import folder_of, is_secured
from kvagents.hass import takeover
from kvagents.hass.setup_step import STEP_TIMEOUT_S, SetupStep, refuse_unadmitted
from kvnode.client import KvError, parse_address
from kvnode.client.points import visible
from kvnode.core.path import Path
from kvnode.model.applied import RECORD
from kvnode.model.dialling import BROKERS, house_address
from kvnode.model.lan import lan_address
from kvnode.model.login_policy import LoginPolicy
from kvnode.service import install, mosquitto
from kvnode.service.install import Places
from kvnode.service.installation import Installation, installer_for

USER: Final = "homeassistant"
PORT: Final = 1883
PASSWORD_BYTES: Final = 12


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
    return [
        *_login_steps(add_user=add_user, new_token=new_token),
        SetupStep(("mqtt", "install", "--listen", f"0.0.0.0:{PORT}", "--cluster-users", *more)),
        SetupStep(("agent", "install", "hass", agent, *more)),
    ]


def _login_steps(*, add_user: bool, new_token: bool) -> list[SetupStep]:
    rights = [SetupStep(("grant", USER, mode, "#", "--except", "agent.#")) for mode in ("read", "write")]
    return [*([SetupStep(("user", "add", USER)), *rights] if add_user else []), *([_NEW_TOKEN] if new_token else [])]


async def _is_house(console: Console) -> bool:
    """Return True if ``kv up`` runs the node that answers."""
    try:
        async with console.client() as client:
            return await visible(client, RECORD / ("hosts", client.node)) is not None
    except (KvError, OSError, click.ClickException):
        return False


async def _set_up_house(console: Console, agent: str, *, new_password: bool, dry_run: bool) -> None:
    """Add the login, and an entry with which the house starts the agent."""
    root = Path(("agent", "hass", agent))
    async with console.client() as client:
        host, trust = client.node, await client.trust.get()
        policy = (await login_policies(client)).get(host, LoginPolicy())
        has_agent = bool(await values_below(client, root))
        record, brokers = await visible(client, RECORD), await values_below(client, BROKERS)
    options = (record.value if record else {}).get("options", {}).get(host, {})
    if policy.withholds_values(USER) and (USER in policy.names or not policy.cluster_users):
        how = f"set {USER} in its file of users with kv mqtt user add, and give the broker kv-login: {USER}"
        raise click.ClickException(f"this house's broker has mosquitto's logins; {how}")
    if USER in policy.names or (policy.names and not policy.cluster_users):
        raise click.ClickException(f"this house's broker has a file of users; set {USER} in it with kv mqtt user add")
    is_new = trust is not None and trust.value("user", USER) is None
    todo = _login_steps(add_user=is_new, new_token=is_new or new_password)
    if not has_agent:
        todo.append(SetupStep(("set", str(root), "{}")))
    if dry_run:
        console.answer({"commands": [str(step) for step in todo]}, "\n".join(map(str, todo)))
        return
    printed = {step: step.run(console.node) for step in todo}
    listeners = [parse_address(text, PORT) for text in brokers.get(BROKERS / (host,), {}).get("listen", ())]
    listener = min(listeners, key=lambda one: one.is_loopback, default=parse_address("127.0.0.1", PORT))
    address = house_address(brokers.values()) or options.get("address")
    names = [address] if address else [platform.node(), *_addresses()]
    if listener.host not in ("::", "0.0.0.0"):  # noqa: S104  # nothing is bound
        names = [listener.host]
    fields: dict[str, Any] = {"broker": names[0], "addresses": names[1:], "port": listener.port, "username": USER}
    fields["password"] = printed.get(_NEW_TOKEN)
    console.answer(fields, _instructions(fields))
    if listener.is_loopback:
        line = f'hosts: {{{host}: {{broker: {{listen: "[::]:{listener.port}"}}}}}}'
        click.echo(f"only this machine reaches the broker; for another one, write {line} and run kv apply", err=True)


async def _replace_mosquitto(
    console: Console, agent: str, conf: str, *, login: str, is_house: bool, dry_run: bool
) -> None:
    """Set up all but the broker as usual, and give the broker mosquitto's place."""
    first = []
    if is_house:
        root = Path(("agent", "hass", agent))
        async with console.client() as client:
            if not await values_below(client, root):
                first.append(SetupStep(("set", str(root), "{}")))
    else:
        places = Places.chosen(False)
        install.refuse_on_house(places, "start it with kv up --install, and repeat this command")
        if not await _has_node(console, places):
            first.append(SetupStep(("node", "install", "--name", platform.node().partition(".")[0], "--system")))
        first.append(SetupStep(("agent", "install", "hass", agent, "--system")))
    takeover.replace(console, conf, first, login=login, is_house=is_house, dry_run=dry_run)


async def setup(
    console: Console,
    agent: str,
    user: bool | None,
    start: bool,
    new_password: bool,
    dry_run: bool,
    conf: str | None = None,
    undo: bool = False,
    login: str | None = None,
) -> None:
    """Run ``kv hass setup``."""
    only_with("--from", "--login")
    is_usual = start and not user and not new_password
    if (conf or undo) and not is_usual:
        raise click.UsageError("--from and --undo cannot be combined with --user, --no-start or --new-password")
    if (conf or undo) and not installer_for(Places.chosen(None)).shares_machine:
        raise click.UsageError("a container cannot stop or start this machine's mosquitto; see kv mqtt import --help")
    is_house = await _is_house(console)
    if undo:
        takeover.undo(console, conf or mosquitto.CONF, is_house=is_house, dry_run=dry_run)
    elif conf:
        await _replace_mosquitto(console, agent, conf, login=login or USER, is_house=is_house, dry_run=dry_run)
    elif is_house:
        await _set_up_house(console, agent, new_password=new_password, dry_run=dry_run)
    else:
        places = Places.chosen(user)
        await _set_up_host(console, agent, places, start=start, new_password=new_password, dry_run=dry_run)


async def _set_up_host(
    console: Console, agent: str, places: Places, *, start: bool, new_password: bool, dry_run: bool
) -> None:
    """Install a node, a broker and the agent, and add the login."""
    install.refuse_on_house(places, "start it with kv up --install, and repeat this command")
    users = folder_of(places, "mqtt", "") / "users"
    if mosquitto.is_replaced() and not places.user:  # a new broker would lock its clients out
        how = f"kv mqtt user add NAME --users {users}"
        text = f"the broker has replaced mosquitto, and has its logins; to set one: {how}"
        text += f"\nto grant kv/ to one: sudo kv hass setup --from {mosquitto.CONF} --login NAME"
        if new_password:
            raise click.ClickException(text)
        console.answer({"notes": [text]}, text)
        return
    installer = installer_for(places)
    has_node = await _has_node(console, places)
    host = platform.node()
    more = ("--user" if places.user else "--system", *(() if start else ("--no-start",)))
    if await is_secured(console):
        async with console.session() as session:
            trust = await session.client.trust.get()
        is_new = trust is None or trust.value("user", USER) is None
        todo = secured_steps(agent, add_user=is_new, new_token=is_new or new_password, more=more)
        if not installer.shares_machine:  # containers take a while, and an interruption must not lose the password
            todo.sort(key=lambda step: not step.is_install)
    elif installer.is_always_secured:
        raise click.ClickException(f"the node is not running; start it with {installer.how_to_start()}")
    else:
        secret = None if _has_login(users) and not new_password else secrets.token_urlsafe(PASSWORD_BYTES)
        todo = steps(agent, users, node=None if has_node else host.partition(".")[0], password=secret, more=more)
    if dry_run:
        console.answer({"commands": [str(step) for step in todo]}, "\n".join(map(str, todo)))
        return
    if start:
        installer.check_can_start()
        takeover.refuse_beside_mosquitto(PORT)
    try:
        users.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    except OSError as error:
        raise click.ClickException(f"{users.parent}: {error.strerror}; run sudo kv hass setup, or add --user") from None
    printed = {}
    for step in todo:
        if not installer.shares_machine and step.is_install:
            click.echo(f"kv: running {step}", err=True)
        printed[step] = step.run()
    password = printed.get(_NEW_TOKEN) or next((step.input.strip() for step in todo if step.input), None)
    refuse_unadmitted(printed.values())
    fields = {"broker": host, "addresses": _addresses(), "port": PORT, "username": USER, "password": password}
    left = installer.steps_left(["mqtt", f"hass-{agent}"], start=start)
    if left:
        fields["next"] = "\n".join(left)
    console.answer(fields, "\n".join([_instructions(fields), *(f"next: {step}" for step in left)]))


def _instructions(fields: dict[str, Any]) -> str:
    """Format the settings to enter in Home Assistant."""
    where = " or ".join([fields["broker"], *fields["addresses"]])
    password = fields["password"] or "unchanged; --new-password generates a new one"
    lines = {"Broker": where, "Port": fields["port"], "Username": fields["username"], "Password": password}
    table = "\n".join(f"  {label:<10}{value}" for label, value in lines.items())
    existing = "If it has that integration already, choose Reconfigure there. Deleting it would delete its entities."
    return f"In Home Assistant, add the integration MQTT:\n\n{table}\n\n{existing}"


def _has_login(users: FilePath) -> bool:
    try:
        return any(line.startswith(f"{USER}:") for line in users.read_text(encoding="utf-8").splitlines())
    except OSError:
        return False


async def _has_node(console: Console, places: Places) -> bool:
    """Return True if a node is installed as a service, or answers."""
    if Installation(places).nodes:
        return True
    try:
        async with console.client() as client:
            await client.status()
    except (KvError, OSError, click.ClickException):
        return False
    return True


def _addresses() -> list[str]:
    """Return this machine's address in its router's network, or else its first IPv4 address, if any."""
    if address := lan_address():  # the first may be on a bridge of Docker
        return [address]
    program = shutil.which("hostname")
    if program is None:
        return []
    done = subprocess.run([program, "-I"], capture_output=True, text=True, timeout=STEP_TIMEOUT_S, check=False)
    return [address for address in done.stdout.split() if "." in address][:1]
