"""The rows for editing a running house. :mod:`bench.edits` has the house, the edits and their measurement."""

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable, Callable
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Final

from anyio.from_thread import start_blocking_portal

import kvnode
from bench.edits import LAMP_WAIT, ROWS, Hotel
from bench.features.systems import Http, System
from bench.features.trial import KVNODE, Group, Job, Row, Trial
from bench.modbus import meter
from bench.warm import KV

VALUES_PER_ROOM: Final = 20
VALUES: Final = (20, 200, 2_000)


class Running(System):
    """The hotel, with its simulated buses in a thread."""

    def __init__(self, trial: Trial) -> None:
        checkout = Path(kvnode.__file__).parent.parent
        self.portal: Final = trial.stack.enter_context(start_blocking_portal())
        self.hotel: Final = self.portal.call(Hotel, trial.folder, checkout, trial.count // VALUES_PER_ROOM, trial.seed)
        for serve in (
            partial(self.hotel.line.serve, "127.0.0.1", self.hotel.ports["knx"]),
            partial(meter, self.hotel.ports["modbus"]),
        ):
            trial.stack.callback(self.portal.start_task_soon(serve).cancel)
        trial.stack.enter_context(self.portal.wrap_async_context_manager(self.hotel.running()))
        super().__init__(trial, KV, {**self.hotel.environment, "KV_HELPER": "0"})

    def http(self) -> closing[Http]:
        """Connect to the HTTP API as an operator."""
        return closing(Http(self.hotel.ports["web"], "/api/v1/", {"Authorization": self.hotel.login}))


def _editing(edit: Callable[[Hotel], Awaitable[None]]) -> Job:
    def job(running: Running) -> None:
        running.trial.cost = Counter(running.portal.call(running.hotel.cost, partial(edit, running.hotel)))

    return job


def _wait_for_lamp(running: Running) -> None:
    running.trial.cost = Counter({"wall time": running.portal.call(running.hotel.longest_wait_s)})


EDITS: Final = Group(
    "values",
    VALUES,
    {KVNODE: Running},
    (*(Row(name, _editing(edit)) for name, edit in ROWS.items()), Row(LAMP_WAIT, _wait_for_lamp)),
)
