"""The client: read, write and watch a kvnode cluster from asyncio or trio.

::

    async with connect(author="me") as kv:
        await kv.set("home.attic.temp", 21.5)
        print((await kv.get("home.attic.temp")).value)
        async with kv.watch("home") as changes:
            async for change in changes:
                print(change)

:mod:`kvnode.client.sync` is the same for programs without an event loop.
"""

from importlib import import_module
from importlib.util import find_spec
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from kvnode.core.path import Path, Pattern
    from kvnode.model.outcomes import Outcome, Result
    from kvnode.model.quality import Verdict
    from kvnode.model.sources import Quality
    from kvnode.transport.address import DEFAULT_PORT, Address, AddressError, parse_address

    from . import errors
    from .api import Client
    from .arguments import Expect
    from .changes import ChangesStream
    from .errors import (
        AckTimeout,
        CasFailed,
        Closed,
        KvError,
        LockLost,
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
    from .locks import Lock
    from .mirror import LiveMirror, Unfit, Update
    from .options import Options
    from .outline import Child
    from .points import PointState
    from .reconnect import connect
    from .resume import Item
    from .saved_watch import SavedWatch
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
    "Lock",
    "LockLost",
    "NotFound",
    "Omitted",
    "Options",
    "Outcome",
    "Path",
    "Pattern",
    "PointState",
    "ProtocolError",
    "Put",
    "Quality",
    "Reading",
    "Recorded",
    "Refused",
    "Result",
    "SavedWatch",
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

_PUBLIC: Final = {
    "kvnode.core.path": "Path Pattern",
    "kvnode.model.outcomes": "Outcome Result",
    "kvnode.model.quality": "Verdict",
    "kvnode.model.sources": "Quality",
    "kvnode.transport.address": "DEFAULT_PORT Address AddressError parse_address",
    ".api": "Client",
    ".arguments": "Expect",
    ".changes": "ChangesStream",
    ".errors": "AckTimeout CasFailed Closed KvError LockLost NotFound ProtocolError "
    "Refused StoreUnavailable Unavailable",
    ".follow": "FollowItem FollowStream",
    ".history": "History Recorded",
    ".holds": "Hold",
    ".items": "ABSENT MISSING OMITTED Absent Change Del EventItem EventsLost "
    "Gap Omitted Put Reading Sibling Undecodable Unrecorded Uptodate Written",
    ".locks": "Lock",
    ".mirror": "LiveMirror Unfit Update",
    ".options": "Options",
    ".outline": "Child",
    ".points": "PointState",
    ".reconnect": "connect",
    ".resume": "Item",
    ".saved_watch": "SavedWatch",
    ".streams": "BackupStream DumpRow DumpStream EventStream TreeStream WatchStream",
}
"""The names by module. They are imported on first use, because ``kv get`` must start quickly."""

if not TYPE_CHECKING:

    def __getattr__(name: str) -> Any:
        for module, names in _PUBLIC.items():
            if name in names.split():
                globals()[name] = getattr(import_module(module, __name__), name)
                return globals()[name]
        if not name.startswith("_") and find_spec(f"{__name__}.{name}") is not None:
            return import_module(f"{__name__}.{name}")
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")

    def __dir__() -> list[str]:
        return sorted({*globals(), *__all__})
