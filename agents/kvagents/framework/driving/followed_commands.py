"""Follows the command path and the safety hold of an output, and turns their changes into events of its machine."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final

from kvagents.framework.driving.commands import Command
from kvagents.framework.driving.device_turns import DeviceTurns
from kvagents.framework.driving.machine import DeviceMachine
from kvagents.framework.driving.turns import answers_a_turn
from kvagents.framework.planning.attributes import Output
from kvagents.framework.tree.kv import WatchItem
from kvnode.client import Change, Uptodate
from kvnode.data.lateness import AGAIN
from kvnode.model.holds import HOLDS, RELEASED, Mark, SafetyHold, is_automatic

if TYPE_CHECKING:
    from kvagents.framework.driving.driver_interface import DriverInterface
    from kvagents.framework.link import Link


class FollowedCommands:
    """The subscriptions of one output."""

    def __init__(self, link: Link, output: Output, driver: DriverInterface) -> None:
        self._link: Final = link
        self._output: Final = output
        self._driver: Final = driver
        self._turns: Final = None if output.turn is None else link.outputs.turns(output.turn)
        self._last_command: Command | None = None
        self._is_subscribed = False

    def follow(self, stack: ExitStack) -> None:
        """Pass on changes until `stack` is closed."""
        if self._turns is not None:
            stack.callback(self._turns.on_end(partial(self._driver.dispatch, DeviceMachine.turn, None)))
        holds = self._link.outputs.holds
        on_hold = partial(self._on_hold, stack)
        stack.callback(holds.listen(self._output.path, self._output.src, on_hold, self._follow_holds))

    def _on_hold(self, stack: ExitStack, hold: SafetyHold | None) -> None:
        """Pass on the safety hold. Subscribe to commands only now, so that none can slip past it."""
        self._driver.dispatch(DeviceMachine.impose, hold)
        if not self._is_subscribed:
            self._is_subscribed = True
            output = self._output
            unsubscribe = self._link.subscribe(
                output.src, self._on_change, config=output.path, on_void=self._on_fenced, on_revert=self._on_revert
            )
            stack.callback(unsubscribe)

    def _follow_holds(self, on_change: Callable[[WatchItem], None]) -> None:
        self._link.subscribe(HOLDS, on_change, config=self._output.path, below=True)

    def _on_fenced(self, change: Change) -> None:
        if not change.deleted and self._turns is None:
            self._driver.dispatch(DeviceMachine.fenced, _command(change))

    def _on_revert(self, change: Change) -> None:
        if self._turns is not None:
            self._on_change(change)
            return
        self._end_lease()
        self._driver.dispatch(DeviceMachine.fenced, _command(change), "a later command had replaced it")

    def _on_change(self, item: WatchItem) -> None:
        if isinstance(item, Uptodate):
            self._driver.dispatch(DeviceMachine.caught_up)
        elif not isinstance(item, Change) or item.path != self._output.src or AGAIN in item.author:
            return
        elif self._turns is not None:
            self._on_setpoint(item, self._turns)
        elif item.deleted:  # that has no effect, except on a lease
            self._end_lease(is_withdrawn=not item.expired and RELEASED not in item.author)
        else:
            self._last_command = _command(item)
            self._driver.dispatch(DeviceMachine.commanded, self._last_command)

    def _on_setpoint(self, change: Change, turns: DeviceTurns) -> None:
        """Handle a write to an output that obeys only the controller that has the turn."""
        if change.deleted:  # a release needs no turn: falling back is always allowed
            self._driver.dispatch(DeviceMachine.turn, None)
        elif turns.obeys(change.author):
            self._driver.dispatch(DeviceMachine.turn, _command(change))
        elif not answers_a_turn(change.author) and change.lease is None:
            self._driver.dispatch(DeviceMachine.commanded, _command(change))

    def _end_lease(self, *, is_withdrawn: bool = False) -> None:
        if self._last_command is not None and self._last_command.lease_s is not None:
            notice = replace(self._last_command, is_over=True, is_withdrawn=is_withdrawn)
            self._driver.dispatch(DeviceMachine.commanded, notice)


def _command(item: Change) -> Command:
    lease_s = None if item.lease is None else item.lease.ttl_ms / 1000
    mark = Mark.of(item.author) if lease_s is None else Mark()
    return Command(
        value=item.value,
        written=item.time,
        dot=str(item.dot),
        author=item.author,
        mark=mark,
        is_automatic=is_automatic(item.author),
        lease_s=lease_s,
        is_over=item.expired,
        user=item.principal,
    )
