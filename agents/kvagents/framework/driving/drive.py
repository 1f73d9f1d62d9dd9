"""The I/O common to all agents: writing readings to the tree, and applying commands to a device."""

from __future__ import annotations

import logging
import math
from collections.abc import Awaitable, Callable
from typing import Any, Final

import anyio

from kvagents.framework.driving.output_control import Control
from kvagents.framework.driving.output_policy import NOTHING, Apply, Command, Refuse
from kvagents.framework.errors import Failed, shown
from kvagents.framework.link import Link
from kvagents.framework.planning.attributes import Input, Output
from kvagents.framework.readings.deadband import Written
from kvagents.framework.running.connection import Lost
from kvagents.framework.tree.kv import WatchItem
from kvnode.client import Change, Uptodate
from kvnode.data.errors import Severity

log = logging.getLogger(__name__)

LAST_ACT_S: Final = 3.0
"""The time limit for applying the fail-safe value at shutdown."""


class Feed:
    """Converts and filters a device's readings, and writes them to the tree with their freshness limit.

    Use :meth:`take` for polled devices and :meth:`tell` for devices that push their readings.
    """

    def __init__(self, link: Link, input: Input) -> None:
        self._link = link
        self._input = input
        self._written: Written | None = None

    async def take(self, raw: Any) -> None:
        """Write the reading `raw`, or drop it if no node is reachable. A failure to convert or write it is
        reported for this input only.
        """
        try:
            value, is_wanted = self._convert(raw)
            if is_wanted and await self._link.put(self._input.dest, value):
                self._written = Written(value, anyio.current_time())
        except Failed as error:
            self._link.failed(self._input.path, error.code, error.message, error.severity)
        else:
            self._link.works(self._input.path)

    def tell(self, raw: Any) -> None:
        """Write a reading that the device will not repeat. The newest one is kept until a node is reachable."""
        try:
            value, is_wanted = self._convert(raw)
        except Failed as error:
            self._link.failed(self._input.path, error.code, error.message, error.severity)
            return
        if is_wanted or self._link.is_refused(self._input.path):
            self._written = Written(value, anyio.current_time())
            self._link.tell(self._input.dest, value, config=self._input.path)
        self._link.works(self._input.path)

    def _convert(self, raw: Any) -> tuple[Any, bool]:
        """The value for the tree, and whether it is worth writing. Raises :class:`Failed`."""
        given = self._input
        value = given.converter.to_tree(raw)
        is_wanted = given.filter.wants(value, anyio.current_time(), self._written)
        if is_wanted:
            self._link.feeds(
                given.dest, given.path, given.stale_after_s, kind=given.kind, unit=given.unit, set=given.set
            )
        return value, is_wanted


async def drive(
    link: Link, output: Output, apply: Callable[[Any], Awaitable[Any]], *, resume: bool = False, cooldown_s: float = 0.0
) -> None:
    """Apply commands from the tree to a device, until cancelled.

    `apply` sets the device and returns its raw read-back, or None if there is none. If it raises :class:`Failed`, the
    error is reported for this output and the attempt is retried, in the case of a command until it is too old. If the
    agent shuts down, the device is set to the fail-safe value.

    `resume` is for devices that forget their outputs: when the binding restarts, the value in force is applied again.
    `cooldown_s` is a pause after each attempt; of the commands that arrive during it, only the last is applied.
    """
    await _Driver(link, output, apply, await link.control(output)).run(cooldown_s, resume=resume)


