"""Reads many entries at once, without a task for each."""

from __future__ import annotations

from collections.abc import Iterable

from kvnode.codec import client_messages as p
from kvnode.core.path import Path

from .api import READ_TIMEOUT_S, Client
from .calls import unexpected
from .items import Reading, reading_of


async def read_all(client: Client, paths: Iterable[Path]) -> list[Reading | None]:
    """Return what :meth:`Client.get` would for each path, with None for no value. They need not show one moment."""
    session = client._session
    answers = await session.read_all([p.Get(session.next_id(), path.key) for path in paths], READ_TIMEOUT_S)
    return [_reading_in(answer) for answer in answers]


def _reading_in(answer: p.Answer) -> Reading | None:
    if not isinstance(answer, p.Got):
        raise unexpected(answer)
    return None if answer.row is None else reading_of(answer.row)
