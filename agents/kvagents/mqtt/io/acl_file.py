"""An ACL file that is reloaded when it changes."""

from __future__ import annotations

import logging
from pathlib import Path as FilePath
from typing import Final, Self

import anyio

from kvagents.framework import CannotServe
from kvagents.mqtt.mosquitto_acl import Acl
from kvagents.mqtt.mosquitto_conf import text_of

log: Final = logging.getLogger(__name__)

POLL_S: Final = 2.0


class AclFile:
    """The rules of the file's last valid version."""

    def __init__(self, path: FilePath, data: bytes) -> None:
        self._path: Final = anyio.Path(path)
        self._data = data
        self._acl = Acl(text_of(data))

    @classmethod
    async def open(cls, path: FilePath) -> Self:
        """Read the file. Raises CannotServe."""
        try:
            return cls(path, await anyio.Path(path).read_bytes())
        except (OSError, ValueError) as error:
            raise CannotServe(f"{path}: {error.strerror if isinstance(error, OSError) else error}") from None

    def may(self, user: str, client: str, topic: str, *, write: bool) -> bool:
        """See :class:`~kvagents.mqtt.session.upstream.TopicRules`."""
        return self._acl.may(user, client, topic, write=write)

    async def follow(self) -> None:
        """Reload the file until cancelled."""
        reported = ""
        while True:
            await anyio.sleep(POLL_S)
            try:
                data = await self._path.read_bytes()
                if data != self._data:
                    self._acl, self._data, reported = Acl(text_of(data)), data, ""
            except (OSError, ValueError) as error:
                if str(error) != reported:
                    log.error("cannot read the ACL file, keeping the previous rules: %s", error)
                reported = str(error)
