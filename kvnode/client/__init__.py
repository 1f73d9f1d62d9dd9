"""The client: read, write and watch a kvnode cluster from asyncio or trio.

::

    async with connect("127.0.0.1:27590", author="me") as kv:
        await kv.set("home.attic.temp", 21.5)
        print((await kv.get("home.attic.temp")).value)
        async with kv.watch("home") as changes:
            async for change in changes:
                print(change)

:mod:`kvnode.client.sync` is the same for programs without an event loop.
"""

from kvnode.data.outcomes import Outcome, Result
from kvnode.data.quality import Verdict
from kvnode.data.sources import Quality
from kvnode.transport.address import DEFAULT_PORT, Address, AddressError, parse_address

from . import errors
from .api import Client, connect
from .arguments import Expect
from .changes import ChangesStream
from .children import Child
from .errors import (
    AckTimeout,
    CasFailed,
    Closed,
    KvError,
    NotFound,
    ProtocolError,
    Refused,
    StoreUnavailable,
    Unavailable,
)
from .follow import FollowItem, FollowStream
from .history import History, Recorded
from .holds import Hold
from .items import (
    ABSENT,
    MISSING,
    OMITTED,
    Absent,
    Change,
    Del,
    EventItem,
    EventsLost,
    Gap,
    Omitted,
    Put,
    Reading,
    Sibling,
    Undecodable,
    Unrecorded,
    Uptodate,
    Written,
)
from .mirror import LiveMirror, Unfit, Update
from .options import Options
from .points import PointState
from .resume import Item
from .streams import BackupStream, DumpRow, DumpStream, EventStream, TreeStream, WatchStream

__all__ = [
    "ABSENT",
    "DEFAULT_PORT",
    "MISSING",
    "OMITTED",
    "Absent",
    "AckTimeout",
    "Address",
    "AddressError",
    "BackupStream",
    "CasFailed",
    "Change",
    "ChangesStream",
    "Child",
    "Client",
    "Closed",
    "Del",
    "DumpRow",
    "DumpStream",
    "EventItem",
    "EventStream",
    "EventsLost",
    "Expect",
    "FollowItem",
    "FollowStream",
    "Gap",
    "History",
    "Hold",
    "Item",
    "KvError",
    "LiveMirror",
    "NotFound",
    "Omitted",
    "Options",
    "Outcome",
    "PointState",
    "ProtocolError",
    "Put",
    "Quality",
    "Reading",
    "Recorded",
    "Refused",
    "Result",
    "Sibling",
    "StoreUnavailable",
    "TreeStream",
    "Unavailable",
    "Undecodable",
    "Unfit",
    "Unrecorded",
    "Update",
    "Uptodate",
    "Verdict",
    "WatchStream",
    "Written",
    "connect",
    "errors",
    "parse_address",
]
