"""Async tests of the energy agents run in virtual time, unless they choose another backend."""

from tests.support.virtual_node import anyio_backend

__all__ = ["anyio_backend"]
