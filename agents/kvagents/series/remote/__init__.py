"""Databases that points are forwarded to.

A store is a subclass of :class:`Remote`. Packages add their own with an entry point in ``kvnode_series_stores``.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from importlib.metadata import EntryPoint
from typing import TYPE_CHECKING, Any, ClassVar, Final, NamedTuple

import anyio

from kvagents.framework import AttributeProblem, Failed, Machine, attribute_errors, shown
from kvagents.framework.past.track import Track
from kvagents.framework.toolbox.origins import ALLOW, Origin, is_allowed
from kvagents.framework.toolbox.tcp import connect_host
from kvnode.data.system.entry_points import complaint, installed
from kvnode.data.system.streams import send_eof

if TYPE_CHECKING:
    from kvagents.framework.toolbox.http_client import HttpClient

GROUP: Final = "kvnode_series_stores"
TIMEOUT_S: Final = 30.0
_BUILT_IN: Final = {
    "akumuli": "kvagents.series.akumuli.client:AkumuliStore",
    "graphite": "kvagents.series.remote.graphite:Graphite",
    "influx": "kvagents.series.remote.influx:Influx",
}

Tags = tuple[tuple[str, str], ...]


class Sample(NamedTuple):
    """A point with the name it has in the database. The time is in microseconds since 1970 UTC."""

    name: str
    tags: Tags
    time: int
    value: bool | int | float | str


@dataclass(frozen=True, slots=True)
class Server:
    """The address of a remote store."""

    store: str
    host: str
    port: int
    url: str = ""
    database: str = ""


class Remote(ABC):
    """A database client. Its methods raise Failed if the server is unreachable, and the points stay queued."""

    default_name: ClassVar[str] = "{-1}"
    default_tags: ClassVar[Tags] = (("path", "{path}"),)
    reserved_tags: ClassVar[tuple[str, ...]] = ()
    """The keys that servers of this kind refuse, or take for something else."""

    def __init__(self, server: Server, http: HttpClient, machine: Machine) -> None:
        self.address: Final = server
        self.http: Final = http
        self.machine: Final = machine

    @classmethod
    @abstractmethod
    def server(cls, store: str, attributes: Mapping[str, Any]) -> Server:
        """Read the server from the attributes of its entry. Raises AttributeProblem."""

    @abstractmethod
    async def connect(self) -> str | None:
        """Called before the first write and after each failure. Returns a warning about the server's setup, if any."""

    @abstractmethod
    async def write(self, samples: Sequence[Sample]) -> str | None:
        """Store points, which may have been sent before. Return the reason if some were rejected permanently."""

    async def exchange(self, data: bytes) -> bytes:
        """Send `data` over TCP, and wait until the server has read it all and hangs up, or replies."""
        origin = Origin("http", self.address.host, self.address.port)
        if not is_allowed(origin, self.machine.options.get(ALLOW.key, ())):
            raise Failed("not_allowed", f"{origin} is not allowed: start the agent with --allow {origin}")
        try:
            async with await connect_host(origin.host, origin.port, TIMEOUT_S) as stream:
                with anyio.fail_after(TIMEOUT_S):
                    if data:
                        await stream.send(data)
                    await send_eof(stream)
                    return await anext(stream, b"")
        except TimeoutError:
            raise Failed("timeout", f"{origin} did not answer within {TIMEOUT_S:g} s") from None
        except (OSError, anyio.BrokenResourceError):
            raise Failed("unreachable", f"{origin} cannot be reached, or broke the connection") from None


class Readable(Remote):
    """A store that can also be queried."""

    @abstractmethod
    async def read(self, name: str, tags: Tags, start: int, end: int, most: int) -> Track:
        """Return the last point before `start`, and the first `most` points from there to `end`."""


def load(store: str) -> type[Remote]:
    """Load the class of a store. Raises AttributeProblem."""
    entries = {name: EntryPoint(name, value, GROUP) for name, value in _BUILT_IN.items()}
    if store not in entries:
        entries |= {entry.name: entry for entry in installed(GROUP)}
    if store not in entries:
        raise AttributeProblem("store", f"unknown store {shown(store)}; choose from file, {', '.join(entries)}")
    try:
        found: type[Remote] = entries[store].load()
    except ImportError as error:
        raise AttributeProblem("store", complaint(entries[store], error)) from None
    return found


def read_url(url: str) -> Origin:
    """Check the attribute ``url``. Raises AttributeProblem."""
    with attribute_errors("url"):
        return Origin.of(url)


def read_host(attributes: Mapping[str, Any], port: int) -> Origin:
    """Read the attribute ``host``, with a default `port`. Raises AttributeProblem."""
    text = attributes.get("host", "")
    try:
        if "/" not in text:
            return Origin.of(f"http://{text}" if ":" in text.rpartition("]")[2] else f"http://{text}:{port}")
    except ValueError:
        pass
    raise AttributeProblem("host", f"expected the server as HOST or HOST:PORT, such as 127.0.0.1:{port}")
