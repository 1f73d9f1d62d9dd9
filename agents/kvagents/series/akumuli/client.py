"""Akumuli: points go in as RESP over TCP, and come out through HTTP queries.

Akumuli acknowledges nothing, keeps duplicates, and hangs up on a point older than the last of its series. So after
connecting this client asks where each series ends and skips up to there, and it reads back the end of each batch.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime, timedelta
from functools import lru_cache
from typing import Any, Final

from kvagents.framework import Failed, shown
from kvagents.framework.past.track import Track, merged
from kvagents.framework.toolbox.http_client import Origin
from kvagents.series.formats import EPOCH, MICROSECOND
from kvagents.series.remote import Readable, Sample, Server, Tags, read_host, read_url
from kvagents.series.remote.names import escaped
from kvagents.series.tables import NEVER
from kvnode.data.text.plural import counted

LONGEST_SERIES: Final = 1_000
"""Maximum length of a name with its tags, in bytes."""
MAX_REPLY_BYTES: Final = 64 << 20
MOST_COMPARED: Final = 100_000


class AkumuliStore(Readable):
    """Stores numbers, and booleans as 0 and 1."""

    @classmethod
    def server(cls, store: str, attributes: Mapping[str, Any]) -> Server:
        """Read ``host`` for writes and ``url`` for queries."""
        origin = read_host(attributes, 8282)
        url = attributes.get("url", f"http://{Origin('http', origin.host, 8181)}")
        read_url(url)
        return Server(store, origin.host, origin.port, url.rstrip("/"))

    async def connect(self) -> None:
        """Check the server, and discard the cached end of each series."""
        self._ends: dict[tuple[str, Tags], int] = {}
        await self.http.request("GET", f"{self.address.url}/api/stats")

    async def write(self, samples: Sequence[Sample]) -> str | None:
        """Send the points that are newer than what the server has."""
        groups: dict[tuple[str, Tags], dict[int, float]] = {}
        for name, tags, time, value in samples:
            if not isinstance(value, str):
                groups.setdefault((name, tags), {})[time] = float(value)
        lines, late, too_long, final = [], 0, 0, None
        for key, points in groups.items():
            series, times = _series(*key), sorted(points)
            if len(series.encode()) > LONGEST_SERIES:
                too_long += len(times)
                continue
            end = self._ends[key] if key in self._ends else await self._end(key)
            if old := [time for time in times if time <= end]:
                late += len(set(old) - set((await self._select(key, old[0], old[-1] + 1, MOST_COMPARED)).times))
            if new := times[len(old) :]:
                lines += [f"+{series}\r\n:{time * 1_000}\r\n+{points[time]!r}\r\n" for time in new]
                final = key
            self._ends[key] = max(end, times[-1])
        if final is not None:
            if reply := await self.exchange("".join(lines).encode()):
                raise Failed("rejected", f"Akumuli answered {shown(reply.decode(errors='replace').strip())}")
            if await self._end(final) < self._ends[final]:
                raise Failed("rejected", "Akumuli did not store all points; they will be sent again")
        reasons = ((late, "older than the end of the series"), (too_long, f"named with over {LONGEST_SERIES} bytes"))
        lost = [f"Akumuli cannot store {counted(count, 'point')} {why}" for count, why in reasons if count]
        return "; ".join(lost) or None

    async def read(self, name: str, tags: Tags, start: int, end: int, most: int) -> Track:
        """Return the last point before `start`, and the first `most` points from there to `end`."""
        key, start = (name, tags), max(start, 1)
        return merged([await self._select(key, start, 0, 2), await self._select(key, start, max(end, start + 1), most)])

    async def _end(self, key: tuple[str, Tags]) -> int:
        return max((await self._select(key, NEVER, 0, 1)).times, default=0)

    async def _select(self, key: tuple[str, Tags], start: int, end: int, most: int) -> Track:
        """Query a range. If it ends before it starts, it is read backwards."""
        name, *tags = _series(*key).split(" ")
        where = {tag: [text] for tag, text in (pair.split("=") for pair in tags)}
        query = {"select": name, "where": where, "range": {"from": stamp(start), "to": stamp(end)}, "limit": most}
        reply = await self.http.request("POST", f"{self.address.url}/api/query", json=query, max_bytes=MAX_REPLY_BYTES)
        lines = reply.body.decode(errors="replace").splitlines()
        if lines and lines[-1].startswith("-"):  # errors come with status 200
            error = lines.pop()[1:]
            if not any(words in error.lower() for words in ("not found", "no data")):
                raise Failed("rejected", f"Akumuli refused a query: {shown(error)}")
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
    return " ".join("=".join(escaped(text, " %:=|!\\") for text in part) for part in parts)
