"""The parts of a running agent that all its bindings share."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, MutableMapping
from dataclasses import dataclass, field
from datetime import datetime
from weakref import WeakValueDictionary

import anyio
import anyio.lowlevel

from kvagents.framework.claims.membership import Membership
from kvagents.framework.driving.outputs import Outputs
from kvagents.framework.machine import Machine
from kvagents.framework.supervision.retry import RetryPolicy
from kvagents.framework.tree.follower import Follower
from kvagents.framework.tree.grants import Grants
from kvagents.framework.tree.merging import OpenFeed
from kvagents.framework.tree.point_index import PointIndex
from kvagents.framework.tree.questions import Questions
from kvagents.framework.tree.reporter import Reporter
from kvagents.framework.tree.targets import Targets
from kvagents.framework.tree.volatile import Volatile
from kvagents.framework.tree.writer import Writer
from kvnode.client import Client
from kvnode.core.path import Path


class Life:
    """Detects the agent's shutdown. Its task is cancelled with the whole agent, but not when one binding fails."""

    def __init__(self) -> None:
        self.is_over = False

    async def run(self) -> None:
        """Wait for the agent to shut down."""
        try:
            await anyio.sleep_forever()
        finally:
            self.is_over = True


@dataclass(frozen=True, slots=True)
class Services:
    """The services shared by all bindings of an agent."""

    kv: Client
    reporter: Reporter
    writer: Writer
    follower: Follower
    outputs: Outputs
    questions: Questions
    machine: Machine
    author: str
    """The author of its commands."""
    session: str
    wall: Callable[[], datetime]
    random: Callable[[], float]
    policy: RetryPolicy
    life: Life
    grants: Grants
    index: PointIndex
    targets: Targets
    volatile: Volatile
    taken_over: datetime | None = None
    membership: Membership | None = None
    feeds: MutableMapping[Path, OpenFeed] = field(default_factory=WeakValueDictionary)
    """The feeds of the running bindings, by their points."""
    missed_since: datetime | None = None
    here: Callable[[], Awaitable[str]] | None = None
    """Returns the name of the first node that the agent was given."""
