"""Secures a running node and gives it users."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

from anyio.from_thread import start_blocking_portal

from kvnode.client import Client, connect
from kvnode.security.identity import Identity
from kvnode.security.logins import new_token
from kvnode.security.statements import GRANT, LOGIN, USER
from kvnode.testing.processes import NodeProcess
from tests.integration.test_secured_cluster import ADMIN_KEY, cluster

FAMILY = [[["home.#"], ["home.safe.#"], "read"], [["home.lamp"], [], "write"]]


def at_node(node: NodeProcess, call: Callable[[Client], Awaitable[Any]]) -> Any:
    """Make a call from another thread, which also works beside Playwright."""

    async def run() -> Any:
        async with connect(node.address) as kv:
            return await call(kv)

    with start_blocking_portal() as portal:
        return portal.call(run)


class Admin:
    def __init__(self, node: NodeProcess) -> None:
        self._node = node
        self._trust, keys = cluster(node.name)
        self._time = 10
        at_node(node, lambda kv: kv.trust.secure(keys[node.name], self._trust))

    def sign(self, kind: str, name: str, value: Any) -> None:
        self._time += 1
        self._trust.sign(ADMIN_KEY, kind, name, value, self._time)
        assert at_node(self._node, lambda kv: kv.trust.put(self._trust)) == []

    def save_key(self, folder: Path) -> Path:
        """Put the admin key where ``kv`` looks for it if `folder` is ``$XDG_CONFIG_HOME``, and return that place."""
        return Identity.create(folder / "kvnode/admin", ADMIN_KEY, self._trust).folder

    def add(self, name: str, rules: Any = FAMILY, **attributes: Any) -> str:
        """Add a user and return their token."""
        token, login = new_token()
        self.sign(USER, name, attributes)
        self.sign(GRANT, name, {"rules": rules})
        self.sign(LOGIN, f"{name}.token", login)
        return token

    def bearer(self, name: str, rules: Any = FAMILY, **attributes: Any) -> dict[str, str]:
        return {"Authorization": f"Bearer {name}:{self.add(name, rules, **attributes)}"}
