"""``kv mqtt pub`` and ``kv mqtt sub``, with the familiar options of mosquitto's clients."""

from __future__ import annotations

import os
import ssl
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import datetime
from io import BufferedReader
from itertools import islice
from pathlib import Path as FilePath
from typing import Any, Final

import anyio
import asyncclick as click
from anyio import to_thread

from kvagents.framework.cli.console import (
    Console,
    Seconds,
    Unreachable,
    address_option,
    command,
    overridden_by,
    parameters,
    usage_errors,
    warn,
)
from kvagents.framework.toolbox.tls import client_context
from kvagents.mqtt.codec import Connect, Publish, Subscription
from kvagents.mqtt.formats import LETTERS, FormatError, check_format, formatted
from kvagents.mqtt.io.client import ClientError, MqttClient, connected
from kvagents.mqtt.ports import PORT, TLS_PORT
from kvagents.mqtt.session.topics import FilterError, fits, parse_filter
from kvnode.client import Address
from kvnode.data.system.prompts import ask

PASSWORD: Final = "KV_MQTT_PASSWORD"  # an environment variable
KEEP_ALIVE_S: Final = 60
_BARE: Final = "\0"
"""The value of an option that was given without one. No argument can contain it."""
_VERSIONS: Final = {"3.1.1": 4, "mqttv311": 4, "311": 4, "5": 5, "mqttv5": 5}


@asynccontextmanager
async def _client(given: dict[str, Any]) -> AsyncIterator[MqttClient]:
    """Connect as the options specify. Errors from the broker are raised as Unreachable."""
    context = _context(given)
    address = _address(given, PORT if context is None else TLS_PORT)
    try:
        async with connected(address, await _connect_packet(given), context) as client:
            yield client
    except ClientError as error:
        raise Unreachable(str(error)) from None


def _address(given: dict[str, Any], default_port: int) -> Address:
    """Combine --broker, or mosquitto's -h, with -p."""
    broker, host, port = given["broker"], given["host"], given["port"]
    if host is None:
        option, text = "--broker", "127.0.0.1" if broker is None else broker
    elif broker is None:
        option, text = "-h", f"[{host}]" if host.count(":") > 1 and "[" not in host else host
    else:
        raise click.UsageError("give -h or --broker, not both")
    address = address_option(option, text, port or default_port)
    if port and address.port != port:
        raise click.UsageError(f"{option} and -p name different ports")
    return address


def _host_or_help(ctx: click.Context, param: click.Parameter, host: str | None) -> str | None:
    if host == _BARE and not ctx.resilient_parsing:
        click.echo(ctx.get_help())
        raise click.exceptions.Exit
    return host


def _refuse_password(ctx: click.Context, param: click.Parameter, password: str | None) -> None:
    if password is not None:
        raise click.UsageError(f"-P shows the password in the process list: set ${PASSWORD}, or let -u prompt for it")


def _context(given: dict[str, Any]) -> ssl.SSLContext | None:
    """Return the TLS context, or None if TLS was not requested."""
    if not (given["tls"] or given["cafile"]):
        return None
    try:
        return client_context(given["cafile"])
    except OSError as error:
        raise click.UsageError(f"--cafile: {given['cafile']}: {error}") from None


async def _connect_packet(given: dict[str, Any]) -> Connect:
    user, password = given["user"], os.environ.get(PASSWORD)
    if user and password is None and sys.stdin.isatty():
        password = await ask(f"Password of {user}", hidden=True)
    secret = None if password is None or not user else password.encode()
    return Connect(_VERSIONS[given["version"]], given["id"] or "", True, KEEP_ALIVE_S, user or None, secret)


_SHARED: Final = (
    click.Option(["--broker"], metavar="HOST:PORT", help=f"The broker (default 127.0.0.1:{PORT})."),
    click.Option(
        ["-h", "--host"],
        metavar="HOST",
        is_flag=False,
        flag_value=_BARE,
        is_eager=True,
        callback=_host_or_help,
        help="The broker's host. Without HOST, show the help.",
    ),
    click.Option(["-p", "--port"], type=click.IntRange(1, 65_535), metavar="PORT", help="The broker's port."),
    click.Option(
        ["-P", "--pw"],
        is_flag=False,
        flag_value=_BARE,
        hidden=True,
        expose_value=False,
        callback=_refuse_password,
        help="Explain how to give a password.",
    ),
    click.Option(
        ["-u", "--user"], metavar="NAME", help=f"Log in. The password is read from ${PASSWORD}, or prompted for."
    ),
    click.Option(["-i", "--id"], metavar="ID", help="The client id (default: assigned by the broker)."),
    click.Option(["--tls"], is_flag=True, help=f"Use TLS (port {TLS_PORT})."),
    click.Option(["--cafile"], metavar="FILE", help="Trust this certificate authority only. Implies --tls."),
    click.Option(
        ["-V", "--protocol-version", "version"],
        type=click.Choice(list(_VERSIONS)),
        default="5",
        show_default=True,
        help="The MQTT version.",
    ),
    click.Option(["-q", "--qos"], type=click.IntRange(0, 2), default=0, show_default=True, help="The QoS."),
)


