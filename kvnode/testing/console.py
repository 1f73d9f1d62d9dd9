"""The shared parts of the test commands: their arguments, their progress output, and how they run."""

from __future__ import annotations

import importlib.util
import multiprocessing
import os
import sys
import time
from argparse import ArgumentParser, RawDescriptionHelpFormatter
from collections.abc import Awaitable, Callable, Generator
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from typing import TypeVar

import anyio

from kvnode.cli.errors import unwrap

T = TypeVar("T")
Say = Callable[[str], None]


def say(text: str) -> None:
    """Print a line and flush it, so that it appears immediately even in a pipe."""
    sys.stdout.write(f"{text}\n")
    sys.stdout.flush()


def timed_say() -> Say:
    """Return a variant of :func:`say` that prefixes each line with the seconds since this call."""
    began = time.monotonic()
    return lambda text: say(f"{time.monotonic() - began:7.1f} s  {text}")


def command_parser(module: str, about: str | None) -> ArgumentParser:
    """Return a parser for the command that ``python -m`` runs from a module."""
    return ArgumentParser(f"python -m {module}", description=about, formatter_class=RawDescriptionHelpFormatter)


def add_seed_options(parser: ArgumentParser, seeds: str) -> None:
    """Add the options for :func:`each_seed`, with these `seeds` as the default."""
    parser.add_argument("--seeds", default=seeds, metavar="A..B", help="run these seeds (default: %(default)s)")
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 1, help="processes to use (default: all cores)")


def span(text: str) -> tuple[int, int]:
    """Parse an inclusive range, or exit with a message."""
    first, _, last = text.partition("..")
    try:
        return int(first), int(last or first)
    except ValueError:
        raise SystemExit(f"{text!r} is not a range of numbers; write it as 3..5, or 4") from None


def seed_range(text: str) -> range:
    """Return the seeds of a :func:`span`."""
    first, last = span(text)
    return range(first, last + 1)


def each_seed(
    run: Callable[[int], T], seeds: range, jobs: int, *, chunk: int = 1, set_up: Callable[[], None] | None = None
) -> Generator[T]:
    """Yield the result of each seed in order, from `jobs` processes. A `set_up` never runs in this process."""
    if jobs <= 1 and set_up is None:
        yield from map(run, seeds)
        return
    # Only a fork knows the functions of a package's __main__.
    with ProcessPoolExecutor(jobs, multiprocessing.get_context("fork"), initializer=set_up) as pool:
        yield from pool.map(run, seeds, chunksize=chunk)


def run_in(folder: Path, test: Callable[[Path, Say], Awaitable[T]], *problems: type[Exception]) -> T | None:
    """Run a test with real nodes. If one of the `problems` ends it, print that and return None."""
    options = {"use_uvloop": importlib.util.find_spec("uvloop") is not None}
    try:
        return anyio.run(test, folder, timed_say(), backend_options=options)
    except* problems as group:  # from some depth of task groups
        say(f"{unwrap(group)}\nsee {folder}")
    return None
