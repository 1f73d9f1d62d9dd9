"""One job on the host that runs it: waits for a trigger, runs the program, and records the outcome."""

from __future__ import annotations

import json
import os
from collections import deque
from collections.abc import AsyncIterator, Mapping
from contextlib import AsyncExitStack, suppress
from dataclasses import replace
from datetime import datetime
from functools import partial
from typing import Any, Final

import anyio

from kvagents.framework import Failed, Inputs, Link, Machine, WatchItem
from kvagents.framework.toolbox.binding_state import BindingState, binding_state
from kvagents.framework.toolbox.followed_clock import FollowedClock
from kvagents.job.config import EACH, Spec
from kvagents.job.process import find_program, run_program
from kvagents.job.record import INTERRUPTED, MEMORY, RECORDS, STEADY_S, Record, RunEnd
from kvnode.client import Change, EventItem, Uptodate
from kvnode.core.path import Path
from kvnode.data.clock import AWAITS_SERVER, CLOCK, SYSTEM
from kvnode.data.errors import Severity
from kvnode.data.text.printable import printable
from kvnode.data.text.scalars import unpadded
from kvnode.data.text.value_text import ValueTextError, parse_value, to_data

CHECK_S: Final = 30.0
"""How often the clock is checked, in case it has been set, and the record, in case another host has overwritten it."""
KEEP_ALIVE_S: Final = 2.0
MAX_PENDING: Final = 10
"""Triggers that wait while the program runs; older ones are dropped."""


async def serve(spec: Spec, link: Link, host: str) -> None:
    """Run the job whenever it is due, until cancelled."""
    async with binding_state(link, _on_host(RECORDS / link.path[2:], spec, host), MEMORY) as state:
        await _Runner(spec, link, host, state).run()


def _on_host(path: Path, spec: Spec, host: str) -> Path:
    return path / (host,) if spec.where == EACH else path


def _last_line(text: str) -> str:
    return text.strip().rpartition("\n")[2]


