"""Remembers which cluster has answered at an address, as ssh does, so that a password never goes to another one.

Each line of the file has an address and the ID of its cluster in hex. Other lines are ignored.
"""

from __future__ import annotations

import logging
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from kvnode.data.system.user_folders import config_home
from kvnode.security.token_text import cluster_of_token
from kvnode.transport.address import Address

from .errors import unavailable

_LINE: Final = re.compile(r"^(\S+)[ \t]+([0-9a-f]{32})[ \t]*$", re.MULTILINE)

_unsaved: Final[dict[Path, dict[str, str]]] = {}
"""For each file that cannot be written, what this process remembers instead."""

_log: Final = logging.getLogger(__name__)


class ExpectedCluster:
    """The cluster that may be sent the password or token `secret`, at any of a client's addresses."""

    def __init__(self, secret: str, environ: Mapping[str, str]) -> None:
        self._in_token: Final = cluster_of_token(secret)
        self._file: Final = config_home(environ) / "kvnode" / "known-clusters"

    def check(self, cluster: bytes, address: Address, addresses: Sequence[Address]) -> None:
        """Raise Unavailable if the wrong cluster answers at `address`. A new one must match the other `addresses`."""
        refusal = f"{address} belongs to the cluster {cluster.hex()}"
        if self._in_token is not None:
            if cluster != self._in_token:
                raise unavailable(
                    f"{refusal}, so it was not sent this token of {self._in_token.hex()}; "
                    "if you have renewed the cluster's keys, make a new token with kv user token"
                )
            return
        known = self._known()
        places = [str(address)] if str(address) in known else map(str, addresses)
        expected = sorted({known[place] for place in places if place in known})
        if not expected or cluster.hex() in expected:
            return
        cure = f"delete the lines with {expected[0]} from {self._file}"
        if self._file in _unsaved and expected[0] in _unsaved[self._file].values():
            cure = "restart this program"
        raise unavailable(
            f"{refusal}, not to {expected[0]} as before, so it was not sent the password; "
            f"if you have renewed the cluster's keys or replaced it, {cure}"
        )

    def remember(self, cluster: bytes, address: Address) -> None:
        """Note the cluster that has accepted the login."""
        if self._in_token is not None or str(address) in self._known():
            return
        try:
            self._file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            with self._file.open("a+b") as file:  # several programs may append at once
                file.seek(max(file.tell() - 1, 0))
                separator = "" if file.read(1) in (b"", b"\n") else "\n"
                file.write(f"{separator}{address} {cluster.hex()}\n".encode())
        except OSError as error:
            _unsaved.setdefault(self._file, {})[str(address)] = cluster.hex()
            _log.warning(
                "cannot remember the cluster at %s in %s (%s), so the next run will send its password unchecked; "
                "use a token from kv user token instead",
                address,
                self._file,
                error.strerror,
            )

    def _known(self) -> dict[str, str]:
        """Return the cluster for each address. The file is read each time, so that a correction needs no restart."""
        try:
            text = self._file.read_text("utf-8", "replace")
        except OSError:
            text = ""
        return _unsaved.get(self._file, {}) | dict(reversed(_LINE.findall(text)))
