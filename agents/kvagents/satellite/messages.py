"""The messages of the satellite protocol, and a decoder that trusts nothing a board sends. Pure."""

from __future__ import annotations

from types import NoneType
from typing import Any, Final, NamedTuple

from kvnode.data.text.printable import printable
from kvsat.board.protocol import MSG_HELLO, MSG_LOG, MSG_REPLY, MSG_VALUE
from kvsat.wire.pack import unpack

MAX_TEXT: Final = 300
"""The characters of a text from a board that are shown."""


class Hello(NamedTuple):
    """The first message of a session. `rejected` is the label of a failed trial, and why it failed."""

    protocol: int
    name: str
    platform: str
    app: str
    config: str
    state: str
    reason: str
    uptime_s: int
    rejected: list[str] | None
    restarting: bool


class Value(NamedTuple):
    """A reading. A string is an error."""

    channel: int
    value: float | str


class Reply(NamedTuple):
    """The answer to a request."""

    number: int
    error: str | None
    result: Any


class Log(NamedTuple):
    """A line for the console."""

    level: str
    text: str


Message = Hello | Value | Reply | Log
_FIELDS: Final[dict[int, tuple[type[Message], tuple[Any, ...]]]] = {
    MSG_HELLO: (Hello, (int, str, str, str, str, str, str, int, (list, NoneType), bool)),
    MSG_VALUE: (Value, (int, (int, float, str))),
    MSG_REPLY: (Reply, (int, (str, NoneType), object)),
    MSG_LOG: (Log, (str, str)),
}


def decode(data: bytes) -> Message | None:
    """The message, or None if it is unknown or malformed. Extra fields are ignored, so messages can grow."""
    try:
        items = unpack(data)
    except ValueError:
        return None
    if not (isinstance(items, list) and items and isinstance(items[0], int) and items[0] in _FIELDS):
        return None
    kind, types = _FIELDS[items[0]]
    fields: list[Any] = [
        printable(item[:MAX_TEXT]) if isinstance(item, str) else item for item in items[1 : len(types) + 1]
    ]
    if len(fields) < len(types) or not all(map(isinstance, fields, types)):
        return None
    message = kind(*fields)
    if isinstance(message, Hello) and message.rejected:
        return message._replace(rejected=[printable(str(message.rejected[index])[:MAX_TEXT]) for index in (0, -1)])
    return message
