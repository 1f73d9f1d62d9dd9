"""Gives each program of the shared process its own name and level in the log, and its own stream to the journal."""

from __future__ import annotations

import logging
import os
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from functools import partial
from typing import Final

from kvagents.framework.running.server import Launch
from kvnode.data.system import journal
from kvnode.data.system.line_writer import LineWriter
from kvnode.data.system.logs import FLUSH_TIMEOUT_S, LOGGERS, JsonFormatter, TextFormatter, line_for_lost


@dataclass
class _Log:
    """The log of one program. Without a `stream`, its lines go to the node's."""

    name: str
    formatter: logging.Formatter
    level: int
    stream: LineWriter | None = None


class SharedLog(logging.Formatter):
    """Takes over the node's `handler`, and treats each line as that of the program whose task has written it."""

    def __init__(self, handler: logging.Handler, node_level: str) -> None:
        super().__init__()
        self._node: Final = _Log("", logging.Formatter(), logging.NOTSET)
        self._current: Final = ContextVar("log", default=self._node)
        self._guests: Final[dict[str, _Log]] = {}
        self.take_over(handler, node_level)

    def take_over(self, handler: logging.Handler, node_level: str) -> None:
        """Use the node's new `handler`. All programs follow its format."""
        assert isinstance(handler.formatter, (TextFormatter, JsonFormatter))
        self._formatter_for = handler.formatter.for_agent
        self._node.formatter = handler.formatter
        self._node.level = _number(node_level)
        for log in self._guests.values():
            log.formatter = self._formatter_for(log.name)
        handler.setFormatter(self)
        handler.addFilter(self)
        self.handler = handler
        self._set_level()

    def change_level(self, name: str, level: str) -> None:
        """Give a running program another level."""
        if name in self._guests:
            self._guests[name].level = _number(level)
            self._set_level()

    @contextmanager
    def of_program(self, name: str, program: Launch, log_name: str) -> Iterator[None]:
        """Attribute the lines of the calling task, and of those that it starts, to a program."""
        formatter = self._formatter_for(program.name)
        stream = None
        if (descriptor := journal.open_stream(log_name)) is not None:
            stream = LineWriter(descriptor, partial(line_for_lost, formatter))
            os.close(descriptor)
        log = _Log(program.name, formatter, _number(program.log_level), stream)
        self._current.set(log)
        self._guests[name] = log
        self._set_level()
        try:
            yield
        finally:
            del self._guests[name]
            self._set_level()
            if stream is not None:
                stream.close(FLUSH_TIMEOUT_S)

    def _set_level(self) -> None:
        lowest = min(log.level for log in (self._node, *self._guests.values()))
        for name in LOGGERS:
            logging.getLogger(name).setLevel(lowest)

    def filter(self, record: logging.LogRecord) -> bool:
        """Return True if the node's handler is to write a record. One for another stream is written here."""
        log = self._current.get()
        if record.levelno < log.level:
            return False
        if log.stream is not None:
            log.stream.write(self.format(record))
        return log.stream is None

    def format(self, record: logging.LogRecord) -> str:
        """Format a record under the program's name."""
        return self._current.get().formatter.format(record)


def _number(level: str) -> int:
    return logging.getLevelNamesMapping()[level.upper()]
