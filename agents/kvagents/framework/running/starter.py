"""Works through the queue of an agent's starting bindings, with a triage if that takes long."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from typing import Any, Final, Generic

import anyio
import anyio.lowlevel
from anyio.abc import TaskGroup

from kvagents.framework.kind import AgentKind, Spec
from kvagents.framework.planning.attributes import Output
from kvagents.framework.planning.output_rules import DEFAULT_COMMAND_AGE_S
from kvagents.framework.running.families import Footprint
from kvagents.framework.running.triage import Triage
from kvagents.framework.services import Services
from kvagents.framework.supervision.slices import SLICE, Slices
from kvagents.framework.supervision.start_time import QUICK_S
from kvnode.core.path import Path
from kvnode.model.roles import Role
from kvnode.model.sources import Source

SLOW_SLICE: Final = 1
"""A command takes a dozen passes of the loop to reach its device, so on a slow host each must be short."""


class Starter(Generic[Spec]):
    """Gives each binding its turn to start."""

    def __init__(self, tasks: TaskGroup, kind: AgentKind[Spec], services: Services) -> None:
        self._kind: Final = kind
        self._services: Final = services
        self._slices: Final = Slices(partial(tasks.start_soon, self._run))
        self._may_catch_up = kind.role is Role.CONTROLLER
        """True for a controller until its first plan has started. Later bindings must get no earlier events."""
        self._specs: Mapping[Path, Spec] = {}
        self._points: Mapping[Path, Mapping[Path, Source]] = {}

    def plan(self, specs: Mapping[Path, Spec], points: Mapping[Path, Mapping[Path, Source]]) -> None:
        """Set the configured bindings, and the points of each."""
        self._may_catch_up &= bool(specs)
        self._specs = specs
        self._points = points

    async def admit(self, path: Path, spec: Spec, shared: Any = None) -> None:
        """Wait until a binding may start. `shared` is its open connection."""
        if not self._slices.admit(path):
            turn = anyio.Event()
            self.queue(path, spec, shared, turn.set)
            await turn.wait()

    def queue(self, path: Path, spec: Spec, shared: Any, start: Callable[[], None]) -> None:
        """Call `start` at a binding's turn."""
        self._slices.add(path, start)
        self._kind.while_waiting(path, spec, shared, partial(self._slices.start_now, path))

    async def _run(self) -> None:
        follower = self._services.follower
        has_queue = bool(self._slices.waiting)
        with follower.start_time.stage():
            with self._gathering():
                await self._start_all()
                if self._may_catch_up and follower.start_time.has_been_slow:
                    follower.catch_up_on_start()
                self._may_catch_up = False
            if has_queue:
                with anyio.move_on_after(DEFAULT_COMMAND_AGE_S):  # a press that has waited longer is too old anyway
                    await follower.loaded()

    @contextmanager
    def _gathering(self) -> Iterator[None]:
        services = self._services
        with (
            services.follower.gathering(),
            services.reporter.gathering(),
            services.writer.gathering(),
            services.outputs.gathering(),
        ):
            yield
            self._slices.close()

    async def _start_all(self) -> None:
        slow_at = anyio.current_time() + QUICK_S
        while self._slices.waiting:
            if anyio.current_time() >= slow_at and self._has_devices():
                await self._start_by_need()
            else:
                self._slices.start_next(SLICE)
                await anyio.lowlevel.checkpoint()

    def _has_devices(self) -> bool:
        """Return True if bindings may act one by one.

        Rules overrule one another, so they have to begin together. So must bindings whose plan names no points.
        """
        return self._kind.role is not Role.CONTROLLER and any(self._points.values())

    async def _start_by_need(self) -> None:
        triage = Triage(self._slices, self._services, {path: self._footprint(path) for path in self._specs})
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(triage.follow)
            while self._slices.waiting:
                self._slices.start_next(SLOW_SLICE)
                await anyio.lowlevel.checkpoint()
                triage.release_due()
            tasks.cancel_scope.cancel()

    def _footprint(self, path: Path) -> Footprint:
        outputs = [flow for flow in self._kind.flows(self._specs[path]) if isinstance(flow, Output)]
        return Footprint(self._points.get(path, {}), outputs)
