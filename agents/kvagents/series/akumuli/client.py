"""Akumuli: points go in as RESP over TCP, and come out through HTTP queries.

Akumuli acknowledges nothing, keeps duplicates, and hangs up on a point older than the last of its series. So this
client asks where each series ends and skips up to there, and it reads back the end of each batch. That takes a query
for each series. The answers outlive a failure, so that a batch of many series gets through even if queries often fail.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime, timedelta
from functools import lru_cache
from typing import Any, Final

from kvagents.framework import Failed, Machine, shown
from kvagents.framework.past.track import Track, merged
from kvagents.framework.toolbox.http_client import HttpClient
from kvagents.framework.toolbox.origins import Origin
from kvagents.series.formats import EPOCH, MICROSECOND
from kvagents.series.remote import Readable, Sample, Server, Tags, read_host, read_url
from kvagents.series.remote.names import escaped
from kvagents.series.tables import NEVER
from kvnode.data.text.plural import counted

LONGEST_SERIES: Final = 1_000
"""Maximum length of a name with its tags, in bytes."""
MAX_REPLY_BYTES: Final = 64 << 20
MOST_COMPARED: Final = 100_000
NOT_FOUND: Final = ("not found", "no data")
"""The errors for an unknown series. If the query ends before the reply has begun, it has status 400 and no text."""
_FORBIDDEN: Final = " %:=|!\\'"
"""Akumuli puts new names into an SQL statement as they are, and aborts if an apostrophe breaks that."""

SeriesKey = tuple[str, Tags]


class AkumuliStore(Readable):
    """Stores numbers, and booleans as 0 and 1."""

    def __init__(self, server: Server, http: HttpClient, machine: Machine) -> None:
        super().__init__(server, http, machine)
        self._ends: Final[dict[SeriesKey, int]] = {}
        """The time of the last point of each series, as the server has confirmed it."""
        self._compared: Final[dict[SeriesKey, dict[int, bool]]] = {}
        """For the points of the present batch that are too old to send: True if the server has them."""

    @classmethod
    def server(cls, store: str, attributes: Mapping[str, Any]) -> Server:
        """Read ``host`` for writes and ``url`` for queries."""
        origin = read_host(attributes, 8282)
        url = attributes.get("url", f"http://{Origin('http', origin.host, 8181)}")
        read_url(url)
        return Server(store, origin.host, origin.port, url.rstrip("/"))

    async def connect(self) -> None:
        """Check the server."""
        await self.http.request("GET", f"{self.address.url}/api/stats")

    async def write(self, samples: Sequence[Sample]) -> str | None:
        """Send the points that are newer than what the server has."""
        groups: dict[SeriesKey, dict[int, float]] = {}
        for name, tags, time, value in samples:
            if not isinstance(value, str):
                groups.setdefault((name, tags), {})[time] = float(value)
        late = 0
        too_long = 0
        unsent: dict[SeriesKey, dict[int, float]] = {}
        for key, points in groups.items():
            if len(_series(*key).encode()) > LONGEST_SERIES:
                too_long += len(points)
                continue
            if key not in self._ends:
                self._ends[key] = await self._end(key)
            times = sorted(points)
            old = bisect_right(times, self._ends[key])
            late += await self._count_missing(key, times[:old])
            if times[old:]:
                unsent[key] = {time: points[time] for time in times[old:]}
        if unsent:
            await self._send(unsent)
        self._compared.clear()
        reasons = ((late, "older than the end of the series"), (too_long, f"named with over {LONGEST_SERIES} bytes"))
        lost = [f"Akumuli cannot store {counted(count, 'point')} {why}" for count, why in reasons if count]
        return "; ".join(lost) or None

    async def _count_missing(self, key: SeriesKey, times: Sequence[int]) -> int:
        """Count the times, all before the end of the series, at which the server has no point."""
        compared = self._compared.setdefault(key, {})
        unknown = [time for time in times if time not in compared]
        if unknown:
            track = await self._select(key, unknown[0], unknown[-1] + 1, MOST_COMPARED)
            stored = set(track.times)
            compared.update({time: time in stored for time in unknown})
        return sum(not compared[time] for time in times)

    async def _send(self, unsent: Mapping[SeriesKey, Mapping[int, float]]) -> None:
        """Send points, and read back the last one. Until then, the ends of their series are unknown."""
        lines = []
        for key, points in unsent.items():
            del self._ends[key]
            lines += [f"+{_series(*key)}\r\n:{time * 1_000}\r\n+{value!r}\r\n" for time, value in points.items()]
        if reply := await self.exchange("".join(lines).encode()):
            raise Failed("rejected", f"Akumuli answered {shown(reply.decode(errors='replace').strip())}")
        final = list(unsent)[-1]
        if await self._end(final) < max(unsent[final]):
            raise Failed("rejected", "Akumuli did not store all points; they will be sent again")
        self._ends.update({key: max(points) for key, points in unsent.items()})

    async def read(self, name: str, tags: Tags, start: int, end: int, most: int) -> Track:
        """Return the last point before `start`, and the first `most` points from there to `end`."""
        key, start = (name, tags), max(start, 1)
        return merged([await self._select(key, start, 0, 2), await self._select(key, start, max(end, start + 1), most)])

    async def _end(self, key: SeriesKey) -> int:
        return max((await self._select(key, NEVER, 0, 1)).times, default=0)

    async def _select(self, key: SeriesKey, start: int, end: int, most: int) -> Track:
        """Query a range. If it ends before it starts, it is read backwards."""
        name, *tags = _series(*key).split(" ")
        where = {tag: [text] for tag, text in (pair.split("=") for pair in tags)}
        query = {"select": name, "where": where, "range": {"from": stamp(start), "to": stamp(end)}, "limit": most}
        url = f"{self.address.url}/api/query"
        reply = await self.http.request("POST", url, json=query, accept=(400,), max_bytes=MAX_REPLY_BYTES)
        lines = reply.body.decode(errors="replace").splitlines()
        if lines and lines[-1].startswith("-"):  # errors come with status 200 or 400, by chance
            error = lines.pop()[1:]
            if error and not any(words in error.lower() for words in NOT_FOUND):
                raise Failed("rejected", f"Akumuli refused a query: {shown(error)}")
        elif reply.status == 400:
            raise Failed("bad_reply", f"{Origin.of(url)} does not answer like Akumuli")
        try:
            rows = [(time_of(time[1:]), float(value[1:])) for _, time, value in zip(*[iter(lines)] * 3, strict=True)]
        except ValueError:
            raise Failed("bad_reply", f"{Origin.of(self.address.url)} does not answer like Akumuli") from None
        return Track([time for time, _ in rows], [value for _, value in rows])


def stamp(time: int) -> str:
    """Format a time in microseconds in Akumuli's notation."""
    return f"{EPOCH + timedelta(microseconds=time):%Y%m%dT%H%M%S.%f}000"


def time_of(text: str) -> int:
    """The inverse of :func:`stamp`. Raises ValueError."""
    return (datetime.fromisoformat(text).replace(tzinfo=UTC) - EPOCH) // MICROSECOND


@lru_cache(16_384)
def _series(name: str, tags: Tags) -> str:
    parts = ((name,), *(tags or (("source", "kvnode"),)))  # Akumuli needs at least one tag
    return " ".join("=".join(escaped(text, _FORBIDDEN) for text in part) for part in parts)
