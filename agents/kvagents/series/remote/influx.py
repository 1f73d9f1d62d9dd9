"""InfluxDB, VictoriaMetrics, and other servers that take the line protocol over HTTP."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any, Final
from urllib.parse import urlsplit

from kvagents.framework.toolbox.http_client import HttpError
from kvagents.series.formats.line_protocol import line
from kvagents.series.remote import Remote, Sample, Server, read_url

_DEDUPLICATES: Final = re.compile(rb'^-dedup\.minScrapeInterval="?[0.]*[1-9]', re.MULTILINE)
_BAD_POINTS: Final = re.compile(rb"partial write|unable to parse|field type conflict|beyond retention")


class Influx(Remote):
    """Writes to ``URL/write?db=DATABASE``, or to the URL itself if its path ends in ``/write``."""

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
        base = re.sub(r"(/influx)?(/api/v2)?/write(\?.*)?$", "", self.address.url)
        reply = await self.http.request("GET", f"{base}/flags", accept=range(300, 429))
        self._takes_text = not (reply.status == 200 and reply.body[:1] in (b"-", b""))
        if self._takes_text or _DEDUPLICATES.search(reply.body):
            return None
        return "VictoriaMetrics keeps points that are sent twice: start it with -dedup.minScrapeInterval=1ms"

    async def write(self, samples: Sequence[Sample]) -> str | None:
        """Send a batch. It is not repeated after a partial write, because the server has kept the valid points."""
        body = "".join(line(*one) for one in samples if self._takes_text or not isinstance(one.value, str))
        url, params = urlsplit(self.address.url), None
        if not url.path.endswith("/write"):
            url, params = url._replace(path=f"{url.path}/write"), {"db": self.address.database}
        try:
            if body:
                await self.http.request("POST", url.geturl(), params=params, content=body.encode())
        except HttpError as error:
            status, reason = (error.reply.status, _BAD_POINTS.search(error.reply.body)) if error.reply else (0, None)
            if status == 413 and (half := len(samples) // 2):
                first = await self.write(samples[:half])
                return await self.write(samples[half:]) or first
            if status == 422 or (status == 400 and reason):
                return error.message
            raise
        return None
