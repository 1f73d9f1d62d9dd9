"""The keyword arguments of the blocking client, for editors and type checkers. The async client sets the defaults."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from typing import TYPE_CHECKING, TypedDict

from kvnode.transport.base import Transport

from .arguments import Expect
from .items import Omitted
from .options import Options

if TYPE_CHECKING:
    from kvnode.security.identity import Identity


class ConnectOptions(TypedDict, total=False):
    """For `connect`."""

    author: str
    patient: bool
    timeout: float
    transport: Transport | None
    random: Callable[[], float]
    options: Options | None
    login: tuple[str, str] | None
    identity: Identity | Omitted | None


class WriteOptions(TypedDict, total=False):
    """For every call that writes."""

    ack: str
    timeout: float
    author: str | None


class BatchOptions(WriteOptions, total=False):
    """For `batch`."""

    idempotent: bool


class DeleteOptions(BatchOptions, total=False):
    """For `delete`."""

    expect: Expect


class SetOptions(DeleteOptions, total=False):
    """For `set`."""

    expiry: datetime | None
    ttl: float | None
    if_changed: bool
    raw: bool


class HistoryOptions(TypedDict, total=False):
    """For `history`."""

    limit: int
    since: datetime | None


class FollowOptions(TypedDict, total=False):
    """For `follow`."""

    latest: bool
    initial: bool
    events: bool
    keys: bool
    wait_s: float
    batch: float
    allow_older: bool


class HoldOptions(TypedDict, total=False):
    """See :meth:`Client.hold`."""

    timeout: float
    author: str | None


class CommandOptions(TypedDict, total=False):
    """See :meth:`Client.command`."""

    timeout: float
    ttl: float | None
    author: str | None