@command(
    "pub",
    examples=(
        "kv mqtt pub -t home/lamp/set -m on",
        "kv mqtt pub -t home/lamp -n -r",
    ),
)
@click.option("-t", "--topic", metavar="TOPIC", required=True, help="The topic to publish to.")
@click.option("-m", "--message", metavar="TEXT", help="The payload.")
@click.option("-f", "--file", metavar="FILE", help="Read the payload from FILE; - is standard input.")
@click.option("-l", "--lines", is_flag=True, help="Publish each line of standard input.")
@click.option("-n", "--null", is_flag=True, help="Send an empty payload. With -r, delete the retained message.")
@click.option("-r", "--retain", is_flag=True, help="Retain the message for new subscribers.")
@parameters(*_SHARED)
async def pub(console: Console, topic: str, message: str | None, file: str | None, **given: Any) -> None:
    """Publish a message, or one for each line of standard input."""
    given_ways = [message is not None, file is not None, given["lines"], given["null"]]
    if sum(given_ways) != 1:
        raise click.UsageError("give exactly one of -m TEXT, -f FILE, -l and -n")
    if "+" in topic or "#" in topic:
        raise click.UsageError("cannot publish to a topic with wildcards")
    async with _client(given) as client:
        async for payload in _payloads(message, file, lines=given["lines"]):
            await client.publish(Publish(topic, payload, given["qos"], given["retain"]))


def _read_lines(file: BufferedReader) -> list[bytes]:
    """Wait for a line, and return it with the other whole lines that have arrived."""
    arrived = file.peek()
    return list(islice(file, max(arrived.count(b"\n"), 1))) if arrived else []


async def _payloads(message: str | None, file: str | None, *, lines: bool) -> AsyncIterator[bytes]:
    if lines:
        # Python aborts at its exit if a thread is still reading sys.stdin, so the thread gets a file of its own.
        stdin = os.fdopen(sys.stdin.fileno(), "rb", closefd=False)
        while block := await to_thread.run_sync(_read_lines, stdin, abandon_on_cancel=True):
            for line in block:
                yield line.rstrip(b"\r\n")
    elif file is not None:
        try:
            yield sys.stdin.buffer.read() if file == "-" else await to_thread.run_sync(FilePath(file).read_bytes)
        except OSError as error:
            raise click.UsageError(f"{file}: {error.strerror}") from None
    else:
        yield (message or "").encode()


@command(
    "sub",
    help="Subscribe to topics and print messages until interrupted. In a filter, + matches one level and # all "
    f"remaining levels.\n\nIn a format, {', '.join(f'%{letter} is {text}' for letter, text in LETTERS.items())}.",
    examples=(
        "kv mqtt sub -t 'zigbee2mqtt/#' -v",
        "kv mqtt sub -t '#' -T 'homeassistant/#' -F '%I %t %p'",
        "kv mqtt sub -t home/attic/temp -C 1 -W 5",
    ),
)
@click.option("-t", "--topic", metavar="FILTER", multiple=True, required=True, help="A filter to subscribe to.")
@click.option("-T", "--filter-out", metavar="FILTER", multiple=True, help="Skip matching topics.")
@click.option("-v", "--verbose", is_flag=True, help="Print the topic before each payload.")
@click.option("-F", "--form", "form", metavar="FORMAT", help="Print each message in this format.")
@click.option("-N", "--no-newline", is_flag=True, help="Do not print a newline after each message.")
@click.option("-R", "--no-retained", is_flag=True, help="Skip previously retained messages.")
@click.option("-C", "--count", type=click.IntRange(1), metavar="N", help="Exit after N messages.")
@click.option(
    "-W",
    "--wait",
    type=Seconds(0, min_open=True),
    metavar="DURATION",
    help="Exit after this time. The exit code is 1 if fewer messages arrived than -C asked for.",
)
@parameters(*_SHARED)
async def sub(console: Console, topic: tuple[str, ...], **given: Any) -> int:
    """Print the messages that match."""
    overridden_by("--form", "--verbose", "--no-newline")
    for text in (*topic, *given["filter_out"]):
        if "*" in text:
            warn(f"* in {text} is not a wildcard: + matches one whole level, and # all that follow")
    with usage_errors(sorts=(FilterError, FormatError)):
        for text in topic:
            parse_filter(text)
        left_out = [parse_filter(text).levels for text in given["filter_out"]]
        check_format(given["form"] or "")
    async with _client(given) as client:
        with anyio.move_on_after(given["wait"]) as scope:
            await client.subscribe([Subscription(text, given["qos"]) for text in topic])
            await _show(client, left_out, given)
        if not scope.cancelled_caught and client.gone:
            raise Unreachable(client.gone)
    return int(scope.cancelled_caught and bool(given["count"]))


async def _show(client: MqttClient, left_out: list[tuple[str, ...]], given: dict[str, Any]) -> None:
    count = 0
    async for message in client.messages:
        if (message.retain and given["no_retained"]) or any(fits(levels, message.topic) for levels in left_out):
            continue
        if given["form"] is not None:
            text = formatted(given["form"], message, datetime.now().astimezone()) + b"\n"
        else:
            text = message.payload if given["no_newline"] else message.payload + b"\n"
            if given["verbose"]:
                text = message.topic.encode() + b" " + text
        sys.stdout.buffer.write(text)
        sys.stdout.buffer.flush()
        count += 1
        if count == given["count"]:
            return
