"""Maintenance calls on a node: fingerprints, held and known versions, the quarantine, and self-diagnosis."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from contextlib import nullcontext
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from typing import Any, Final, TypeVar

import msgspec

from kvnode.codec import admin_messages as ip
from kvnode.codec import client_messages as p
from kvnode.codec.client import AnyRequest, known_of, ranges_of
from kvnode.core.entry import Siblings, Version, decode_record
from kvnode.core.messages import KeyRange
from kvnode.core.path import Path, Pattern
from kvnode.core.ticks import Dot, Known

from .arguments import scope_of
from .calls import done_value, unexpected
from .errors import ProtocolError
from .history import History, history_of, since_ms
from .items import ABSENT, Reading, Sibling, reading_of, value_of
from .liveness import while_node_answers
from .outline import OutlineStream
from .session import Session
from .time_limits import time_limit

TIMEOUT_S: Final = 10.0
EXAMINE_TIMEOUT_S: Final = 30.0
"""Extra time for a diagnosis, which probes the network and the disk."""

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class SetAside:
    """A quarantined version, with its number in the node's quarantine and the reason and time it was set aside."""

    number: int
    version: Sibling
    why: str
    when: datetime


class Inspection:
    """Maintenance calls on one node. They raise :mod:`.errors`, with ``too_old`` if the node does not support them."""

    def __init__(self, session: Session) -> None:
        self._session: Final = session

    def outline(self, path: Path, pattern: Pattern | None, depth: int) -> OutlineStream:
        """Stream the readings down to `depth`, and the number of values in each branch that goes deeper."""
        self._session.listed.append(path)
        return OutlineStream(self._session, scope_of(path, pattern, depth))

    async def readings(self, paths: Iterable[Path]) -> list[Reading | None]:
        """Read many entries at once, with None for no value. Unlike a listing, they need not show one moment."""
        requests = [p.Get(self._session.next_id(), path.key) for path in paths]
        return [_reading_in(answer) for answer in await self._session.read_all(requests, TIMEOUT_S)]

    # -- history -----------------------------------------------------------------------------------------------

    async def history(self, path: Path, *, limit: int = 100, since: datetime | None = None) -> History:
        """Read the current versions of `path` and the earlier ones that the node has kept.

        Returns at most `limit` versions, newest first, none written before `since`.
        """
        oldest = since_ms(since)
        told = await self._ask(lambda id: ip.History(id, path, limit, oldest), ip.Recalled)
        while told.more and told.past and len(told.past) < limit:
            left, before = limit - len(told.past), told.past[-1].place
            again = partial(ip.History, path=path, limit=left, since_ms=oldest, before=before)
            rest = await self._ask(again, ip.Recalled)
            told = msgspec.structs.replace(told, past=(*told.past, *rest.past), more=rest.more)
        return history_of(path, told)

    # -- comparing -------------------------------------------------------------------------------------------

    async def prints(
        self, path: Path, ranges: Sequence[KeyRange] = (), *, listed: Sequence[KeyRange] = (), split: bool = False
    ) -> ip.Told:
        """Fetch the fingerprints of key ranges within `path`, or of the whole subtree if no ranges are given."""
        asked, lists = tuple(ranges), tuple(listed)
        return await self._ask(lambda id: ip.Prints(id, path, asked, lists, split), ip.Told)

    async def held(self, path: Path, keys: Sequence[bytes]) -> AsyncIterator[tuple[bytes, Siblings]]:
        """Fetch the versions of each key within `path`, including tombstones. A missing key has an empty tuple."""
        left = tuple(keys)
        while left:
            asked = left[: ip.MOST_KEYS]
            records = await self._ask(partial(ip.Held, path=path, keys=asked), list[bytes | None])
            if not records:
                raise ProtocolError("protocol_error", "the node sent an empty answer")
            for key, record in zip(asked, records, strict=False):
                yield key, decode_record(record) if record is not None else ()
            left = left[len(records) :]

    async def lacks(self, changes: Known, wait_s: float = 0.0) -> Known:
        """Return the given changes that the node still does not know after waiting up to `wait_s`."""
        ranges, wait_ms = ranges_of(changes), int(wait_s * 1000)
        found = await self._ask(lambda id: ip.Lacks(id, ranges, wait_ms), dict[str, tuple[int, ...]], extra_s=wait_s)
        return known_of(found)

    async def verify(self, path: Path, peer: str | None = None, wait_s: float = 0.0) -> list[ip.Verified]:
        """Have the node compare the subtree with its linked peers, or with one of them. Where they differ, they get
        `wait_s` to exchange new changes.
        """
        wait_ms = int(wait_s * 1000)
        return await self._ask(
            lambda id: ip.Verify(id, path, peer, wait_ms), list[ip.Verified], extra_s=EXAMINE_TIMEOUT_S + wait_s
        )

    # -- the quarantine --------------------------------------------------------------------------------------

    async def quarantine(self) -> list[SetAside]:
        """List the quarantined versions, oldest first."""
        found: list[SetAside] = []
        after = 0
        while rows := await self._ask(partial(ip.Aside, after=after), list[ip.AsideRow]):
            found += map(_set_aside, rows)
            after = rows[-1].number
        return found

    async def set_aside(self, number: int) -> SetAside:
        """Fetch one quarantined version. Raises NotFound."""
        rows = await self._ask(lambda id: ip.Aside(id, only=number), list[ip.AsideRow])
        return _set_aside(rows[0])

    async def restore(
        self,
        number: int,
        *,
        force: bool = False,
        ack: str = "disk",
        timeout: float = 5.0,  # noqa: ASYNC109  # the node needs to know it
    ) -> Dot | None:
        """Write a quarantined value as a new change. Return its dot, or None if the path already has that value.

        Raises Refused (``occupied``: the path now has another value; ``expired``) unless `force` is set.
        """
        timeout_ms = int(timeout * 1000)
        with time_limit(timeout):
            dots = await self._ask(
                lambda id: ip.Restore(id, number, force, ack, timeout_ms), list[Dot], extra_s=timeout, again=False
            )
        return dots[0] if dots else None

    async def discard(self, numbers: Sequence[int] | None) -> int:
        """Permanently remove these versions (None for all) from the quarantine, and return the number removed."""
        which = None if numbers is None else tuple(numbers)
        return await self._ask(lambda id: ip.Discard(id, which), int, again=False)

    # -- diagnosis -------------------------------------------------------------------------------------------

    async def diagnose(self, *, bundle: bool = False) -> dict[str, Any]:
        """Have the node examine itself and its machine. With `bundle`, the reply includes a full support bundle."""
        return await self._ask(lambda id: ip.Diagnose(id, bundle), dict[str, Any], extra_s=EXAMINE_TIMEOUT_S)

    async def metrics(self) -> str:
        """Return the metrics of the node and its house, in Prometheus text format."""
        return await self._ask(ip.Metrics, str)

    async def _ask(
        self, make: Callable[[int], AnyRequest], kind: type[T], *, extra_s: float = 0.0, again: bool = True
    ) -> T:
        is_long_read = again and extra_s > 0
        async with while_node_answers(self._session) if is_long_read else nullcontext():
            answer = await self._session.call(make(self._session.next_id()), TIMEOUT_S + extra_s, read=again)
        try:
            return msgspec.convert(done_value(answer), kind)
        except (msgspec.ValidationError, ValueError) as err:
            raise ProtocolError("protocol_error", f"the node's answer is invalid: {err}") from None


def sibling_of(version: Version) -> Sibling:
    """Convert a stored version to a sibling. A tombstone's value becomes :data:`.items.ABSENT`."""
    body = version.details
    value = ABSENT if version.is_tombstone else value_of(bytes(body.value))
    fields = (value, version.dot, body.stamp, body.author, body.principal, body.expiry, body.lease)
    return Sibling(Path(body.path), *fields, written_ms=body.written_ms)


def _set_aside(row: ip.AsideRow) -> SetAside:
    (version,) = decode_record(row.record)
    return SetAside(row.number, sibling_of(version), row.why, datetime.fromtimestamp(row.wall / 1000, UTC))


def _reading_in(answer: p.Answer) -> Reading | None:
    if not isinstance(answer, p.Got):
        raise unexpected(answer)
    return None if answer.row is None else reading_of(answer.row)
