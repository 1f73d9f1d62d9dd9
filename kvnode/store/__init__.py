"""Storage for replicas, on disk or in memory. See :mod:`kvnode.store.base` for the guarantees."""

from __future__ import annotations

from .base import (
    NoStore,
    Store,
    StoreDamaged,
    StoreError,
    StoreExists,
    StoreFull,
    StoreIOError,
    StoreLocked,
    StoreReadOnly,
    StoreTooNew,
)
from .memory import MemoryDisk, MemoryStore, Snapshot
from .sqlite import SqliteStore
from .wal_store import WalStore

__all__ = [
    "MemoryDisk",
    "MemoryStore",
    "NoStore",
    "Snapshot",
    "SqliteStore",
    "Store",
    "StoreDamaged",
    "StoreError",
    "StoreExists",
    "StoreFull",
    "StoreIOError",
    "StoreLocked",
    "StoreReadOnly",
    "StoreTooNew",
    "WalStore",
]
