"""Gives each program of the shared process its own name and level in the log, and its own stream to the journal."""

from __future__ import annotations

import logging
import os
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import partial
from typing import Final, NamedTuple

from kvagents.framework.running.server import Launch
from kvnode.data.system import journal
from kvnode.data.system.line_writer import LineWriter
from kvnode.data.system.logs import FLUSH_TIMEOUT_S, LOGGERS, JsonFormatter, TextFormatter, line_for_lost


class _Log(NamedTuple):
    """The log of one program. Without a `stream`, its lines go to the node's."""

    formatter: logging.Formatter
    level: int
    stream: LineWriter | None = None


class SharedLog(logging.Formatter):
    """Takes over the node's `handler`, and treats each line as that of the program whose task has written it."""

    def __init__(self, handler: logging.Handler, node_level: str) -> None:
        super().__init__()
        assert isinstance(handler.formatter, (TextFormatter, JsonFormatter))
        self._node: Final = handler.formatter
        node = _Log(self._node, _number(node_level))
        self._current: Final = ContextVar("log", default=node)
        self._levels: Final = [node.level]
        handler.setFormatter(self)
        handler.addFilter(self)
        self._set_level()

    @contextmanager
    def of_program(self, program: Launch, log_name: str) -> Iterator[None]:
        """Attribute the lines of the calling task, and of those that it starts, to a program."""
        formatter = self._node.for_agent(program.name)
        stream = None
        if (descriptor := journal.open_stream(log_name)) is not None:
            stream = LineWriter(descriptor, partial(line_for_lost, formatter))
            os.close(descriptor)
        log = _Log(formatter, _number(program.log_level), stream)
        self._current.set(log)
        self._levels.append(log.level)
        self._set_level()
        try:
            yield
        finally:
            self._levels.remove(log.level)
            self._set_level()
            if stream is not None:
                stream.close(FLUSH_TIMEOUT_S)

    def _set_level(self) -> None:
        for name in LOGGERS:
            logging.getLogger(name).setLevel(min(self._levels))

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
