"""``kv web install`` and ``uninstall``: set up the web server as a service."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from kvagents.framework.cli.console import address_option, command
from kvagents.framework.cli.systemd import DRY_RUN, MODE, START, HostServer
from kvagents.web.command import FILES, OPTIONS, PORT, launch
from kvnode.data.text.host_port import join_host
from kvnode.service.install import Places
from kvnode.service.installed_unit import typed


def _first_use(given: Mapping[str, Any], places: Places, is_secured: bool) -> str:
    """Say where an installed server has its page, and how to get in."""
    from kvnode.model.lan import host_for_phones

    listener = address_option("--listen", given["listen"], PORT)
    host = listener.host
    if host in ("::", "0.0.0.0"):  # noqa: S104  # nothing is bound
        host = given["address"] or host_for_phones()
    scheme = "http" if listener.is_loopback and not given["certfile"] else "https"
    steps = [f"open {scheme}://{join_host(host, listener.port)}/"]
    if is_secured:
        steps.append(f"to log in, run {typed(places, 'web', 'invite', 'NAME')}")
    if listener.is_loopback:
        steps.append(f"for other devices, repeat this command with --listen 0.0.0.0:{listener.port}")
    elif not is_secured:
        steps.append(f"other devices need a login, so first run {typed(places, 'cluster', 'secure')}")
    return "; ".join(steps)


_SERVER: Final = HostServer(("web",), OPTIONS, FILES, launch, first_use=_first_use)

install: Final = command(
    "install",
    _SERVER.install,
    help="Install the web interface as a systemd service that starts now and at boot.\n\n"
    "Accepts the options of kv web.",
    examples=("kv web install", "kv web install --host attic.example"),
    params=(*OPTIONS, MODE, START, DRY_RUN),
)

uninstall: Final = command(
    "uninstall",
    _SERVER.uninstall,
    help="Stop the service of the web interface and remove its unit.",
    examples=("kv web uninstall",),
    params=(MODE,),
)
