"""Chooses the node for a client that is given no address."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from kvnode.data.system.user_folders import SANDBOX, node_socket, sandbox
from kvnode.service.containers import linked_variables
from kvnode.service.errors import ServiceError

from .errors import refused

LOOPBACK: Final = "127.0.0.1:27590"


def default_node(environ: Mapping[str, str]) -> str:
    """Return ``KV_NODE``, else the socket of this user's containers, else the usual port. Raises Refused."""
    if address := environ.get("KV_NODE"):
        return address
    if sandbox(environ):  # the others are the real house's
        raise refused("bad_request", f"with {SANDBOX}, give an address or set KV_NODE")
    try:
        socket = node_socket({**environ, **linked_variables(environ)})
    except ServiceError as error:
        raise refused("bad_request", str(error)) from None
    return LOOPBACK if socket is None else f"unix:{socket}"