class _Runner:
    def __init__(self, spec: Spec, link: Link, host: str, state: BindingState) -> None:
        self._spec: Final = spec
        self._link: Final = link
        self._state: Final = state
        self._name: Final = str(Path(link.path[2:]))
        self._record: Final = Record.from_value(state.value)
        self._record.host = host
        self._pending: Final[deque[tuple[str, bytes]]] = deque(maxlen=MAX_PENDING)
        self._stdin = b""
        self._watched: Change | None = None
        self._is_listening = spec.when is None
        self._is_overwritten = False
        self._clock: Final = FollowedClock(link)
        self._record.recall(self._clock.times, link.wall())
        state.on_facts = self._take_facts
        self._trusted_check = self._record.checked
        """The value of `checked` before the clock jumped."""
        self._wake = anyio.Event()
        self._ended = anyio.Event()

    async def run(self) -> None:
        link = self._link
        record = self._record
        if record.running:  # the agent, or its host, died during the run
            record.end(self._spec, RunEnd(INTERRUPTED), link.wall())
        record.adopt_schedule(self._spec, link.wall())
        self._report()
        async with AsyncExitStack() as stack:
            stack.callback(lambda: self._ended.set())  # the event is replaced after each run
            stack.enter_context(link.answering(f"run {self._name}", self._run_by_hand))
            stack.callback(link.subscribe(self._state.path, self._hear_record))
            if self._spec.when is not None:
                inputs = await stack.enter_async_context(link.inputs({"when": self._spec.when}))
                hear = partial(self._hear_trigger, inputs)
                stack.callback(link.subscribe(self._spec.when, hear))
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(self._check_periodically)
                while True:
                    await self._run_once(await self._wait())

    def _hear_trigger(self, inputs: Inputs, item: WatchItem) -> None:
        point = inputs.point("when")
        if isinstance(item, Uptodate):
            self._is_listening = True
        elif isinstance(item, EventItem) and not point.repeats_a_write(item.author):
            self._trigger(item.value)
        elif isinstance(item, Change) and not item.deleted:
            before, self._watched = self._watched, item
            is_press = point.is_event and not point.is_release(item.value)
            is_news = before is None or item.value != before.value or (is_press and item.dot != before.dot)
            if self._is_listening and is_news:
                self._trigger(item.value)
        self._wake.set()

    def _trigger(self, value: Any) -> None:
        self._pending.append(("when", f"{json.dumps(to_data(value), ensure_ascii=False)}\n".encode()))

    def _take_facts(self, merged: Any) -> None:
        runs = self._record.runs
        self._record.take_facts(Record.from_value(merged))
        if self._record.runs > runs:  # a run that seemed missed has happened
            self._report()
        self._wake.set()

    def _hear_record(self, item: WatchItem) -> None:
        if isinstance(item, Change):
            self._is_overwritten = Record.from_value(item.value).host != self._record.host

    async def _check_periodically(self) -> None:
        link = self._link
        record = self._record
        while True:
            await anyio.sleep(CHECK_S)
            if self._is_overwritten:
                link.tell(self._state.path, record.value())
            is_steady = record.started is not None and (self._now() - record.started).total_seconds() >= STEADY_S
            if self._spec.is_service and record.running and is_steady:
                link.works(link.path)

    async def _wait(self) -> str:
        """Wait for the next run, and return its cause."""
        record = self._record
        while not self._pending:
            self._wake = anyio.Event()
            now = self._now()
            record.next, cause = self._due(now)
            wait_s = CHECK_S if record.next is None else (record.next - now).total_seconds()
            if wait_s <= 0:
                self._stdin = self._stdin if cause == "retry" else b""
                return cause
            if self._is_listening:
                self._state.save(record.value())
            with anyio.move_on_after(min(wait_s, CHECK_S)):
                await self._wake.wait()
        cause, self._stdin = self._pending.popleft()
        return cause

    def _now(self) -> datetime:
        """Return the wall time, after moving the record along with any step of the clock."""
        record = self._record
        step = self._clock.take_step()
        if step is not None:
            record.shift(step)
        now = self._link.wall()
        trusted = self._trusted_check
        if step and trusted and record.checked and not trusted <= record.checked <= now:
            record.checked = trusted
        self._keep_check()
        return now

    def _keep_check(self) -> None:
        if SYSTEM.doubt() is None:
            self._trusted_check = self._record.checked

    def _due(self, now: datetime) -> tuple[datetime | None, str]:
        """Return the time and the cause of the next run. A clock that is in doubt skips nothing for good."""
        link = self._link
        record = self._record
        spec = self._spec
        waiting = ""
        checked = record.checked
        if (spec.at and not SYSTEM.is_set()) or (spec.at and SYSTEM.awaits_server()):
            due = record.due(replace(spec, at=()), now)
            waiting = "the times of at wait"
        elif SYSTEM.doubt_s() and checked is not None:
            if record.skip_missed(spec, now):
                waiting = "the run that it skipped does not count as missed yet"
            due = record.due(spec, now)
            record.checked = checked
        else:
            if missed := record.skip_missed(spec, now):
                link.failed(link.path, "missed", f"the run at {spec.place.local(missed):%Y-%m-%d %H:%M} was missed")
            due = record.due(spec, now)
        if waiting:
            link.failed(
                link.path / (CLOCK,), CLOCK, f"{SYSTEM.doubt() or AWAITS_SERVER}, so {waiting}", Severity.WARNING
            )
        else:
            link.works(link.path / (CLOCK,))
        return due

    async def _run_once(self, cause: str) -> None:
        link = self._link
        record = self._record
        spec = self._spec
        record.start(cause, self._now())
        self._keep_check()
        outcome = RunEnd(INTERRUPTED)
        try:
            await self._state.commit(record.value())  # first, so that a program which reboots the host runs only once
            outcome = await run_program(
                [str(find_program(link.machine.options.get("programs"), spec.program)), *spec.args],
                cwd=link.machine.data / "work",
                stdin=self._stdin,
                variables={"KV_JOB": self._name, "KV_CAUSE": cause, **_own_node(link.machine)},
                secrets={str(key): str(value) for key, value in link.machine.secret(spec.program).items()},
                timeout_s=spec.timeout_s,
            )
        except Failed as error:
            outcome = RunEnd(f"could not start: {error.message}")
        finally:
            record.end(spec, outcome, self._now())
            self._state.save(record.value())
        self._report()
        if spec.result is not None and outcome.problem is None and (result := _last_line(outcome.stdout)):
            with suppress(ValueTextError):
                result = unpadded(parse_value(result))  # date +%H prints 08
            link.tell(_on_host(spec.result, spec, record.host), result)
        self._ended.set()
        self._ended = anyio.Event()

    def _report(self) -> None:
        link = self._link
        last = self._record.last
        spec = self._spec
        if last is not None and last.problem is None and spec.is_service:
            link.failed(link.path, "failed", f"{spec.program} exited, although it is a service", Severity.WARNING)
        elif last is None or last.problem is None or (spec.is_service and last.problem == INTERRUPTED):
            link.works(link.path)
        else:
            detail = printable(_last_line(last.stderr), replacement="")
            link.failed(link.path, "failed", f"{spec.program} {last.problem}" + (f": {detail}" if detail else ""))

    async def _run_by_hand(self, arguments: Mapping[str, Any]) -> AsyncIterator[Any]:
        """Start a run for ``kv job run``. Yield None as a keep-alive while it lasts, and then the record."""
        if self._record.running or self._pending:
            raise Failed("busy", f"{self._name} is already running on {self._record.host}")
        ended = self._ended
        self._pending.append(("manual", b""))
        self._wake.set()
        while not ended.is_set():
            yield None
            with anyio.move_on_after(KEEP_ALIVE_S):
                await ended.wait()
        yield self._record.value()


def _own_node(machine: Machine) -> dict[str, str]:
    """Let a program use the agent's socket, and so its rights, unless the environment names a node."""
    return {"KV_NODE": machine.node} if machine.node.startswith("unix:") and "KV_NODE" not in os.environ else {}
