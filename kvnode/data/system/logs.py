"""Logging for nodes and agents: text on a terminal and in systemd's journal, otherwise one JSON object per line.

The modules of kvnode use ``logging`` as it is; a field goes into ``extra`` and both forms show it::

    log.info("peer linked", extra={"peer": "attic", "address": "127.0.0.1:27590"})

    14:03:07.120 INFO    cellar  peer linked  peer=attic address=127.0.0.1:27590
    {"time": "2026-03-01T13:03:07.120Z", "level": "info", "node": "cellar", "logger": "kvnode.node.peers.manager",
     "message": "peer linked", "peer": "attic", "address": "127.0.0.1:27590"}

A field whose name marks it as secret is never written out, and control characters are escaped, so that
nothing that came from the network can forge a line or drive a terminal. Logging never waits for the file: lines that
nobody reads are dropped and counted (:mod:`.line_writer`).
"""

from __future__ import annotations

import json
import logging
import os
import re
import sys
from collections import deque
from collections.abc import Iterator
from datetime import UTC, datetime
from functools import partial
from typing import Any, Final, Literal, TextIO

from kvnode.data.text.plural import counted
from kvnode.data.text.times import rfc3339

from .journal import is_journal_stream, with_priority
from .line_writer import LineWriter, writer_to
from .redact import REDACTED, is_secret_name

LOGGERS: Final = ("kvnode", "kvagents")
MAX_FIELD_CHARS: Final = 2_000
"""Longer fields and messages are truncated."""
RECENT_LINES: Final = 500
"""Lines that a node keeps in memory for a support bundle."""
FLUSH_TIMEOUT_S: Final = 0.5
"""How long the process waits at exit for queued lines to be written."""

_STANDARD: Final = frozenset(vars(logging.makeLogRecord({}))) | {"message", "asctime", "taskName"}
_RESERVED: Final = frozenset({"time", "level", "node", "agent", "logger", "message", "error"})
_CONTROL: Final = re.compile(r"[\x00-\x1f\x7f-\x9f\u2028\u2029\u202a-\u202e\u2066-\u2069\ud800-\udfff]")
_PLAIN: Final = re.compile(r"[^\s\"'=]+")
FORMAT_VARIABLE: Final = "KVNODE_LOG_FORMAT"
_COLOURS: Final = {logging.DEBUG: "2", logging.WARNING: "33", logging.ERROR: "31", logging.CRITICAL: "1;31"}


def set_up_logging(
    level: str = "info",
    form: Literal["auto", "text", "json"] = "auto",
    *,
    name: str,
    kind: Literal["node", "agent"] = "node",
    stream: TextIO | None = None,
) -> logging.Handler:
    """Send the log of this process to `stream` (default: standard error) and return the handler that does it.

    `level` is debug, info, warning or error. ``auto`` is what ``$KVNODE_LOG_FORMAT`` says, or else text if the stream
    is a terminal or the journal. `name` appears in every line, in JSON under the key `kind`. A second call replaces
    what the first one set up.
    """
    stream = sys.stderr if stream is None else stream
    formatter = _formatter_for(stream, os.environ.get(FORMAT_VARIABLE, form) if form == "auto" else form, name, kind)
    handler = _handler(stream, formatter)
    handler.setFormatter(formatter)
    handler.set_name("kvnode")
    for logger_name in LOGGERS:
        logger = logging.getLogger(logger_name)
        for old in [h for h in logger.handlers if h.get_name() == "kvnode"]:
            logger.removeHandler(old)
            old.close()
        logger.addHandler(handler)
        logger.setLevel(level.upper())
        logger.propagate = False
    others = logging.getLogger()  # otherwise warnings from asyncio and other libraries would block, and be unformatted
    others.handlers[:] = [h for h in others.handlers if h.get_name() != "kvnode"]
    if not others.handlers:
        others.addHandler(handler)
    return handler


def _formatter_for(stream: TextIO, form: str, name: str, kind: str) -> logging.Formatter:
    is_journal = is_journal_stream(stream)
    if form == "text" or (form != "json" and (is_journal or stream.isatty())):
        return TextFormatter(name, colours=stream.isatty(), journal=is_journal)
    return JsonFormatter(name, kind, journal=is_journal)


def _handler(stream: TextIO, formatter: logging.Formatter) -> logging.Handler:
    """Create the handler that writes to `stream`."""
    writer = writer_to(stream, partial(line_for_lost, formatter))
    return logging.StreamHandler(stream) if writer is None else LineHandler(writer)


def line_for_lost(formatter: logging.Formatter, count: int) -> str:
    """Return the line that takes the place of dropped ones."""
    text = f"{counted(count, 'line')} of the log dropped here: the output was blocked"
    level = {"levelno": logging.WARNING, "levelname": "WARNING"}
    return formatter.format(logging.makeLogRecord({"name": __name__, "msg": text, **level}))


def dropped_lines() -> int:
    """Return the number of log lines that this process dropped because they were not being read."""
    handlers = {handler for name in LOGGERS for handler in logging.getLogger(name).handlers}
    return sum(handler.writer.dropped for handler in handlers if isinstance(handler, LineHandler))


