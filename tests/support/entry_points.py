"""Reads the entry points once. Each ``kv`` would read the metadata of all installed packages, often several times."""

from __future__ import annotations

import importlib.metadata
import os
import sys
from functools import cache
from typing import Any

_UNCACHED = importlib.metadata.entry_points


def cache_entry_points() -> None:
    """From now on, read them again only when a folder of ``sys.path`` has changed."""
    importlib.metadata.entry_points = _entry_points


def _modified(folder: str) -> int:
    return os.stat(folder).st_mtime_ns if os.path.exists(folder) else 0


def _entry_points(**selection: str) -> Any:
    return _read_entry_points(tuple((folder, _modified(folder)) for folder in sys.path), **selection)


@cache
def _read_entry_points(folders: object, **selection: str) -> Any:
    return _UNCACHED(**selection)
