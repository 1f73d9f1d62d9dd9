"""An output during a trial. It has no state machine, and refuses commands.

So there is no fail-safe value, no safety hold, and no change by the old controller that could count as a manual change.

There is one exception. A rule that goes on trial undoes what its run has begun, and that command arrives just after
the trial has taken the output. It is carried out if it is the first one.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable
from dataclasses import replace
from datetime import datetime
from typing import TYPE_CHECKING, Any

import anyio

from kvagents.framework.driving.commands import Record
from kvagents.framework.errors import Failed
from kvagents.framework.planning.attributes import Output
from kvagents.framework.planning.output_rules import DEFAULT_COMMAND_AGE_S, NOTHING
from kvagents.framework.supervision.connection import Lost
from kvagents.framework.tree.kv import WatchItem
from kvnode.client import Change
from kvnode.model.holds import Intent, Mark, is_automatic
from kvnode.model.hosts import agent_of
from kvnode.model.outcomes import Last, Outcome, Result, holder_of
from kvnode.model.trial import HELD_BACK

if TYPE_CHECKING:
    from kvagents.framework.link import Link

log = logging.getLogger(__name__)


async def hold_back(
    link: Link,
    output: Output,
    read: Callable[[], Awaitable[Any]] | None = None,
    meanwhile: Callable[[], Awaitable[None]] = anyio.sleep_forever,
    apply: Callable[[Any], Awaitable[Any]] | None = None,
) -> None:
    """Refuse commands until `meanwhile` returns. The outcome also keeps a later hand-over from carrying them out."""
    record = replace(await link.outputs.recall(output), decision=None)
    link.outputs.let_go(output)
    link.outputs.save(output.src, record)
    may_undo = record.last is not None and record.last.result.is_carried_out

    errors = output.path / ("trial",)

    last: Change | None = None

    async def undo(apply: Callable[[Any], Awaitable[Any]], value: Any) -> None:
        try:
            await apply(output.converter.to_device(value))
        except Failed as error:
            link.failed(errors, error.code, f"{output.src} may not have been set back: {error.message}")

    def on_change(item: WatchItem) -> None:
        nonlocal record, may_undo, last
        if not isinstance(item, Change) or item.deleted:
            return
        if str(item.dot) == record.dot:
            last = item
        if str(item.dot) == record.dot and Mark.of(item.author).intent is not Intent.WISH:
            return  # it is over. A wish would be granted again
        if apply is not None and may_undo and _ends_a_run(item, record, last, output, link.wall()):
            may_undo = False
            record = replace(record, time=item.time, dot=str(item.dot), last=Last(str(item.dot), Result(Outcome.SENT)))
            link.outputs.save(output.src, record)
            tasks.start_soon(undo, apply, item.value)
            return
        may_undo &= str(item.dot) == record.dot
        is_renewal = record.last is not None and record.last.result == HELD_BACK and record.last.answers(item)
        if not (is_renewal and is_automatic(item.author)):
            record = replace(record, last=Last(str(item.dot), HELD_BACK, holder_of(item)))
            link.outputs.save(output.src, record)

    async with anyio.create_task_group() as tasks:
        unsubscribe = link.subscribe(output.src, on_change, config=output.path)
        try:
            if read is not None and output.state is not None:
                await _read_state(link, output, read)
            await meanwhile()
        finally:
            unsubscribe()
            link.works(errors)


def _ends_a_run(command: Change, record: Record, last: Change | None, output: Output, now: datetime) -> bool:
    """Return True if a rule switches off, or takes its own last command back, as after pausing a freezer."""
    is_new = str(command.dot) != record.dot and (now - command.time).total_seconds() <= DEFAULT_COMMAND_AGE_S
    has_own_safe_value = output.rules.fail_safe is not NOTHING
    takes_back = last is not None and agent_of(last.author) == agent_of(command.author) and last.value != command.value
    if output.rules.is_action or not is_new:
        return False
    undoes = command.value is False or (takes_back and not has_own_safe_value)
    return undoes and command.author.startswith("rules/")


async def _read_state(link: Link, output: Output, read: Callable[[], Awaitable[Any]]) -> None:
    try:
        if (raw := await read()) is not None:
            link.overheard(output, raw)
    except Lost:
        raise
    except Failed as error:
        log.debug("cannot read its state: %s", error, extra={"path": str(output.path)})
