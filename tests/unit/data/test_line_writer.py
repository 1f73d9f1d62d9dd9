"""Lines for a file that may block: the writer never waits, and what is lost is counted."""

from __future__ import annotations

import logging
import os
from pathlib import Path

from kvnode.data.system.line_writer import MAX_WAITING_LINES, LineWriter
from kvnode.data.system.logs import dropped_lines, set_up_logging

LONG = "x" * 100_000
"""More than a pipe holds."""
WAIT_S = 60.0


def everything(reader: int) -> list[str]:
    """What comes until all writers are gone."""
    with open(reader, encoding="utf-8") as file:
        return file.read().splitlines()


def test_lines_come_in_order(tmp_path: Path) -> None:
    with (tmp_path / "log").open("w") as file:
        writer = LineWriter(file.fileno(), str)
    for number in range(2 * MAX_WAITING_LINES):
        writer.write(f"line {number} \udc80")
        if number % 100 == 0:
            assert writer.flush(WAIT_S)
    writer.close(WAIT_S)
    writer.close(WAIT_S)
    writer.write("after the end")
    lines = (tmp_path / "log").read_text().splitlines()
    assert lines == [f"line {number} \\udc80" for number in range(2 * MAX_WAITING_LINES)]
    assert writer.dropped == 0


def test_what_nobody_reads_is_dropped_and_counted() -> None:
    reader, end = os.pipe()
    writer = LineWriter(end, lambda count: f"{count} lost")
    writer.write(LONG)
    first = os.read(reader, 1)  # the thread has taken that line, and is stuck in it
    for number in range(MAX_WAITING_LINES + 50):
        writer.write(f"line {number}")
    assert not writer.flush(0)
    assert writer.dropped == 50
    while len(first) < len(LONG) + 1:
        first += os.read(reader, len(LONG) + 1 - len(first))
    assert writer.flush(WAIT_S)
    writer.write("later")
    writer.close(WAIT_S)
    os.close(end)
    kept = [f"line {number}" for number in range(MAX_WAITING_LINES)]
    assert everything(reader) == [*kept, "50 lost", "later"]


def test_the_end_does_not_wait_for_who_does_not_read() -> None:
    reader, end = os.pipe()
    writer = LineWriter(end, str)
    writer.write(LONG)
    writer.close(0.01)
    os.close(reader)
    os.close(end)


def test_a_file_that_others_have_set_to_not_blocking() -> None:
    reader, end = os.pipe()
    os.set_blocking(end, False)
    writer = LineWriter(end, str)
    writer.write(LONG)
    got = 0
    while got < len(LONG) + 1:
        got += len(os.read(reader, 1 << 20))
    writer.close(WAIT_S)
    os.close(reader)
    os.close(end)


def test_logging_never_waits_for_a_reader() -> None:
    reader, end = os.pipe()
    with open(end, "w", encoding="utf-8") as stream:
        handler = set_up_logging("info", "text", name="attic", stream=stream)
    log = logging.getLogger("kvnode.test")
    for _ in range(3 * MAX_WAITING_LINES):
        log.info("y" * 1_000)
    assert dropped_lines() > MAX_WAITING_LINES
    os.close(reader)  # so that the thread can end
    handler.close()