class _Driver:
    """The driver of one output. It wakes on a notification or at its control's deadline."""

    def __init__(self, link: Link, output: Output, apply: Callable[[Any], Awaitable[Any]], control: Control) -> None:
        self._link = link
        self._output = output
        self._apply = apply
        self._control = control
        self._turns = None if output.turn is None else link.turns_of_device(output.turn)
        self._heard: Change | None = None
        self._read_back: Any = NOTHING
        self._has_recorded_lease = False
        self._wake = anyio.Event()

    async def run(self, cooldown_s: float, *, resume: bool) -> None:
        self._control.listen(resume=resume)
        end = [
            self._link.on_connection(self._on_connection),
            self._link.on_lag(self._on_lag),
            self._link.on_rights(self._on_rights),
            self._link.subscribe(self._output.src, self._hear, config=self._output.path),
        ]
        if self._turns is not None:
            end.append(self._turns.on_end(self._make_safe))
        try:
            while True:
                await self._next(cooldown_s)
        except anyio.get_cancelled_exc_class():
            await self._fail_safe_on_exit()
            raise
        finally:
            for call in end:
                call()

    def _on_connection(self, is_up: bool) -> None:
        self._control.connection(is_up)
        self._wake.set()

    def _on_lag(self, lags: bool) -> None:
        self._control.lag(lags)
        self._wake.set()

    def _on_rights(self) -> None:
        """Retry a refused read-back, because the next command may be days away."""
        if self._link.is_refused(self._output.path):
            self._tell_read_back()

    def _tell_read_back(self) -> None:
        if self._output.state is not None and self._read_back is not NOTHING:
            self._link.tell(self._output.state, self._read_back, config=self._output.path)

    def _make_safe(self) -> None:
        self._control.make_safe(anyio.current_time())
        self._wake.set()

    def _hear(self, item: WatchItem) -> None:
        if self._turns is None:
            self._hear_command(item)
        elif isinstance(item, Change) and item.path == self._output.src:
            if item.deleted:  # a release needs no turn: falling back is always allowed
                self._make_safe()
            elif self._turns.obeys(item.author):
                self._control.obey(item.value, anyio.current_time())
                self._wake.set()

    def _hear_command(self, item: WatchItem) -> None:
        """Handle a new, expired or deleted command.

        Deleting a command without a lease has no effect. A command that is superseded before it runs is skipped.
        """
        now = anyio.current_time()
        if isinstance(item, Uptodate):
            self._control.found_all(now)
        elif isinstance(item, Change) and item.path == self._output.src:
            if not item.deleted:
                self._heard = item
            if self._heard is None or (item.deleted and self._heard.lease is None):
                return
            over = item.deleted or item.expired
            command, lease = Command(self._heard.value, self._heard.time, over=over), self._heard.lease
            ttl_s = math.inf if lease is None else lease.ttl_ms / 1000
            self._control.hear(command, now, self._link.wall(), leased=lease is not None, ttl_s=ttl_s)
        self._wake.set()

    async def _next(self, cooldown_s: float) -> None:
        """Perform the next action, or wait for one."""
        self._wake = anyio.Event()
        what = self._control.next(anyio.current_time())
        if isinstance(what, Refuse):
            message = f"{self._output.src}: {what.message}"
            self._link.failed(self._output.path, "stale_command", message, Severity.WARNING)
        elif what is not None:
            await self._carry_out(what)
            if cooldown_s:
                await anyio.sleep(cooldown_s)
        else:
            wait_s = self._control.deadline() - anyio.current_time()
            with anyio.move_on_after(wait_s if math.isfinite(wait_s) else None):
                await self._wake.wait()

    async def _carry_out(self, what: Apply) -> None:
        command, had_failed = self._control.command, self._control.has_failed
        try:
            await self._set(what)
        except Failed as error:
            self._control.failed(what, anyio.current_time())
            if isinstance(error, Lost):
                raise  # reported as an error of the connection
            self._link.failed(self._output.path, error.code, error.message, error.severity)
            return
        self._control.stands(what, anyio.current_time())
        if command is not None:
            self._record(command)
        if not what.is_fail_safe or had_failed:
            self._link.works(self._output.path)

    def _record(self, command: Command) -> None:
        """Record an executed command, so that a restart does not execute it again.

        With ``restore`` or ``repeat`` that would do no harm, so renewals of a lease are skipped to spare the disk.
        """
        rules, is_leased = self._output.rules, self._control.is_leased
        is_repeatable = rules.restore or rules.repeat_s is not None
        if not (is_repeatable and is_leased and self._has_recorded_lease):
            self._link.carried_out(self._output.src, command.written)
        self._has_recorded_lease = is_leased

    async def _set(self, what: Apply) -> None:
        raw = self._output.converter.to_device(what.value)
        answer = await self._apply(raw)
        if what.is_fail_safe:
            log.warning("set to its fail-safe value", extra={"path": str(self._output.path)})
        # A round trip through the converter may not yield exactly the same float.
        value = what.value if answer in (None, raw) else self._output.converter.to_tree(answer)
        self._read_back = value
        self._tell_read_back()
        if value != what.value:
            raise Failed("read_back", f"{self._output.src}: was set to {shown(what.value)} but reports {shown(value)}")

    async def _fail_safe_on_exit(self) -> None:
        """Make the output safe if the agent is shutting down."""
        what = self._control.lost() if await self._link.is_at_its_end() else None
        if what is None:
            return
        with anyio.move_on_after(LAST_ACT_S, shield=True):
            try:
                await self._apply(self._output.converter.to_device(what.value))
                if self._output.state is not None:
                    self._link.leave(self._output.state, what.value)
            except Failed as error:
                log.warning("not set to its fail-safe value: %s", error, extra={"path": str(self._output.path)})
