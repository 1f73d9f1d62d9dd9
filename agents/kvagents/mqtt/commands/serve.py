"""``kv mqtt serve``: parses and checks the broker's options."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import asyncclick as click

from kvagents.framework.cli.console import (
    LOG_LEVEL,
    Console,
    Seconds,
    address_option,
    applies_only,
    command,
    nodes_of,
    only_with,
    parameters,
)
from kvagents.mqtt.ports import PORT, TLS_PORT, WEBSOCKET_PORT
from kvnode.client import Address
from kvnode.data.system.after_loop import AfterLoop

if TYPE_CHECKING:
    from kvagents.framework.running.server import Launch


def _listen(option: str, text: str) -> click.Option:
    return click.Option([option], metavar="HOST:PORT", multiple=True, help=text)


@command(
    "serve",
    examples=(
        "kv mqtt serve",
        "kv mqtt serve --listen 0.0.0.0:1883 --users /etc/kvnode/mqtt-users --data /var/lib/kvagents/mqtt",
        "kv mqtt serve --tls-listen 0.0.0.0:8883 --certfile attic.pem --users mqtt-users",
    ),
)
@parameters(
    _listen("--listen", f"Listen on this address (default 127.0.0.1:{PORT}). Repeatable."),
    _listen("--tls-listen", f"Listen for TLS connections (port {TLS_PORT})."),
    _listen("--websocket", f"Listen for WebSocket connections (port {WEBSOCKET_PORT})."),
    _listen("--tls-websocket", "Listen for WebSocket connections over TLS."),
)
@click.option("--address", metavar="IP", help="The address that all hosts share, for logins and the certificate.")
@click.option("--certfile", metavar="FILE", help="The broker's certificate chain, in PEM.")
@click.option("--keyfile", metavar="FILE", help="The private key, if it is in a separate file.")
@click.option("--cafile", metavar="FILE", help="Require TLS client certificates signed by this CA.")
@click.option(
    "--node", metavar="HOST:PORT|unix:PATH", multiple=True, help="The node to talk to; repeat to add fallbacks."
)
@click.option("--data", metavar="DIR", help="Store sessions in DIR, so that they survive a restart.")
@click.option("--cluster-users", is_flag=True, help="Admit the cluster's users, with their kv grant rights.")
@click.option("--users", metavar="FILE", help="Admit the users in this mosquitto password file.")
@click.option("--allow-anonymous", is_flag=True, help="With --users, also admit clients without a user name.")
@click.option("--acl", metavar="FILE", help="Restrict topics by this mosquitto ACL file.")
@click.option(
    "--kv-login",
    metavar="NAME",
    multiple=True,
    help="Keep the topics below kv/ for the cluster's users and this login of --users, or none. Repeatable.",
)
@click.option("--insecure", is_flag=True, help="Admit anyone, even from other machines.")
@click.option("--name", metavar="NAME", help="The broker's name on all hosts (default: that of its node).")
@click.option(
    "--will-grace",
    metavar="DURATION",
    type=Seconds(0, 3600),
    help="Give a lost client this long to reconnect, to any host, before its will is published (default 0).",
)
@parameters(LOG_LEVEL)
async def serve(console: Console, node: tuple[str, ...], **given: Any) -> AfterLoop:
    """Run an MQTT broker (3.1, 3.1.1 and 5) on this host until interrupted.

    Retained messages are entries of the tree: a message retained on one host is available on every other host. The
    topic zigbee2mqtt/lamp is the entry mqtt.zigbee2mqtt.lamp; the topic kv/home/attic/temp is the value
    home.attic.temp.
    """
    return AfterLoop(launch(nodes_of(click.get_current_context(), node), **given).run)


def launch(node: Sequence[str], log_level: str = "info", **given: Any) -> Launch:
    """Check the options of ``kv mqtt serve``, and prepare the broker. Raises UsageError."""
    from kvagents.framework.running.server import Launch

    for text in node:
        address_option("--node", text, None)
    listen = {
        key: [address_option(f"--{key.replace('_', '-')}", text, port) for text in given.pop(key, ())]
        for key, port in (
            ("listen", PORT),
            ("tls_listen", TLS_PORT),
            ("websocket", WEBSOCKET_PORT),
            ("tls_websocket", WEBSOCKET_PORT),
        )
    }
    if not any(listen.values()):
        listen["listen"] = [Address("tcp", "127.0.0.1", PORT)]
    if (listen["tls_listen"] or listen["tls_websocket"]) and not (given.get("certfile") or given.get("data")):
        raise click.UsageError(
            "a TLS listener needs a certificate: give --certfile FILE, or --data DIR to generate one there"
        )
    only_with("--certfile", "--keyfile")
    if not (listen["tls_listen"] or listen["tls_websocket"]):
        applies_only("--certfile", "--cafile", when="with --tls-listen or --tls-websocket")
    if given.get("cafile") and not given.get("certfile"):
        raise click.UsageError("--cafile needs --certfile")
    if given.get("allow_anonymous") and not given.get("users"):
        raise click.UsageError("--allow-anonymous needs --users; to admit anyone, pass --insecure")
    plain, encrypted = listen["listen"] + listen["websocket"], listen["tls_listen"] + listen["tls_websocket"]
    without_client_certificates = plain if given.get("cafile") else plain + encrypted
    open_ones = [address for address in without_client_certificates if not address.is_loopback]
    if open_ones and not (given.get("users") or given.get("insecure") or given.get("cluster_users")):
        raise click.UsageError(
            f"other machines can reach {open_ones[0]}: require a login with --cluster-users or --users FILE, or pass "
            "--insecure to let anyone read and write everything"
        )
    if isinstance(given.get("kv_login"), str):  # a house's file may have one name in place of a list
        given["kv_login"] = [given["kv_login"]]

    async def run() -> None:
        from kvagents.mqtt.commands.serve_run import run_broker  # kv apply checks the options, and needs no broker

        await run_broker(listen, node, **given)

    return Launch("mqtt", log_level, run)
