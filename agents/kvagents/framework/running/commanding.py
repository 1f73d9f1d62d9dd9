"""Keeps track of the inputs of a running agent that write to command paths."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from anyio.abc import TaskGroup

from kvagents.framework.planning.attributes import Input
from kvagents.framework.planning.presses import is_named_for_commands
from kvagents.framework.services import Services
from kvnode.core.path import Path
from kvnode.model.sources import Source


class CommandingInputs:
    """Compares the inputs that may give commands with the command paths of the plan and of all other agents."""

    def __init__(self, tasks: TaskGroup, services: Services) -> None:
        self._tasks: Final = tasks
        self._services: Final = services
        self._dests: set[Path] = set()
        self._own: set[Path | None] = set()
        """The command paths of the plan, which the tree may not have yet."""
        self._known: Final[set[Path]] = set()
        """The dests that were found to be command paths. They stay while their inputs are disabled, since the right to
        read a declaration may return only after the input has started.
        """
        self._is_following = False

    def plan(self, inputs: Iterable[Input], points: Mapping[Path, Mapping[Path, Source]]) -> None:
        """Take the `inputs` of a new plan, and the `points` of its bindings. Call it before the bindings start."""
        self._dests = {input.dest for input in inputs}
        own = {source.set for sources in points.values() for source in sources.values()}
        self._forget(self._known.intersection(self._own - own))
        self._own = own
        self._compare()
        if self._dests and not self._is_following:
            self._is_following = True
            self._tasks.start_soon(self._services.reporter.command_paths.follow, self._services.kv, self._on_change)

    def _on_change(self, command_path: Path) -> None:
        if command_path in self._dests:
            self._forget([command_path])
            self._compare()

    def _forget(self, paths: Iterable[Path]) -> None:
        """Have these paths judged anew. One that is named for commands stays known while its device is away."""
        self._known.difference_update(path for path in paths if not is_named_for_commands(path))

    def _compare(self) -> None:
        """Update the declarations."""
        reporter = self._services.reporter
        self._known.update(dest for dest in self._dests if dest in self._own or dest in reporter.command_paths)
        for released in reporter.command(self._known & self._dests) & self._dests:
            feed = self._services.feeds.get(released)
            if feed is not None:
                reporter.points.reinstate(released)
                feed.reinstate()
