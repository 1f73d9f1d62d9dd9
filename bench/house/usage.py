"""What processes have used, as the Linux kernel counts it."""

from __future__ import annotations

import os
import time
from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class Usage:
    """CPU seconds by the name of the process, and bytes sent to the disk by all."""

    cpu_s: dict[str, float]
    disk_bytes: int

    def since(self, earlier: Usage) -> Usage:
        """Return what was used after `earlier`."""
        cpu_s = {name: seconds - earlier.cpu_s.get(name, 0) for name, seconds in self.cpu_s.items()}
        return Usage(cpu_s, self.disk_bytes - earlier.disk_bytes)


def family(pids: Iterable[int]) -> Iterator[int]:
    """Yield the processes and their descendants."""
    for pid in pids:
        yield pid
        for children in Path(f"/proc/{pid}/task").glob("*/children"):
            yield from family(map(int, children.read_text().split()))


def usage(pids: Iterable[int]) -> Usage:
    """Return what the processes and their descendants have used so far."""
    cpu_s: dict[str, float] = defaultdict(float)
    disk_bytes = 0
    for pid in family(pids):
        cpu_s[_name(pid)] += time.clock_gettime((~pid << 3) | 2)  # the id that clock_getcpuclockid(3) returns
        disk_bytes += _field(pid, "io", "write_bytes")
    return Usage(dict(cpu_s), disk_bytes)


def reaped_cpu_s(pids: Iterable[int]) -> float:
    """Return the CPU time of the processes' descendants that have ended and been waited for."""
    ticks = 0
    for pid in family(pids):
        fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
        ticks += int(fields[13]) + int(fields[14])  # cutime and cstime
    return ticks / os.sysconf("SC_CLK_TCK")


def reaped_disk_bytes() -> int:
    """Return the bytes sent to the disk by this process, and by all descendants that have been waited for."""
    return _field(os.getpid(), "io", "write_bytes")


def memory_mb(pids: Iterable[int]) -> float:
    """Return the proportional set size (PSS) of the processes and their descendants."""
    return sum(memory_by_process(pids).values())


def memory_by_process(pids: Iterable[int]) -> dict[str, float]:
    """Return the parts of :func:`memory_mb`, by the name of the process."""
    megabytes: dict[str, float] = defaultdict(float)
    for pid in family(pids):
        with suppress(ProcessLookupError):  # a short-lived one has just ended
            megabytes[_name(pid)] += _field(pid, "smaps_rollup", "Pss") * 1024 / 1e6
    return dict(megabytes)


def _name(pid: int) -> str:
    return Path(f"/proc/{pid}/comm").read_text().strip()


def _field(pid: int, file: str, name: str) -> int:
    lines = Path(f"/proc/{pid}/{file}").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith(f"{name}:"))
