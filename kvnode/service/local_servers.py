"""Advice on the servers of a machine, such as owserver, for agents whose own units cannot be ordered after them."""

from __future__ import annotations

from collections.abc import Sequence

from kvnode.service import install


def how_to_outlast(servers: Sequence[str], manager: str) -> list[str]:
    """Return a command for each enabled server that systemd may stop before the service that runs the agent.

    `manager` is the name of that service, without its suffix.
    """
    unit = f"{manager}.service"
    folder = install.SYSTEM_UNITS / f"{unit}.d"
    commands = []
    for server in servers:
        file = folder / f"after-{server.removesuffix('.service')}.conf"
        if server != unit and _is_enabled(server) and not file.exists():
            write = rf"printf '[Unit]\nAfter={server}\n' | sudo install -D -m 644 /dev/stdin {file}"
            commands.append(f"{write} && sudo systemctl daemon-reload  # keeps {server} up for fail_safe at a shutdown")
    return commands


def _is_enabled(server: str) -> bool:
    return any(install.SYSTEM_UNITS.glob(f"*.wants/{server}"))
