"""``kv mqtt login``: a user, its rights and a token for a gateway or device, with the lines for its configuration."""

from __future__ import annotations

import asyncclick as click

from kvagents.framework.cli.broker_logins import LOOPBACK, PROGRAMS, make_login
from kvagents.framework.cli.console import (
    Console,
    command,
    usage_errors,
    warn,
)
from kvnode.core.path import Pattern
from kvnode.service.installation import Installation


@command("login", examples=("kv mqtt login zigbee2mqtt", "kv mqtt login zigbee2mqtt --user garage --topic garage"))
@click.argument("program", type=click.Choice(list(PROGRAMS)), metavar="PROGRAM")
@click.option("--user", metavar="NAME", help="The user's name (default: PROGRAM).")
@click.option("--topic", metavar="TOPIC", multiple=True, help="Also allow this topic and all below it.")
@click.option("--tls", is_flag=True, help="From other machines, accept the password only over TLS.")
async def login(console: Console, program: str, user: str | None, topic: tuple[str, ...], tls: bool) -> None:
    """Make a broker login for PROGRAM, and print the settings to enter there.

    PROGRAM is zigbee2mqtt, zwave, tasmota, shelly, owntracks or homeassistant. Each call makes another password, and
    the earlier ones stay valid. Only owntracks may use a person's account.

    The login for homeassistant may read and write the whole tree, except for agent and the system tree @. It can
    therefore switch every device, including locks and doors. If its user has rights already, they stay as they are.
    Each of the others gets only the topics of its program, and those of --topic.
    """
    from kvagents.mqtt.tree.paths import path_of
    from kvnode.cli.arguments.rows import check_names
    from kvnode.cli.trust.admin import administering

    for text in topic:
        if "*" in text:
            warn(f"* in {text} is not a wildcard; --topic includes all topics below the one that it names")
    check_names([user or program])
    if user and "." in user:
        raise click.UsageError(f"{user!r}: the name must not contain a dot")
    with usage_errors("--topic"):
        patterns = [Pattern.below(path_of(one.removesuffix("/#"))).text for one in topic]
    async with administering(console) as (link, admin):
        made = await make_login(admin, link.client, program, user, patterns, tls=tls)
    console.answer(made.fields | {"login": made.label}, made.settings)
    if made.keeps_rights:
        click.echo(f"{made.fields['user']} keeps its present rights, which kv user list shows", err=True)
    if made.is_local:
        way = 'set broker: {listen: "[::]:1883"}'
        if Installation.of_this_host().outside_house:
            way = "repeat kv mqtt install with --listen 0.0.0.0:1883"
        click.echo(f"only this machine reaches the broker; for others, {way}", err=True)
    elif made.fields["host"] == LOOPBACK:
        click.echo("on another machine, use the address at which Docker publishes the broker's port", err=True)
    click.echo(f"to revoke this password: kv user remove {made.fields['user']} {made.label}", err=True)
