"""Client errors, each with a stable code.

=================== ==================== ==================================================================
class               code                 meaning
=================== ==================== ==================================================================
NotFound            ``not_found``        there is no value at the path
CasFailed           ``cas_failed``       the entry is no longer as it was read; `dots` is what is there
AckTimeout          ``ack_timeout``      the write was applied as `dot`; the ack level was not reached in time
StoreUnavailable    ``store_unavailable``  the node's disk is failing; `dots` are the writes that were still applied
Unavailable         ``unavailable``      no node could be reached, or it went away; see `outcome`
Unavailable         ``timeout``          the node did not answer in time; see `outcome`
Unavailable         ``stopping``, ``overloaded``  the node cannot accept the call now; nothing was done
Unavailable         ``behind``           the node lacks changes that a resumed watch has already seen
Unavailable         ``snapshot_gone``    a listing could not keep its moment; start it again
LockLost            ``lock_lost``        a lock was lost before its block had ended
Closed              ``closed``           the client, or the stream, was closed here
ProtocolError       ``protocol_error``   the other side is not a node, or speaks another version
Refused             any other            the node refused: ``too_large``, ``reserved``, ``bad_value``, ``bad_path``,
                                         ``bad_request``, ``limit``, ``still_linked``, ``internal`` ...;
                                         ``no_history``, ``ambiguous``: no version, or no single one, to restore;
                                         ``read_only``: the point takes no commands, or no plain write;
                                         ``too_old``: it does not know this request yet
=================== ==================== ==================================================================
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Final

from kvnode.core.ticks import Dot

UNKNOWN: Final = "unknown"
"""The outcome of a write that was sent but not answered. It may or may not have been applied."""
NOT_DONE: Final = "not_done"
"""The outcome of a call that certainly had no effect."""


class KvError(Exception):
    """The base of all client errors. `code` is stable, `message` is one line, and `fields` has the details."""

    def __init__(self, code: str, message: str, fields: Mapping[str, Any] | None = None) -> None:
        super().__init__(message)
        self.code = code
        self.message = message
        self.fields: dict[str, Any] = dict(fields or {})

    def __reduce__(self) -> tuple[Any, ...]:
        return _blank, (type(self), self.args), vars(self)

    @property
    def dots(self) -> tuple[Dot, ...]:
        """The IDs of the writes that the error refers to."""
        return _dots(self.fields.get("dots", ()))


class NotFound(KvError):
    """The path has no value."""


class Refused(KvError):
    """The node or the client refused the call. Nothing was changed."""


class CasFailed(Refused):
    """The entry was not as expected. `dots` identifies its current versions."""


class AckTimeout(KvError):
    """The value was written, but did not reach its ack level in time. Do not repeat the write."""

    @property
    def dot(self) -> Dot:
        """The ID of the write, or of the first one in a batch."""
        return self.dots[0]

    @property
    def missing(self) -> tuple[str, ...]:
        """The members that have not acknowledged it."""
        return tuple(self.fields.get("missing", ()))


class StoreUnavailable(KvError):
    """The node's disk is failing. The writes in `dots` still exist in its memory and on its peers."""


class Unavailable(KvError):
    """No node answered."""

    @property
    def outcome(self) -> str:
        """``"not_done"`` if the call had no effect, ``"unknown"`` if the write may have been applied."""
        return str(self.fields.get("outcome", NOT_DONE))


class LockLost(KvError):
    """A lock was lost before its block had ended."""


class Closed(KvError):
    """This program closed the client or the stream."""


class ProtocolError(KvError):
    """The other side is not a node, or has no protocol version in common with the client."""


SNAPSHOT_GONE: Final = "snapshot_gone"
_CLASSES: Final[Mapping[str, type[KvError]]] = {
    "not_found": NotFound,
    "cas_failed": CasFailed,
    "ack_timeout": AckTimeout,
    "store_unavailable": StoreUnavailable,
    "unavailable": Unavailable,
    "timeout": Unavailable,
    "stopping": Unavailable,
    "overloaded": Unavailable,
    "behind": Unavailable,
    SNAPSHOT_GONE: Unavailable,
    "lock_lost": LockLost,
    "closed": Closed,
    "protocol_error": ProtocolError,
}


def error(code: str, message: str, fields: Mapping[str, Any] | None = None) -> KvError:
    """Build the error for a code. An unknown code becomes :class:`Refused`."""
    return _CLASSES.get(code, Refused)(code, message, fields)


def unavailable(message: str, outcome: str = NOT_DONE, code: str = "unavailable") -> Unavailable:
    """Build the error for a call that got no reply."""
    return Unavailable(code, message, {"outcome": outcome})


def refused(code: str, message: str, **fields: Any) -> Refused:
    """Build the error for a call that the client itself refuses."""
    return Refused(code, message, fields)


def _blank(sort: type[KvError], args: tuple[Any, ...]) -> KvError:
    """Create an error for unpickling. Its constructor is left out, because a subclass may have other arguments."""
    return sort.__new__(sort, *args)


def _dots(found: Iterable[Any]) -> tuple[Dot, ...]:
    return tuple(Dot(str(inc), int(tick)) for inc, tick in found)
