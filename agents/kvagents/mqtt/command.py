"""``kv mqtt``: run an MQTT broker; publish and subscribe."""

from __future__ import annotations

from typing import Final

from kvagents.framework.cli.console import AgentGroup, Lazy

_COMMANDS: Final = {
    "serve": "serve:serve",
    "install": "install:install",
    "uninstall": "install:uninstall",
    "login": "login:login",
    "user": "user:user",
    "pub": "client:pub",
    "sub": "client:sub",
    "clients": "admin:clients",
    "sessions": "admin:sessions",
    "kick": "admin:kick",
    "discovered": "adopt:discovered",
    "adopt": "adopt:adopt",
    "replace": "adopt:replace",
    "import": "import_:import_",
}

mqtt: Final = AgentGroup(
    "mqtt",
    help="An MQTT broker on every host, with the same retained messages on all of them.",
    examples=("kv mqtt serve", "kv mqtt sub -t '#' -v", "kv mqtt pub -t home/lamp/set -m on"),
    lazy={name: Lazy(where, package="kvagents.mqtt.commands") for name, where in _COMMANDS.items()},
)
