"""InfluxDB, VictoriaMetrics, and other servers that take the line protocol over HTTP."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any, Final
from urllib.parse import urlsplit

from kvagents.framework.toolbox.http_client import HttpError
from kvagents.series.formats.line_protocol import line
from kvagents.series.remote import Remote, Sample, Server, read_url

PROBES: Final = 5
_DEDUPLICATES: Final = re.compile(rb'^-dedup\.minScrapeInterval="?[0.]*[1-9]', re.MULTILINE)
_KEPT_THE_REST: Final = re.compile(rb"partial write:")
"""InfluxDB 1 and 2 say this. After any other refusal it is safer to send the good points again."""
_BAD_REQUEST: Final = re.compile(
    rb"(?i)(database|bucket|org\w*|db)( name| id)?\W+(is )?(required|not found|missing)"
    rb"|(missing|invalid) (\w+ ){0,2}\W?(database|bucket|org|db|precision)|unsupported path|HTTP request"
)
"""Replies with status 400 that blame the URL. No point would get through, so the points wait until it is corrected."""
_SERVER_FAULT: Final = re.compile(
    rb"write buffer error: (?!line protocol parse failed|column type mismatch|incoming write was empty|catalog update)"
    rb"|catalog update error: (object store error|catalog internal error)|error from (wal|persister): "
)
"""At ``/api/v2/write``, InfluxDB 3 answers 400 to any failure of its write buffer, also if it is full or stopping."""
_NO_ROOM_FOR_DATABASE: Final = re.compile(rb"Adding a new database would exceed limit of \d+ databases")
"""InfluxDB 3 Core holds five. It answers 422, or 400 at ``/api/v2/write``, as if the points were at fault."""
_QUOTES_A_LINE: Final = re.compile(rb"unable to parse|line protocol pars|original_line")
"""Such a reply may repeat a point's text, which says nothing about the server."""
_FLAGS: Final = re.compile(rb"-\w[\w.]*=")


class Influx(Remote):
    """Writes to ``URL/write?db=DATABASE``, or to the URL itself if its path ends in ``/write`` or ``/write_lp``."""

    reserved_tags = ("time", "_field", "_measurement", "__chunk_order", "value", "text")
    """InfluxDB 1 refuses the first, 2 the first three. In 3, a tag cannot have the name of any other column."""
    _takes_text = True

    @classmethod
    def server(cls, store: str, attributes: Mapping[str, Any]) -> Server:
        """Read the attributes ``url`` and ``database``."""
        origin = read_url(attributes.get("url", ""))
        return Server(
            store, origin.host, origin.port, attributes["url"].rstrip("/"), attributes.get("database", "kvnode")
        )

    async def connect(self) -> str | None:
        """Find out whether this is VictoriaMetrics, which stores text as 0 and by default keeps duplicates."""
        base = re.sub(r"(/influx)?(/api/v[23])?/write(_lp)?(\?.*)?$", "", self.address.url)
        reply = await self.http.request("GET", f"{base}/flags", accept=range(300, 429))
        is_victoria = reply.status == 200 and bool(_FLAGS.match(reply.body))
        if reply.status == 200 and not reply.body.strip():  # started without flags, or a server that accepts anything
            front = await self.http.request("GET", f"{base}/", accept=range(300, 429))
            is_victoria = b"VictoriaMetrics" in front.body
        self._takes_text = not is_victoria
        if self._takes_text or _DEDUPLICATES.search(reply.body):
            return None
        return "VictoriaMetrics keeps points that are sent twice: start it with -dedup.minScrapeInterval=1ms"

    async def write(self, samples: Sequence[Sample]) -> str | None:
        """Send a batch. If the server rejects all of it for the sake of some points, the others are sent again."""
        samples = [one for one in samples if self._takes_text or not isinstance(one.value, str)]
        error = await self._post(samples)
        if error is None or error.reply is None:
            return None
        if len(samples) == 1:
            return f"{samples[0].name}: {error.message}"
        if _KEPT_THE_REST.search(error.reply.body):
            return error.message
        if error.reply.status != 413 and await self._is_hopeless(samples):
            return f"{samples[0].name}: {error.message}"
        first, second = _halves(samples)
        reason = await self.write(first)
        return await self.write(second) or reason

    async def _is_hopeless(self, samples: Sequence[Sample]) -> bool:
        """Return whether these are many points of one field, and the server refuses some spread over all of them."""
        if len(samples) < 8 * PROBES or len(set(map(_field, samples))) > 1:
            return False
        for probe in range(PROBES):
            if await self._post([samples[probe * (len(samples) - 1) // (PROBES - 1)]]) is None:
                return False
        return True

    async def _post(self, samples: Sequence[Sample]) -> HttpError | None:
        """Return the error if the points were refused, and raise any other."""
        url, params = urlsplit(self.address.url), None
        if not url.path.endswith(("/write", "/write_lp")):
            url, params = url._replace(path=f"{url.path}/write"), {"db": self.address.database}
        try:
            if samples:
                body = "".join(line(*one) for one in samples).encode()
                await self.http.request("POST", url.geturl(), params=params, content=body)
        except HttpError as error:
            status, body = (error.reply.status, error.reply.body) if error.reply else (0, b"")
            if _NO_ROOM_FOR_DATABASE.search(body) and not _has_text(samples, _NO_ROOM_FOR_DATABASE):
                raise
            if status == 400 and _SERVER_FAULT.search(body) and not _QUOTES_A_LINE.search(body):
                raise HttpError("server_error", error.message, error.reply) from None
            if status in (413, 422) or (status == 400 and not _BAD_REQUEST.search(body)):
                return error
            raise
        return None


def _has_text(samples: Sequence[Sample], pattern: re.Pattern[bytes]) -> bool:
    """Return True if a reply may match the pattern merely because it quotes one of these points."""
    return any(pattern.search(line(*sample).encode()) for sample in samples)


def _field(sample: Sample) -> object:
    return sample.name, sample.tags, isinstance(sample.value, str)


def _halves(samples: Sequence[Sample]) -> tuple[Sequence[Sample], Sequence[Sample]]:
    """Split a batch by field if it has several, since a server usually refuses all points of one."""
    fields = list(dict.fromkeys(map(_field, samples)))
    if len(fields) == 1:
        return samples[: len(samples) // 2], samples[len(samples) // 2 :]
    first = set(fields[: len(fields) // 2])
    return [one for one in samples if _field(one) in first], [one for one in samples if _field(one) not in first]
