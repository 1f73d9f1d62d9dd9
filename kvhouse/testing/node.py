"""A real node that is secured as by ``kv up``, for the tests of an agent in real time."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path as FilePath
from typing import Any, Final

import anyio

from kvagents.framework.kind import AgentKind
from kvagents.framework.tree.reads import values_below
from kvnode.cli.connecting.address import is_served
from kvnode.client import connect
from kvnode.core.path import Path
from kvnode.testing.processes import START_TIMEOUT_S, NodeProcess

from .files import derived_rights, installed
from .trust import Authority


class HouseNode(NodeProcess):
    """Its `address` is the owner's socket. Each agent gets its own from :meth:`apply`."""

    def __init__(self, name: str, folder: FilePath) -> None:
        super().__init__(name, folder, socket=folder / "owner.sock", args=["--user-socket", f"*:600={folder}/*.sock"])
        self._folder: Final = folder
        self._authority: Final = Authority()
        self._authority.invite_node(name, self.data)

    async def apply(self, kind: AgentKind[Any], name: str, attributes: Mapping[str, Any]) -> str:
        """Set an agent's own entry, and return an address with the rights that a house file of its entries gives it.

        The node must be running.
        """
        root, user = Path(("agent", kind.kind, name)), f"{kind.kind}-{name}"
        async with connect(self.address, patient=True) as kv:
            entries = await values_below(kv, root) | {root: dict(attributes)}
            with installed({kind.kind: lambda: kind}):
                self._authority.grant(derived_rights([root], entries))
            self._authority.add_agent(user)
            await kv.trust.put(self._authority.trust)
            await kv.set(root, entries[root])
        socket = self._folder / f"{user}.sock"
        with anyio.fail_after(START_TIMEOUT_S):
            while not is_served(socket):  # noqa: ASYNC110  # the node does not announce it
                await anyio.sleep(0.01)
        return f"unix:{socket}"
