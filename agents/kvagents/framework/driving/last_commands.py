"""Logs the last commands that a stopping agent could not deliver. By then, it may have no node to record an error."""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any, Final

from kvagents.framework.errors import shown
from kvnode.client import Client
from kvnode.core.path import Path

log: Final = logging.getLogger(__name__)

FindObstacle = Callable[[Client], Awaitable[str | None]]
"""Returns the reason why a message that the node has taken cannot reach its device, or None."""

NO_NODE: Final = "no node has taken it"


def warn_undelivered(output: Path, value: Any, why: str) -> None:
    """Log that an output may not have got its last value."""
    log.warning("%s may not have been set to %s: %s", output, shown(value), why)


@dataclass(slots=True)
class _LastCommand:
    output: Path
    value: Any
    find_obstacle: FindObstacle | None = None
    """Set if the command goes out through the node, with the agent's last write."""


class LastCommands:
    """The fail-safe values that an agent has to deliver when it stops, by the entry that configures each output."""

    def __init__(self) -> None:
        self._due: Final[dict[Path, _LastCommand]] = {}

    def expect(self, entry: Path, output: Path, value: Any) -> None:
        """Note that an output needs this value, even if its binding is down by then."""
        self._due[entry] = _LastCommand(output, value)

    def forget(self, entry: Path) -> None:
        """Note that an output needs no last value."""
        self._due.pop(entry, None)

    def leave_to_node(self, entry: Path, find_obstacle: FindObstacle) -> None:
        """Note that the value of an output has only been queued for the agent's last write."""
        if entry in self._due:
            self._due[entry].find_obstacle = find_obstacle

    def note_written(self, entry: Path) -> None:
        """Note that the bus has accepted the value of an output."""
        if entry in self._due and self._due[entry].find_obstacle is None:
            del self._due[entry]

    def fail(self, entry: Path, why: str) -> None:
        """Warn that the value of an output was not delivered."""
        if (command := self._due.pop(entry, None)) is not None:
            warn_undelivered(command.output, command.value, why)

    async def check_queued(self, kv: Client) -> None:
        """After the agent's last write, warn of the values that get no further than the node. Raises KvError."""
        obstacles: dict[FindObstacle, str | None] = {}
        for entry, command in list(self._due.items()):
            find = command.find_obstacle
            if find is None:
                continue
            if find not in obstacles:
                obstacles[find] = await find(kv)
            if (why := obstacles[find]) is None:
                self.forget(entry)
            else:
                self.fail(entry, why)

    def fail_rest(self) -> None:
        """Warn of all values that are left when the agent has stopped."""
        for entry, command in list(self._due.items()):
            self.fail(entry, "its device is not connected" if command.find_obstacle is None else NO_NODE)
