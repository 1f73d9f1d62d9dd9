"""A shortcut for ``kv get PATH``, which scripts call in loops: it needs no event loop and no option parser.

Importing those takes longer than all the rest. The shortcut only prints a trustworthy value from a node on this
machine. In any other case it prints nothing, and the full command runs and explains.
"""

from __future__ import annotations

import socket
from collections.abc import Sequence
from datetime import UTC, datetime
from itertools import count
from typing import Any, Final, TypeVar

import msgspec

from kvnode.cli.connecting.address import node_address
from kvnode.cli.output.render import Output, full_value, json_line
from kvnode.cli.output.text import printable
from kvnode.cli.trust.key_files import own_folder
from kvnode.client.items import Reading, Undecodable, reading_of
from kvnode.codec.client_messages import (
    PROTOCOL_MAX,
    PROTOCOL_MIN,
    TOTALS,
    ClientHello,
    Done,
    Get,
    Got,
    Message,
    ServerHello,
    Tree,
)
from kvnode.codec.framing import FrameDecoder, frame
from kvnode.core.path import Path
from kvnode.data.text.value_text import to_data
from kvnode.model.about import ABOUT, About
from kvnode.model.quality import AgentStatus, judge
from kvnode.model.sources import SOURCES, STATUS, Source, agent_path, declaration_in
from kvnode.transport.address import parse_address

from .errors import CliError

PATIENCE_S: Final = 0.5
"""A node that is slower is left to the full command, with its own timeout."""
_OPTIONS: Final = ("--node", "--format")
_FORMATS: Final = ("human", "json")
_Answer = TypeVar("_Answer", ServerHello, Got, Done)


def quick_get(arguments: Sequence[str]) -> str | None:
    """Return the output of ``kv get`` with these arguments, or None if that takes the full command."""
    words, options = [], {}
    rest = iter(arguments)
    for word in rest:
        name, is_joined, value = word.partition("=")
        if name in _OPTIONS:
            options[name] = value if is_joined else next(rest, "")
        else:
            words.append(word)
    format = options.get("--format", "human")
    is_plain = len(words) == 1 and words[0].isascii() and not words[0].startswith("-")
    if not is_plain or format not in _FORMATS or "" in options.values():
        return None
    try:
        reading = _trusted(node_address(options.get("--node")), Path.parse(words[0]))
        if reading is None or isinstance(reading.value, Undecodable):
            return None
        return _text(reading.value, Output(format))
    except (CliError, OSError, ValueError, msgspec.MsgspecError):
        return None


def _text(value: Any, out: Output) -> str:
    if not out.human:
        return json_line(to_data(value))
    text = full_value(value, terminal=out.terminal)
    return printable(text, multiline=True) if out.terminal else text


def _trusted(node: str, path: Path) -> Reading | None:
    """Read a value from a local node, if it exists and is fresh. Raises OSError, ValueError or MsgspecError."""
    address = parse_address(node)
    target: str | tuple[bytes, int]
    if address.kind == "unix":
        family, target = socket.AF_UNIX, address.path
    elif address.kind == "tcp" and address.is_loopback and not (own_folder() / "key.pem").exists():
        family = socket.AF_INET6 if ":" in address.host else socket.AF_INET
        target = address.host.encode(), address.port  # a text would load the IDNA codec
    else:
        return None
    with socket.socket(family) as connection:
        connection.settimeout(PATIENCE_S)
        connection.connect(target)
        hello = _ask(
            connection, ClientHello(PROTOCOL_MIN, PROTOCOL_MAX, "kvnode-python", "kv", features=(TOTALS,)), ServerHello
        )
        if hello.protocol != PROTOCOL_MAX or hello.behind != 0:
            return None
        numbers = count(1)

        def get(where: Path) -> Reading | None:
            row = _ask(connection, Get(next(numbers), where.key), Got).row
            return None if row is None else reading_of(row)

        declared = None if path[:1] == ("@",) else get(SOURCES / path)
        entry = None if declared is None else declared.value
        source = declaration_in(entry)
        reported = get(STATUS / agent_path(source.agent)) if isinstance(source, Source) else None
        if reported is not None and get(SOURCES / path) != declared:
            return None  # the status may be from after the point's withdrawal
        reading = get(path)
        if source is None and path[:1] != ("@",):  # any row raises MsgspecError: the path may stand for a device
            _ask(connection, Tree(next(numbers), SOURCES / path, None, 2, 1, keys=True), Done)
            about = get(ABOUT / path)
            if about is not None and About.from_value(about.value).members:
                return None  # a group has the value of its members
    status = None if reported is None else AgentStatus.from_value(reported.value)
    if reading is None or reading.expired or (status is not None and status.down is None):
        return None  # the last is an agent of release 0.2, whose error records count too
    return reading if judge(source, reading, status, datetime.now(UTC)).is_fresh else None


def _ask(connection: socket.socket, request: Message, answer: type[_Answer]) -> _Answer:
    connection.sendall(frame(msgspec.msgpack.encode(request)))
    decoder = FrameDecoder()
    while data := connection.recv(1 << 16):
        for payload in decoder.feed(data):
            return msgspec.msgpack.decode(payload, type=answer)
    raise ConnectionResetError
