"""Transports have code of their own for each event loop."""

from tests.support.loops import anyio_backend

__all__ = ["anyio_backend"]
