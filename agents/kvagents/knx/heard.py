"""A telegram as the points get it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from kvagents.knx.datapoints import Payload


@dataclass(frozen=True, slots=True)
class Heard:
    """A telegram from the bus. `payload` is None for a read request."""

    source: str
    address: int
    payload: Payload | None
    is_answer: bool
    is_own: bool = False


Hear = Callable[[Heard], None]
