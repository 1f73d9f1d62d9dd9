"""The fallback for a node that is too old to follow many patterns in one stream."""

from __future__ import annotations

import logging
from typing import Final

import anyio

from kvagents.framework.tree.subscriptions import Refusals, Subscriber, Topic
from kvnode.client import Change, Client, KvError, Refused

log = logging.getLogger(__name__)

RETRY_S: Final = 1.0


async def run_single_stream(kv: Client, topic: Topic, subscriber: Subscriber, refusals: Refusals) -> None:
    """Serve one subscriber from a stream of its own, until it unsubscribes."""
    with subscriber.scope:
        while True:
            try:
                async with kv.watch(topic.path) as items:
                    async for item in items:
                        is_descendant = isinstance(item, Change) and item.path != topic.path
                        if topic.below or not is_descendant:
                            refusals.resolve([subscriber])
                            subscriber.on_item(item)
            except Refused as error:
                refusals.report([subscriber], error)
            except KvError as error:
                log.debug("cannot follow %s: %s", topic.path, error)
            await anyio.sleep(RETRY_S)
