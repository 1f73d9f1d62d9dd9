"""Prints one result or a stream of them as readable text, JSON, JSON Lines, YAML or CSV.

Readable output never relies on colour alone, and control characters from the tree never reach a terminal.
Machine formats are UTF-8 with plain newlines on every platform.
"""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any, Final, TextIO

from kvnode.data.text.printable import ANY_CONTROL, printable
from kvnode.data.text.scalars import is_zero_padded
from kvnode.data.text.value_text import ValueTextError, parse_value, to_data

_LINE: Final = json.JSONEncoder(ensure_ascii=False, check_circular=False)
_CANONICAL: Final = json.JSONEncoder(ensure_ascii=False, check_circular=False, sort_keys=True, separators=(",", ":"))

# -- values --------------------------------------------------------------------------------------------------


def json_line(value: Any) -> str:
    """Format JSON on one line, with conventional spacing."""
    return _LINE.encode(value)


def canonical_json(value: Any) -> str:
    """Format canonical JSON: one line, sorted keys, no spaces."""
    return _CANONICAL.encode(value)


def short_value(value: Any) -> str:
    """Format a value on one line. Text is quoted unless ``kv set`` would read it back unchanged.

    A text such as ``0042`` is quoted all the same, since a reader or a spreadsheet would take it for a number.
    """
    if isinstance(value, str) and value and _reads_as_itself(value):
        return value
    data = to_data(value)
    return repr(data).lower() if isinstance(data, int | float) else printable(json_line(data))


def _reads_as_itself(text: str) -> bool:
    if text[0] in "\"'" or ANY_CONTROL.search(text) or is_zero_padded(text):
        return False
    if text[0].isalpha() and text[-1].isalnum() and len(text) > len("false"):  # no constant, number or JSON
        return True
    try:
        return bool(parse_value(text) == text)
    except ValueTextError:
        return False


def full_value(value: Any, *, terminal: bool) -> str:
    """Format a standalone value: text verbatim, anything else as readable JSON."""
    if isinstance(value, str):
        return printable(value, multiline=True) if terminal else value
    return json.dumps(to_data(value), ensure_ascii=False, indent=2)


# -- output --------------------------------------------------------------------------------------------------


def is_terminal(stream: TextIO) -> bool:
    """Return whether the stream is a terminal, and not a dumb one."""
    return stream.isatty() and os.environ.get("TERM") != "dumb"


class Output:
    """Prints results. `line` prints plain text; `one`, `many`, `items` and `record` apply the format.

    `columns` fixes the columns of CSV; otherwise they are the keys of the results. `template` makes each result's line.
    """

    def __init__(
        self,
        format: str,
        stream: TextIO | None = None,
        *,
        columns: Sequence[str] = (),
        template: Callable[[Any], str] | None = None,
    ) -> None:
        self._columns = list(columns)
        self._header: list[str] = []
        self._line_of = template or json_line
        self.format = format
        self.stream = stream if stream is not None else sys.stdout
        self.terminal = is_terminal(self.stream)
        _prepare(self.stream, machine=format != "human")

    @property
    def human(self) -> bool:
        """True if the format is human-readable."""
        return self.format == "human"

    @property
    def tabular(self) -> bool:
        """True if all results must have the same fields, which leaves no room for markers."""
        return self.format in ("csv", "template")

    def line(self, text: str, *, flush: bool = False) -> None:
        """Print one line. Readable output to a terminal has its control characters escaped."""
        if self.human and self.terminal:
            text = printable(text, multiline=True)
        self.stream.write(f"{text}\n")
        if flush:
            self.stream.flush()

    def one(self, data: Any, human: Callable[[], str]) -> None:
        """Print one result. `data` is JSON-like; `human` builds the display text, which is skipped if empty."""
        if self.format == "human":
            if text := human():
                self.line(text)
        elif self.format == "yaml":
            from kvnode.data.text.yamlout import to_yaml

            self.line(to_yaml(data))
        elif self.format == "csv":
            self._csv(data if isinstance(data, list) else [data])
        else:
            self.line(self._line_of(data))

    def many(self, results: Iterable[Any]) -> None:
        """Print a list of results in a machine format."""
        with self.items() as write:
            for result in results:
                write(result)

    @contextmanager
    def items(self, *, flush: bool = False) -> Iterator[Callable[[Any], None]]:
        """Print a finite list in a machine format. Yields a function that prints one item.

        JSON is one array, whose brackets come with the first item and the end; YAML is one list.
        """
        count = 0
        held: list[Any] = []  # until the columns of CSV are known

        def write(item: Any) -> None:
            nonlocal count
            if self.format == "json":
                self.line(f"{'[' if count == 0 else ','}{json_line(item)}", flush=flush)
            elif self.format == "yaml":
                from kvnode.data.text.yamlout import item_of_list

                self.line(item_of_list(item), flush=flush)
            elif self.format == "csv" and self._columns:
                self._csv([item])
            elif self.format == "csv":
                held.append(item)
            else:
                self.line(self._line_of(item), flush=flush)
            count += 1

        yield write
        if self.format == "json":
            self.line("]" if count else "[]")
        elif self.format == "yaml" and not count:
            self.line("[]")
        elif self.format == "csv":
            self._csv(held)

    def record(self, data: Any, human: Callable[[], str]) -> None:
        """Print and flush one result of an endless stream: a line for both JSON formats, a document for YAML."""
        if self.format == "human":
            self.line(printable(human()), flush=True)
        elif self.format == "yaml":
            from kvnode.data.text.yamlout import to_yaml

            self.line(f"---\n{to_yaml(data)}", flush=True)
        elif self.format == "csv":
            self._csv([data])
            self.stream.flush()
        else:
            self.line(self._line_of(data), flush=True)

    def _csv(self, results: list[Any]) -> None:
        """Print rows, after a header if they are the first or bring new columns."""
        import csv

        rows = [result if isinstance(result, dict) else {"value": result} for result in results]
        header = self._columns or list(dict.fromkeys([*self._header, *(name for row in rows for name in row)]))
        writer = csv.writer(self.stream, lineterminator="\n")
        if header != self._header:
            self._header = header
            writer.writerow(_cell("", name) for name in header)
        writer.writerows([_cell(name, row[name]) if name in row else "" for name in header] for row in rows)


def _cell(column: str, data: Any) -> str:
    """Format a CSV cell so that no spreadsheet treats it as a formula. Values use the syntax of ``kv set``."""
    if not isinstance(data, str):
        return "" if data is None and column != "value" else printable(json_line(data))
    is_formula = data.lstrip().startswith(("=", "+", "-", "@"))
    if column == "value":
        return printable(json_line(data)) if is_formula else short_value(data)
    return printable(f"'{data}" if is_formula else data)


def _prepare(stream: TextIO, *, machine: bool) -> None:
    """Use UTF-8 for machine formats, and otherwise the locale's encoding with escapes for missing characters."""
    reconfigure = getattr(stream, "reconfigure", None)
    if reconfigure is None:
        return
    if machine:
        reconfigure(encoding="utf-8", errors="strict", newline="\n")
    else:
        reconfigure(errors="backslashreplace")
