"""Formats telegrams for display and for the log."""

from __future__ import annotations

from datetime import datetime
from typing import Any

import anyio

from kvagents.framework import Link
from kvagents.knx.bus import KnxConnection
from kvagents.knx.config import TelegramLog
from kvagents.knx.datapoints import Datapoint, address_text
from kvagents.knx.heard import Heard


def record(heard: Heard, at: datetime, name: str | None, datapoint: Datapoint | None) -> dict[str, Any]:
    """A telegram as a map. The value is the telegram's bytes, in hexadecimal, if its type is not known."""
    return {
        "time": at.isoformat(timespec="milliseconds"),
        "source": heard.source,
        "address": address_text(heard.address),
        "telegram": "read" if heard.payload is None else "answer" if heard.is_answer else "write",
        "value": shown(heard, datapoint),
        "name": name,
    }


def shown(heard: Heard, datapoint: Datapoint | None) -> Any:
    """The value if its type is known, else its bytes."""
    if heard.payload is None:
        return None
    if datapoint is not None:
        try:
            return datapoint.decode(heard.payload)
        except ValueError:
            pass
    raw = heard.payload.value
    return raw if isinstance(raw, int) else bytes(raw).hex()


async def keep_log(log: TelegramLog, link: Link, bus: KnxConnection) -> None:
    """Write the newest telegram of each address to the tree, until cancelled."""
    known = {address: (name, datapoint) for address, name, datapoint in log.known}

    def hear(heard: Heard) -> None:
        row = record(heard, link.wall().astimezone(), *known.get(heard.address, (None, None)))
        link.tell(log.dest / row.pop("address"), {key: value for key, value in row.items() if value is not None})

    end = bus.on(None, hear)
    try:
        await anyio.sleep_forever()
    finally:
        end()
