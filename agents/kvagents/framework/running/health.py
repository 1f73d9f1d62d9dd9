"""The health of an agent's container: a file that stays fresh while the agent runs and its node answers.

The image's health check only looks at the file's age, which is far cheaper than starting Python.
"""

from __future__ import annotations

import logging
import os
from contextlib import suppress
from typing import Final

import anyio

from kvnode.client import Client, KvError

log: Final = logging.getLogger(__name__)

VARIABLE: Final = "KV_HEALTH_FILE"
EVERY_S: Final = 10.0


async def report_health(kv: Client, every_s: float = EVERY_S) -> None:
    """Touch the file named by ``$KV_HEALTH_FILE`` whenever the node answers. Return at once if that is not set."""
    name = os.environ.get(VARIABLE)
    while name:
        with anyio.move_on_after(EVERY_S), suppress(KvError):
            await kv.status()
            try:
                await anyio.Path(name).touch()
            except OSError as error:
                log.warning("cannot write the health file: %s", error)
                return
        await anyio.sleep(every_s)
