"""An output during a trial. It has no state machine and no way to its device, so it refuses every command.

So there is no fail-safe value, no safety hold, and no change by the old controller that could count as a choice.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import anyio

from kvagents.framework.errors import Failed
from kvagents.framework.planning.attributes import Output
from kvagents.framework.supervision.connection import Lost
from kvagents.framework.tree.kv import WatchItem
from kvnode.client import Change
from kvnode.data._trial import HELD_BACK
from kvnode.data.holds import Intent, Mark
from kvnode.data.outcomes import Last, holder_of

if TYPE_CHECKING:
    from kvagents.framework.link import Link

log = logging.getLogger(__name__)


async def hold_back(
    link: Link,
    output: Output,
    read: Callable[[], Awaitable[Any]] | None = None,
    meanwhile: Callable[[], Awaitable[None]] = anyio.sleep_forever,
) -> None:
    """Refuse commands until `meanwhile` returns. The outcome also keeps a later hand-over from carrying them out."""
    record = replace(await link.outputs.recall(output), decision=None)
    link.outputs.let_go(output)
    link.outputs.save(output.src, record)

    def on_change(item: WatchItem) -> None:
        nonlocal record
        if not isinstance(item, Change) or item.deleted:
            return
        if str(item.dot) == record.dot and Mark.of(item.author).intent is not Intent.WISH:
            return  # it is over. A wish would be granted again
        is_renewal = record.last is not None and record.last.result == HELD_BACK and record.last.answers(item)
        if not is_renewal:
            record = replace(record, last=Last(str(item.dot), HELD_BACK, holder_of(item)))
            link.outputs.save(output.src, record)

    unsubscribe = link.subscribe(output.src, on_change, config=output.path)
    try:
        if read is not None and output.state is not None:
            await _read_state(link, output, read)
        await meanwhile()
    finally:
        unsubscribe()


async def _read_state(link: Link, output: Output, read: Callable[[], Awaitable[Any]]) -> None:
    try:
        if (raw := await read()) is not None:
            link.overheard(output, raw)
    except Lost:
        raise
    except Failed as error:
        log.debug("cannot read its state: %s", error, extra={"path": str(output.path)})
