"""How a program starts, alone or beside others, and the reports of servers such as the broker and the web server."""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Coroutine
from dataclasses import dataclass
from typing import Any, Final

import anyio

from kvagents.framework.errors import CannotServe, Unreachable
from kvagents.framework.running.process import run_loop, until_signal
from kvagents.framework.supervision.supervise import first_error
from kvagents.framework.tree.reporter import Reporter
from kvnode.client import Client, KvError
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.data.system.logs import set_up_logging
from kvnode.data.system.versions import installed_version
from kvnode.service.manager import ServiceManager
from kvnode.service.stages import Stage
from kvnode.service.stop_order import Turn
from kvnode.service.watchdog import show_progress

log: Final = logging.getLogger(__name__)

RETRY_S: Final = 1.0


@dataclass(frozen=True)
class Launch:
    """An agent or a server whose options have been checked. `main` runs until it is cancelled."""

    name: str
    log_level: str
    main: Callable[[], Coroutine[Any, Any, None]]

    def run(self) -> int:
        """Run it in this process until SIGINT or SIGTERM. Raises Unreachable if it cannot start."""
        return run_server(self.name, self.log_level, self._until_signal)

    async def _until_signal(self) -> None:
        kind, _, name = self.name.partition("/")
        manager = ServiceManager()
        async with anyio.create_task_group() as watching:
            watching.start_soon(show_progress, manager)
            async with until_signal(Turn(Stage.of(kind, name))) as tasks:
                manager.tell("READY=1", f"STATUS=kvnode {installed_version()}")
                tasks.start_soon(self.main)
            watching.cancel_scope.cancel()


def run_server(name: str, log_level: str, main: Callable[[], Awaitable[None]]) -> int:
    """Run `main` on a new event loop and return the exit status. Raises Unreachable if the server cannot start."""
    set_up_logging(log_level, name=name, kind="agent")
    try:
        run_loop(main)
    except* CannotServe as errors:
        ServiceManager().tell(f"STATUS={first_error(errors)}")
        raise Unreachable(str(first_error(errors))) from None
    return 0


async def first_node(kv: Client) -> str:
    """Wait for a connection and return the node's name."""
    async for node in kv.link_changes():
        if node:
            return node
    return ""


async def load_reporter(kv: Client, kind: str, name: str) -> Reporter:
    """Return a reporter that knows the reports of earlier runs. Retries until a node answers."""
    reporter = Reporter(kv, kind, name, Path(("agent", kind, name)), wall=SYSTEM.now)
    while True:
        try:
            await reporter.load()
        except KvError as error:
            log.debug("cannot read earlier reports: %s", error)
            await anyio.sleep(RETRY_S)
        else:
            return reporter
