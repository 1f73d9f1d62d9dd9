"""``kv mqtt install`` and ``uninstall``: set up the broker as a service, in the same way as an agent."""

from __future__ import annotations

from typing import Final

from kvagents.framework.cli.console import command
from kvagents.framework.cli.systemd import DRY_RUN, MODE, START, HostServer
from kvagents.mqtt.commands.serve import launch, serve

_FILES: Final = ("users", "acl", "certfile", "keyfile", "cafile", "data")
_SERVER: Final = HostServer(("mqtt", "serve"), serve.params, _FILES, launch, is_operator=True)


install: Final = command(
    "install",
    _SERVER.install,
    help="Install this host's broker as a systemd service that starts now and at boot.\n\nAccepts the "
    "options of kv mqtt serve. Sessions are stored in the service's folder. Put password files and keys there too.",
    examples=("kv mqtt install", "kv mqtt install --listen 0.0.0.0:1883 --users /var/lib/kvagents/mqtt/users"),
    params=(*(param for param in serve.params if param.name != "help"), MODE, START, DRY_RUN),
)

uninstall: Final = command(
    "uninstall",
    _SERVER.uninstall,
    help="Stop the broker's service and remove its unit.\n\nIts folder, with sessions and users, is kept.",
    examples=("kv mqtt uninstall",),
    params=(MODE,),
)
