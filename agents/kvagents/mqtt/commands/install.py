"""``kv mqtt install`` and ``uninstall``: set up the broker as a service, in the same way as an agent."""

from __future__ import annotations

import os
from typing import Any, Final

import asyncclick as click

from kvagents.framework.cli.console import command, console_of
from kvagents.framework.cli.systemd import (
    DRY_RUN,
    MODE,
    START,
    Service,
    folder_of,
    install_server,
    refuse_own_files,
    remove_service,
    words_of,
)
from kvagents.mqtt.commands.serve import launch, serve
from kvnode.service.install import Places

_FILES: Final = ("users", "acl", "certfile", "keyfile", "cafile", "data")


async def _install(ctx: click.Context, user: bool | None, start: bool, dry_run: bool, **given: Any) -> None:
    places = Places.chosen(user)
    given |= {key: os.path.abspath(given[key]) for key in _FILES if given[key]}  # noqa: ASYNC240  # no file is touched
    broker = Service("mqtt", "", ["mqtt", "serve", *words_of(serve.params, given)], by="kv mqtt", needs_data=True)
    refuse_own_files(places, broker, {f"--{key}": given[key] for key in _FILES})
    launch(**given | {"data": str(folder_of(places, "mqtt", ""))})  # only checks the options
    await install_server(console_of(ctx), places, broker, start=start, dry_run=dry_run, operator=True)


async def _uninstall(ctx: click.Context, user: bool | None) -> None:
    console_of(ctx).answer(*remove_service(Places.chosen(user), "mqtt", ""))


install: Final = command(
    "install",
    _install,
    help="Install this host's broker as a systemd service that starts now and at boot.\n\nAccepts the "
    "options of kv mqtt serve. Sessions are stored in the service's folder. Put password files and keys there too.",
    examples=("kv mqtt install", "kv mqtt install --listen 0.0.0.0:1883 --users /var/lib/kvagents/mqtt/users"),
    params=(*(param for param in serve.params if param.name != "help"), MODE, START, DRY_RUN),
)

uninstall: Final = command(
    "uninstall",
    _uninstall,
    help="Stop the broker's service and remove its unit.\n\nIts folder, with sessions and users, is kept.",
    examples=("kv mqtt uninstall",),
    params=(MODE,),
)
