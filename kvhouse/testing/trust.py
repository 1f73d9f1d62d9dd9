"""The keys of a secured house. Whatever is signed reaches all nodes at once, even across a cut."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path as FilePath
from typing import Any, Final

from kvnode.cli.trust.admission import issue_key, new_cluster
from kvnode.security.identity import Identity
from kvnode.security.keys import PrivateKey
from kvnode.security.logins import new_token
from kvnode.security.statements import GRANT, LOGIN, NODE, USER

GROUP: Final = "house-"
OWNER: Final = "user"
"""The operator who lives in the house."""


class Authority:
    """The admin of a cluster."""

    def __init__(self) -> None:
        self._key, self.trust = new_cluster(b"the recovery code of a test")
        self._nodes: Final[list[Identity]] = []
        self._agents: Final[dict[str, PrivateKey]] = {}
        self.trust.sign(self._key, USER, OWNER, {"operator": True}, 0)

    def invite_node(self, name: str, folder: FilePath) -> Identity:
        """Put a node's key into its data folder."""
        key = issue_key(self.trust, self._key, NODE, name, {})
        self._publish()
        return Identity.create(folder, key, self.trust.copy())

    def admit_node(self, name: str, folder: FilePath) -> Identity:
        """Give a key to a node that runs in this process, and keep it up to date."""
        self._nodes.append(self.invite_node(name, folder))
        return self._nodes[-1]

    def add_agent(self, user: str) -> PrivateKey:
        """Add the user of an agent, unless it exists, and return its key. All instances of the agent share it."""
        if user not in self._agents:
            self._agents[user] = issue_key(self.trust, self._key, USER, user, {"groups": [GROUP + user]})
            self._publish()
        return self._agents[user]

    def admit_agent(self, user: str, folder: FilePath) -> None:
        """Put the key of an agent's user into its data folder."""
        Identity.create(folder, self.add_agent(user), self.trust)

    def issue_token(self) -> str:
        """Give the owner a new token for the page, and return it."""
        token, login = new_token()
        self.trust.sign(self._key, LOGIN, f"{OWNER}.page", login, 0)
        self._publish()
        return token

    def grant(self, rights: Mapping[str, Any]) -> None:
        """Replace the rules of these users."""
        for user, rules in rights.items():
            if self.trust.value(GRANT, GROUP + user) != {"rules": rules}:
                self.trust.sign(self._key, GRANT, GROUP + user, {"rules": rules}, 0)
        self._publish()

    def _publish(self) -> None:
        for node in self._nodes:
            node.take(self.trust)
