"""Finds out whether a device ignores its commands because its login may not read them."""

from __future__ import annotations

from contextlib import suppress
from typing import Any, Final

from kvagents.framework import Link
from kvagents.framework.toolbox.topics import EXACT
from kvagents.mqtt.fields import NOTHING
from kvagents.mqtt.tree.paths import how_to_allow, topic_of
from kvnode.client import KvError
from kvnode.core.path import Path
from kvnode.model.outcomes import unmarked


class DeviceLogin:
    """The login with which the device of a binding reports. The broker names it in the `author` of each message."""

    def __init__(self, link: Link) -> None:
        self._link: Final = link
        self.author = ""
        self._last_command: Any = NOTHING

    async def note_command(self, command_path: Path, value: Any) -> None:
        """Check the login's right once a command is repeated, and explain the error that may follow."""
        is_repeated = value == self._last_command
        self._last_command = value
        program, _, user = unmarked(self.author).partition("/")
        if not is_repeated or program != EXACT or not user:
            return
        explanation = ""
        with suppress(KvError):
            if await self._lacks_right(user, command_path):
                topic = topic_of(command_path) or ""
                explanation = f"its login {user} may not read {topic}{how_to_allow(user, 'read', topic)}"
        self._link.explain_commands(explanation)

    async def _lacks_right(self, user: str, command_path: Path) -> bool:
        """A login of a password file has no grants, and needs none."""
        if await self._link.kv.trust.may(user, [command_path]) == [True]:
            return False
        rights = await self._link.kv.trust.rights(user)
        return bool(rights.rules)
