"""``kv mqtt``: run an MQTT broker; publish and subscribe."""

from __future__ import annotations

from typing import Final

from kvagents.framework.cli.console import AgentGroup
from kvagents.mqtt.commands.admin import clients, kick, sessions
from kvagents.mqtt.commands.adopt import adopt, discovered, replace
from kvagents.mqtt.commands.client import pub, sub
from kvagents.mqtt.commands.import_ import import_
from kvagents.mqtt.commands.install import install, uninstall
from kvagents.mqtt.commands.login import login
from kvagents.mqtt.commands.serve import serve
from kvagents.mqtt.commands.user import user

mqtt: Final = AgentGroup(
    "mqtt",
    help="An MQTT broker on every host, with the same retained messages on all of them.",
    examples=("kv mqtt serve", "kv mqtt sub -t '#' -v", "kv mqtt pub -t home/lamp/set -m on"),
    commands=[
        serve,
        install,
        uninstall,
        login,
        user,
        pub,
        sub,
        clients,
        sessions,
        kick,
        discovered,
        adopt,
        replace,
        import_,
    ],
)
