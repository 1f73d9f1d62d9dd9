"""Tells a program what it probably means, by a warning or by refusing a form in which a stream cannot be used.

Type checkers do not see the refusing methods, so they still report such a use.
"""

from __future__ import annotations

import logging
from functools import lru_cache
from typing import TYPE_CHECKING, Final

_ASYNC_FORM: Final = "write `async with kv.METHOD(...) as items:`, and inside it `async for item in items:`"
_BLOCKING_FORM: Final = "write `for item in kv.METHOD(...):`, or use kvnode.client.connect() in async code"


@lru_cache(maxsize=256)
def warn_once(message: str) -> None:
    """Log a warning, unless it is a recent one. Without a logging configuration, it goes to standard error."""
    logging.getLogger("kvnode.client").warning("%s", message)


def not_open() -> RuntimeError:
    """Build the error for a stream or mirror that is read without its block."""
    return RuntimeError(f"this stream or mirror has not been opened; {_ASYNC_FORM}")


def opened_before() -> RuntimeError:
    """Build the error for a second block around one stream or mirror."""
    return RuntimeError("a stream or mirror can be opened only once; call the client again for a new one")


class AsyncOnly:
    """A base for the streams of the async client."""

    if not TYPE_CHECKING:

        def _refuse(self, *_):
            raise TypeError(f"this stream belongs to the async client; {_ASYNC_FORM}")

        __iter__ = __next__ = __enter__ = __exit__ = __await__ = _refuse


class BlockingOnly:
    """A base for the streams of the blocking client."""

    if not TYPE_CHECKING:

        def _refuse(self, *_):
            raise TypeError(f"this stream belongs to the blocking client; {_BLOCKING_FORM}")

        __aiter__ = __anext__ = __aenter__ = __aexit__ = __await__ = _refuse
