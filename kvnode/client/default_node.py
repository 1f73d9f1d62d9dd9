"""Finds the node and the key for a client that is given none, in the places where ``kv`` finds them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from kvnode.data.system.user_folders import node_socket, own_key_folder, sandbox
from kvnode.service import local_node as search
from kvnode.service.containers import linked_variables
from kvnode.service.errors import UNREACHABLE, ServiceError

from .errors import refused, unavailable

if TYPE_CHECKING:
    from kvnode.security.identity import Identity


def default_node(environ: Mapping[str, str], *, has_credentials: bool) -> str:
    """Return ``KV_NODE``, else the node on this machine. Raises Refused, or Unavailable for another user's node.

    A program with credentials of its own gets the port: on a socket, it would have all rights in place of its own.
    """
    if address := environ.get("KV_NODE"):
        return address
    environ = _with_containers(environ)
    is_port_ours = sandbox(environ) is None and node_socket(environ) is None
    if has_credentials and is_port_ours:
        return search.DEFAULT_ADDRESS
    try:
        return search.local_node(environ)
    except ServiceError as error:
        if is_port_ours and search.answers(search.DEFAULT_ADDRESS):  # of several nodes, that is the usual one
            return search.DEFAULT_ADDRESS
        if error.exit_code == UNREACHABLE:
            raise unavailable(str(error)) from None
        raise refused("bad_request", str(error)) from None


def default_identity(environ: Mapping[str, str]) -> Identity | None:
    """Load this user's key, if there is one. Raises Refused if its files are damaged or unreadable."""
    from .identity import identity_in

    try:
        return identity_in(own_key_folder(_with_containers(environ)))
    except (ValueError, OSError) as error:
        raise refused("login_required", f"this cluster is secured, and your key is unusable: {error}") from None


def _with_containers(environ: Mapping[str, str]) -> Mapping[str, str]:
    try:
        return {**environ, **linked_variables(environ)}
    except ServiceError as error:
        raise refused("bad_request", str(error)) from None
