"""Graphite's plaintext protocol. It has no acknowledgements, no text values, and a resolution of one second."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import Any, ClassVar, Final

from kvagents.framework import Failed, shown
from kvagents.framework.past.track import SECOND
from kvagents.series.remote import Remote, Sample, Server, Tags, read_host
from kvagents.series.remote.names import escaped

LONGEST_METRIC: Final = 16_000
"""Carbon hangs up on a line of over 16 384 bytes, and loses the rest of the batch."""
LONGEST_FILE_NAME: Final = 255


class Graphite(Remote):
    """A batch counts as delivered once the server has read it to the end and closed the connection."""

    default_name: ClassVar[str] = "{path}"
    default_tags: ClassVar[Tags] = ()
    reserved_tags = ("name",)

    @classmethod
    def server(cls, store: str, attributes: Mapping[str, Any]) -> Server:
        """Read the attribute ``host``."""
        origin = read_host(attributes, 2003)
        return Server(store, origin.host, origin.port)

    async def connect(self) -> None:
        """Check that the server is reachable."""
        await self.exchange(b"")

    async def write(self, samples: Sequence[Sample]) -> str | None:
        """Send the numbers and booleans. Carbon does not say if a name is too long for it, so that is reported here."""
        lines = []
        loss = None
        for name, tags, time, value in samples:
            if isinstance(value, str):
                continue
            metric = _metric(name, tags)
            if _is_too_long(metric):
                loss = f"the name {shown(name)} is too long for Graphite; set a shorter name"
            if len(metric) <= LONGEST_METRIC:  # other servers with this protocol need no file for it
                lines.append(metric + f" {float(value)!r} {time // SECOND}\n".encode())
        if await self.exchange(b"".join(lines)):
            raise Failed(
                "bad_reply", f"port {self.address.port} of {self.address.host} is not Graphite's plaintext port"
            )
        return loss


def _is_too_long(metric: bytes) -> bool:
    """Carbon names a folder or file after each part of a metric, unless that has tags."""
    if len(metric) > LONGEST_METRIC:
        return True
    if b";" in metric:
        return False
    *folders, stem = metric.split(b".")
    return any(len(name) > LONGEST_FILE_NAME for name in (*folders, stem + b".wsp"))


@lru_cache(16_384)
def _metric(name: str, tags: Tags) -> bytes:
    return ";".join("=".join(escaped(text, " %;=/\\~!^{}") for text in part) for part in ((name,), *tags)).encode()
