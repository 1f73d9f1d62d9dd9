"""The points that an agent's bindings command: where their commands go, and what becomes of them."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final

from kvagents.framework.errors import Failed
from kvagents.framework.tree.point_index import PointIndex
from kvnode.client import Client, Result, Written
from kvnode.client.outcomes import outcomes
from kvnode.client.points import command_path, load_commanded
from kvnode.core.path import Path
from kvnode.model.points import Points
from kvnode.model.sources import Source


class Targets:
    """Keeps each commanded point in the `index` of `agent`, for as long as that runs."""

    def __init__(self, kv: Client, index: PointIndex, agent: str) -> None:
        self._kv: Final = kv
        self._index: Final = index
        self._agent: Final = agent
        self._watched: Final[set[Path]] = set()
        self._answers: Final = Points()
        """The outcomes come through streams of their own, which must not overtake that of the index."""

    def source(self, path: Path) -> Source | None:
        """Return the declaration of a value, as far as it has arrived, and follow it from now on."""
        if path not in self._watched:
            self._watched.add(path)
            self._index.watch(path, lambda _: None)
        return self._index.points.sources.get(path)

    async def load(self, paths: Collection[Path]) -> None:
        """Wait for the declarations of these values."""
        for path in paths:
            self.source(path)
        await self._index.loaded(paths)

    async def command_path(self, path: Path, plain: set[Path]) -> Path:
        """Return the path that takes commands for a loaded value. Raises Failed or KvError.

        `plain` collects the paths that were found not to belong to a device, so that the node is asked only once.
        """
        source = self.source(path)
        if source is None and path not in plain:
            await self._check_plain(path)
            plain.add(path)
        is_own = source is not None and source.agent == self._agent and source.set is None
        return path if is_own else command_path(path, source)

    async def _check_plain(self, path: Path) -> None:
        points, meant = await load_commanded(self._kv, path)
        if meant != path:
            raise Failed("read_only", f"{path} is a device: name its part, {meant}")
        group = points.group(path)
        if group is not None and group.helper is None:
            raise Failed("read_only", f"{path} is a group: name a member, or a helper that a rule passes on to it")

    async def outcomes(self, sent: Mapping[Path, Written], wait_s: float) -> dict[Path, Result]:
        """Wait up to `wait_s` for the results of commands, given by the path of their point."""
        for path in sent:
            self._answers.copy_point(path, self._index.points)
        dots = {path: written.dot for path, written in sent.items()}
        return await outcomes(self._kv, self._answers, dots, wait_s, outlasts_openings=False)