class LineHandler(logging.Handler):
    """Hands lines to a :class:`LineWriter`, so that logging never blocks."""

    def __init__(self, writer: LineWriter) -> None:
        super().__init__()
        self.writer: Final = writer

    def emit(self, record: logging.LogRecord) -> None:
        """Queue one record."""
        try:
            self.writer.write(self.format(record))
        except Exception:
            self.handleError(record)

    def flush(self) -> None:
        """Wait a limited time for queued lines to be written."""
        self.writer.flush(FLUSH_TIMEOUT_S)

    def close(self) -> None:
        """Flush the queue and stop."""
        self.writer.close(FLUSH_TIMEOUT_S)
        super().close()


class RecentLines(logging.Handler):
    """The last lines of the log, as JSON, for a support bundle. At most :data:`RECENT_LINES`."""

    def __init__(self, name: str) -> None:
        super().__init__()
        self.setFormatter(JsonFormatter(name))
        self._lines: deque[str] = deque(maxlen=RECENT_LINES)

    def emit(self, record: logging.LogRecord) -> None:
        """Keep one record."""
        self._lines.append(self.format(record))

    def lines(self) -> list[str]:
        """Return the retained lines, oldest first."""
        return list(self._lines)

    def attach(self) -> None:
        """Listen to the loggers of this project."""
        for name in LOGGERS:
            logging.getLogger(name).addHandler(self)

    def detach(self) -> None:
        """Detach from the loggers."""
        for name in LOGGERS:
            logging.getLogger(name).removeHandler(self)


class TextFormatter(logging.Formatter):
    """Time of day, level, node, message and ``key=value`` fields; a traceback follows on lines of its own.

    The `journal` keeps the time itself, and gets the level as a priority.
    """

    def __init__(self, name: str, *, colours: bool = False, journal: bool = False) -> None:
        super().__init__()
        self._name = name
        self._colours = colours
        self._journal = journal

    def for_agent(self, name: str) -> TextFormatter:
        """Return the same format for another program."""
        return TextFormatter(name, colours=self._colours, journal=self._journal)

    def format(self, record: logging.LogRecord) -> str:
        """Format a record as text."""
        time = datetime.fromtimestamp(record.created).astimezone().strftime("%H:%M:%S.%f")[:-3]
        start = "" if self._journal else f"{time} {record.levelname:<7} "
        line = f"{start}{self._name}  {_clean(_message(record))}"
        shown = " ".join(f"{key}={_quoted(value)}" for key, value in _fields(record))
        if shown:
            line += f"  {shown}"
        colour = _COLOURS.get(record.levelno)
        if self._colours and colour:
            line = f"\x1b[{colour}m{line}\x1b[0m"
        if record.exc_info:
            trace = self.formatException(record.exc_info)
            line += "".join(f"\n    {_clean(part)}" for part in trace.splitlines())
        return with_priority(line, record.levelno) if self._journal else line


class JsonFormatter(logging.Formatter):
    """One JSON object; time in UTC (RFC 3339), and ``error`` with the traceback if there is one."""

    def __init__(self, name: str, kind: str = "node", *, journal: bool = False) -> None:
        super().__init__()
        self._name = name
        self._kind = kind
        self._journal = journal

    def for_agent(self, name: str) -> JsonFormatter:
        """Return the same format for another program."""
        return JsonFormatter(name, "agent", journal=self._journal)

    def format(self, record: logging.LogRecord) -> str:
        """Format a record as JSON."""
        row: dict[str, Any] = {
            "time": rfc3339(datetime.fromtimestamp(record.created, UTC)),
            "level": record.levelname.lower(),
            self._kind: self._name,
            "logger": record.name,
            "message": _cut(_message(record)),
        }
        for key, value in _fields(record):
            row[f"{key}_" if key in _RESERVED else key] = _jsonable(value)
        if record.exc_info:
            row["error"] = self.formatException(record.exc_info)
        line = json.dumps(row)
        return with_priority(line, record.levelno) if self._journal else line


def _message(record: logging.LogRecord) -> str:
    try:
        return record.getMessage()
    except (TypeError, ValueError):
        # The arguments do not match the format. Show the line raw rather than lose it.
        return f"{record.msg} {record.args!r}"


def _fields(record: logging.LogRecord) -> Iterator[tuple[str, Any]]:
    for key, value in vars(record).items():
        if key not in _STANDARD and not key.startswith("_"):
            yield key, REDACTED if is_secret_name(key) else value


def _cut(text: str) -> str:
    return text if len(text) <= MAX_FIELD_CHARS else text[:MAX_FIELD_CHARS] + "..."


def _clean(text: str) -> str:
    return _CONTROL.sub(lambda match: match[0].encode("unicode_escape", "surrogatepass").decode(), _cut(text))


def _quoted(value: object) -> str:
    text = _clean(str(value))
    return text if _PLAIN.fullmatch(text) else '"' + text.replace('"', '\\"') + '"'


def _jsonable(value: object) -> object:
    if value is None or isinstance(value, (bool, int)):
        return value
    if isinstance(value, float):
        # JSON cannot represent NaN or infinity.
        return value if abs(value) < float("inf") else str(value)
    return _cut(str(value))
