"""Warns of calls that are valid, but probably not what the program means."""

from __future__ import annotations

import logging
from functools import lru_cache


@lru_cache(maxsize=256)
def warn_once(message: str) -> None:
    """Log a warning, unless it is a recent one. Without a logging configuration, it goes to standard error."""
    logging.getLogger("kvnode.client").warning("%s", message)
