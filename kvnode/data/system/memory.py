"""How much memory is left, on the machine and in the container or systemd unit around this process.

The last two are control groups, of version 1 or 2. A group's limit also binds those below it, and counts all of their
processes. The file cache is left out, because the kernel gives it up first.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

_UNLIMITED: Final = 1 << 60
"""Version 1 writes a number above this for no limit."""


class _Files(NamedTuple):
    """The names that a version of control groups uses."""

    mount: str
    limit: str
    used: tuple[str, ...]
    """The lines of ``memory.stat`` for memory that the kernel cannot drop."""


_VERSION_1: Final = _Files("sys/fs/cgroup/memory", "memory.limit_in_bytes", ("total_rss", "total_shmem"))
_VERSION_2: Final = _Files("sys/fs/cgroup", "memory.max", ("anon", "shmem"))


class GroupMemory(NamedTuple):
    """The memory of a control group that has a limit."""

    used_bytes: int
    limit_bytes: int

    @property
    def share(self) -> float:
        """The part of the limit that is used."""
        return self.used_bytes / self.limit_bytes


def fullest_group(root: Path = Path("/")) -> GroupMemory | None:
    """Find the control group around this process that is nearest to its limit, if any has one."""
    return max(_limited_groups(root), key=lambda group: group.share, default=None)


def spare_bytes(root: Path = Path("/")) -> int:
    """Return how much more memory this process can get, from the machine and within its limits. Raises OSError."""
    _, _, rest = (root / "proc/meminfo").read_text().partition("MemAvailable:")
    available_bytes = int(rest.split()[0]) * 1024 if rest else 0
    return min([available_bytes, *(group.limit_bytes - group.used_bytes for group in _limited_groups(root))])


def _limited_groups(root: Path) -> list[GroupMemory]:
    groups = []
    for folder, files in _folders(root):
        with suppress(OSError, ValueError):  # no limit reads as "max"
            limit = int((folder / files.limit).read_text())
            if 0 < limit < _UNLIMITED:
                counts = dict(line.split() for line in (folder / "memory.stat").read_text().splitlines())
                groups.append(GroupMemory(sum(int(counts.get(name, 0)) for name in files.used), limit))
    return groups


def _folders(root: Path) -> Iterator[tuple[Path, _Files]]:
    """Yield the folders of this process's group and its ancestors. A container may have only the topmost."""
    try:
        lines = (root / "proc/self/cgroup").read_text(errors="surrogateescape").splitlines()
    except OSError:
        return
    for line in lines:
        _, controllers, name = line.split(":", 2)
        if controllers and "memory" not in controllers.split(","):
            continue
        files = _VERSION_1 if controllers else _VERSION_2
        group = Path(name.lstrip("/"))
        for folder in (group, *group.parents):
            yield root / files.mount / folder, files
