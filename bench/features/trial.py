"""What the benchmark consists of, and how one figure is measured.

Only one system runs at a time, and its servers are descendants of this process. So the cost of an operation is what
this process and its descendants use from its start until they are all quiet again.
"""

from __future__ import annotations

import itertools
import os
import random
import resource
import time
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from bench.house.usage import family, reaped_cpu_s, usage

SIZES: Final = ("small", "medium", "large")
KVNODE: Final = "kvnode"
CALLER: Final = "caller"
GLANCE_S: Final = 0.05
QUIET_SHARE: Final = 0.1
"""Servers that use less than this share of a core have finished their work."""
MOST_GLANCES: Final = 200


@dataclass
class Trial:
    """One system at one size. The jobs of a group share it."""

    count: int
    seed: int
    folder: Path
    stack: ExitStack
    """Stops the servers."""
    serial_numbers: Iterator[int] = field(default_factory=itertools.count)
    """For names that no earlier row or round has used."""
    cost: Counter[str] = field(default_factory=Counter)
    """The CPU seconds of the last timed block, by process."""

    def random(self) -> random.Random:
        """Return a generator that gives every system the same inputs."""
        return random.Random(self.seed)

    @contextmanager
    def timed(self) -> Iterator[None]:
        """Measure the block, with the work that it leaves to the servers."""
        servers_before = _once_quiet()
        caller_before = _caller_s()
        yield
        caller_s = _caller_s() - caller_before
        self.cost = Counter({**(_once_quiet() - servers_before), CALLER: caller_s})


Job = Callable[[Any], None]
"""Gets a system, prepares it, times one block, and checks the result."""


@dataclass(frozen=True)
class Row:
    """A feature through one interface, and a rival's way to do the same."""

    name: str
    job: Job
    rival_job: Job | None = None


@dataclass(frozen=True)
class Group:
    """Rows that share a running system. `systems` starts kvnode, and the rival if there is one."""

    unit: str
    counts: tuple[int, int, int]
    systems: Mapping[str, Callable[[Trial], Any]]
    rows: Sequence[Row]


def check(actual: object, expected: object) -> None:
    """Raise RuntimeError unless an operation had the expected result."""
    if actual != expected:
        raise RuntimeError(f"expected {expected!r:.200}, got {actual!r:.200}")


def _caller_s() -> float:
    commands = resource.getrusage(resource.RUSAGE_CHILDREN)
    return time.process_time() + commands.ru_utime + commands.ru_stime


def _servers_s() -> Counter[str]:
    """Return the CPU time of all servers so far, by the name of the process."""
    while True:
        try:
            children = [pid for pid in family([os.getpid()]) if _parent_of(pid) == os.getpid()]
            return Counter({**usage(children).cpu_s, "ended processes": reaped_cpu_s(children)})
        except OSError:  # a process has just ended, and now counts for its parent
            continue


def _parent_of(pid: int) -> int:
    return int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1])


def _once_quiet() -> Counter[str]:
    """Return the CPU times once the servers are idle. No event says that, so they are sampled."""
    used = _servers_s()
    for _ in range(MOST_GLANCES):
        time.sleep(GLANCE_S)
        earlier = used
        used = _servers_s()
        if used.total() - earlier.total() < GLANCE_S * QUIET_SHARE:
            break
    return used
