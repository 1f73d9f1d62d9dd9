"""Warns when the container or systemd unit around the node nears its memory limit, at which the kernel kills."""

from __future__ import annotations

from pathlib import Path
from typing import Final

import anyio

from kvnode.data.system.memory import fullest_group
from kvnode.node.driver import Driver

LOW_MEMORY: Final = "low_memory"
WARN_SHARE: Final = 0.75
CLEAR_SHARE: Final = 0.7
LOOK_S: Final = 1.0
REST_S: Final = 60.0
"""The interval without a limit, since one can be set at any time."""


async def watch_memory(driver: Driver, root: Path = Path("/")) -> None:
    """Keep a report open while memory is short, until cancelled."""
    while True:
        group = fullest_group(root)
        is_open = driver.reports.get(LOW_MEMORY, LOW_MEMORY) is not None
        if group is None or group.share < CLEAR_SHARE:
            if is_open:
                driver.report(LOW_MEMORY, LOW_MEMORY, "there is enough memory again", resolved=True)
        elif group.share >= WARN_SHARE and not is_open:
            share = f"{WARN_SHARE:.0%} of its {group.limit_bytes >> 20} MiB of memory"
            text = f"this node's container or unit uses over {share}; at that limit, the kernel kills the node"
            driver.report(LOW_MEMORY, LOW_MEMORY, text)
        await anyio.sleep(REST_S if group is None else LOOK_S)
