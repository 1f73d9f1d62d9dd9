"""The history of a run: client requests and replies, watch items, and injected faults.

The file has one JSON object per line, in time order. As in Jepsen's histories (Kingsbury), an *invoke* is answered by
*ok*, *fail* (no effect) or *info* (outcome unknown). An additional answer, *stands*, means that the write was applied
but did not reach its ack level. Times are nanoseconds on one clock. Each value is written only once, so it identifies
its write. Dots have the text form of ``kv dump``, INCARNATION:TICK.

Like the checker, this module is independent of the rest of kvnode.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import IO, Final, Self

import msgspec

LAZY_MS: Final = 2_000
"""The time within which the nodes of a run store lazy writes."""
TOOLS: Final = "tools"
"""The subtree of the tools, which has records and laws of its own."""
COUNTERS: Final = f"{TOOLS}.count"
MAPS: Final = f"{TOOLS}.map"
MIRRORED: Final = f"{TOOLS}.mirror"
TRANSFERS: Final = f"{TOOLS}.transfer"
SIDES: Final = ("a", "z")
"""A ledger has ``SIDE.LEDGER.amount`` on both sides, and ``SIDE.LEDGER.item`` on one; see :mod:`.transfers`."""
SUMS: Final = f"{TRANSFERS}.sum"
"""Has a counter for each ledger."""
LEDGER_TOTAL: Final = 1_000_000


class WriteOf(msgspec.Struct, frozen=True, omit_defaults=True):
    """One write of an operation.

    A value of None deletes. `expect` holds the dots of a compare-and-set: empty for "no value", None for no condition.
    """

    path: str
    value: str | None
    expect: tuple[str, ...] | None = None


class _Record(msgspec.Struct, frozen=True, omit_defaults=True, tag=str.lower):
    """Base of all records."""

    at: int


class Invoke(_Record, frozen=True):
    """A request to `node`, either to apply `writes` atomically or to read `path`."""

    op: int
    client: str
    node: str
    writes: tuple[WriteOf, ...] = ()
    ack: str = ""
    path: str = ""


class Ok(_Record, frozen=True):
    """A success, with the dots written or the values read, by dot. `stale` means that the node was catching up."""

    op: int
    dots: tuple[str, ...] = ()
    live: Mapping[str, str] = {}
    stale: bool = False
    conflict: bool = False


class Stands(_Record, frozen=True):
    """The writes were made under these dots; their ack level was not reached in time."""

    op: int
    dots: tuple[str, ...]


class Fail(_Record, frozen=True):
    """A failure that had no effect."""

    op: int
    code: str


class Info(_Record, frozen=True):
    """A failure with an unknown outcome."""

    op: int
    code: str


class Watching(_Record, frozen=True):
    """The start of a watch on the subtree `scope`. With `latest`, it asked for the latest values only."""

    watch: int
    node: str
    scope: str
    latest: bool = False


class Seen(_Record, frozen=True):
    """A change received by a watch: the path's live values, by dot."""

    watch: int
    path: str
    live: Mapping[str, str] = {}


class Mark(_Record, frozen=True):
    """A watch received ``uptodate`` or ``gap``. ``final`` marks the end of the run, when it must be complete."""

    watch: int
    what: str
    why: str = ""


class Fault(_Record, frozen=True):
    """A node's ``kill``, ``start``, ``stop``, ``cont``, ``restore`` or ``new disk``, or the ``cuts`` now in force."""

    what: str
    node: str = ""
    cuts: tuple[tuple[str, str], ...] = ()


class Added(_Record, frozen=True):
    """An addition of 16 to the power of `digit`. Its `outcome` is ``ok``, ``fail`` or ``info``."""

    node: str
    path: str
    digit: int
    outcome: str
    code: str = ""
    is_on_disk: bool = False


class Counted(_Record, frozen=True):
    """A counter's total in hexadecimal, or an error `code`, asked for at `start`.

    A `final` one was read after the nodes agreed.
    """

    node: str
    path: str
    total: str
    code: str = ""
    final: bool = False
    start: int = 0


class Moved(_Record, frozen=True):
    """A transfer within a ledger was applied."""

    node: str
    ledger: str


class Listed(_Record, frozen=True):
    """The paths and values of the ledgers in one ``listing`` or ``dump``, or the ``sums`` of some of their counters.

    `is_behind` means that the node said that it was catching up.
    """

    node: str
    how: str
    rows: tuple[tuple[str, int], ...]
    is_behind: bool = False


class Updated(_Record, frozen=True):
    """An update that sets a new key in a map. See :class:`Added` for the `outcome`."""

    node: str
    path: str
    key: str
    outcome: str


class Held(_Record, frozen=True):
    """A lock was held from `start` until now. If it `is_shared`, clients of other nodes compete for it too."""

    start: int
    node: str
    path: str
    token: int
    is_shared: bool = False


class Retired(_Record, frozen=True):
    """A mirrored path is about to be deleted."""

    path: str


class Stored(_Record, frozen=True):
    """A write to a mirrored path (None for its delete) was acknowledged, so no fault may lose it."""

    path: str
    value: int | None


class Shown(_Record, frozen=True):
    """A running reader has got a value at a mirrored path (None for a delete). A message must not come twice."""

    reader: str
    path: str
    value: int | None
    is_message: bool = False


class Copied(_Record, frozen=True):
    """The nodes agree, and a running reader should show what they have."""

    reader: str


class Resumed(_Record, frozen=True):
    """A run of the watch with a state file: the values that it reported (None for a delete), and any error `code`."""

    node: str
    changes: tuple[tuple[str, int | None], ...] = ()
    code: str = ""
    is_file_changed: bool = False
    allows_older: bool = False
    final: bool = False


class BecameCurrent(_Record, frozen=True):
    """A node called itself current after a start. `has_probe` means that it had a write from while it was down."""

    node: str
    is_cut: bool
    is_alone: bool
    has_probe: bool


ToolRecord = (
    Added | Counted | Moved | Listed | Updated | Held | Retired | Stored | Shown | Copied | Resumed | BecameCurrent
)
Record = Invoke | Ok | Stands | Fail | Info | Watching | Seen | Mark | Fault | ToolRecord

_encoder: Final = msgspec.json.Encoder()
_decoder: Final[msgspec.json.Decoder[Record]] = msgspec.json.Decoder(Record)


class History:
    """Writes a history to a file. `clock` returns monotonic nanoseconds."""

    def __init__(self, path: Path, clock: Callable[[], int]) -> None:
        self._file: IO[bytes] = path.open("wb")
        self._clock: Final = clock
        self._numbers = 0
        self.counts: dict[str, int] = {}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self._file.close()

    @property
    def now(self) -> int:
        """The current time in nanoseconds."""
        return self._clock()

    def number(self) -> int:
        """Return a new id for an operation or a watch."""
        self._numbers += 1
        return self._numbers

    def add(self, record: Record) -> None:
        """Append a record; its time is :attr:`now`, or shortly before."""
        kind = type(record).__name__.lower()
        self.counts[kind] = self.counts.get(kind, 0) + 1
        self._file.write(_encoder.encode(record) + b"\n")


def read_history(path: Path) -> Iterator[Record]:
    """Read the records of a file. Raises msgspec.ValidationError for an invalid record."""
    with path.open("rb") as lines:
        yield from map(_decoder.decode, lines)
