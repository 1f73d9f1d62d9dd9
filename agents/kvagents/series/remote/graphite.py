"""Graphite's plaintext protocol. It has no acknowledgements, no text values, and a resolution of one second."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import Any, ClassVar

from kvagents.framework import Failed
from kvagents.framework.past.track import SECOND
from kvagents.series.remote import Remote, Sample, Server, Tags, read_host
from kvagents.series.remote.names import escaped


class Graphite(Remote):
    """A batch counts as delivered once the server has read it to the end and closed the connection."""

    default_name: ClassVar[str] = "{path}"
    default_tags: ClassVar[Tags] = ()

    @classmethod
    def server(cls, store: str, attributes: Mapping[str, Any]) -> Server:
        """Read the attribute ``host``."""
        origin = read_host(attributes, 2003)
        return Server(store, origin.host, origin.port)

    async def connect(self) -> None:
        """Check that the server is reachable."""
        await self.exchange(b"")

    async def write(self, samples: Sequence[Sample]) -> None:
        """Send the numbers and booleans."""
        lines = [
            f"{_metric(name, tags)} {float(value)!r} {time // SECOND}\n"
            for name, tags, time, value in samples
            if not isinstance(value, str)
        ]
        if await self.exchange("".join(lines).encode()):
            raise Failed(
                "bad_reply", f"port {self.address.port} of {self.address.host} is not Graphite's plaintext port"
            )


@lru_cache(16_384)
def _metric(name: str, tags: Tags) -> str:
    return ";".join("=".join(escaped(text, " %;=/\\~!^{}") for text in part) for part in ((name,), *tags))
