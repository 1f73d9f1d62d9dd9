"""Notifications to whatever runs this process: systemd (sd_notify(3)), or ``kv up``, which takes the same on a pipe."""

from __future__ import annotations

import logging
import os
import socket
from collections.abc import Mapping
from typing import Final

PIPE_VARIABLE: Final = "KV_NOTIFY_FD"

_log: Final = logging.getLogger(__name__)


class ServiceManager:
    """The channel to the service manager named in the environment. Without one, :meth:`tell` does nothing.

    `watchdog_s` is the longest keep-alive interval: half the manager's timeout, or None without a watchdog.
    """

    def __init__(self, env: Mapping[str, str] = os.environ, pid: int | None = None) -> None:
        self._address: Final = _socket_address(env.get("NOTIFY_SOCKET", ""))
        is_meant = env.get("WATCHDOG_PID", "") in ("", str(os.getpid() if pid is None else pid))
        pipe = env.get(PIPE_VARIABLE, "")
        self._pipe: Final = int(pipe) if is_meant and pipe.isdigit() else None
        usec = env.get("WATCHDOG_USEC", "")
        is_watched = is_meant and (self._address or self._pipe) and usec.isdigit() and int(usec)
        self.watchdog_s: Final = int(usec) / 2e6 if is_watched else None

    def tell(self, *states: str) -> None:
        """Send states such as ``READY=1``. Does not fail if the manager is not listening."""
        message = "\n".join(" ".join(state.splitlines()) for state in states).encode(errors="replace")
        try:
            if self._pipe is not None:
                os.write(self._pipe, message + b"\n")
            elif self._address is not None:
                with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
                    sender.setblocking(False)
                    sender.sendto(message, self._address)
        except OSError as err:
            _log.debug("cannot notify the service manager", extra={"why": str(err)})


def _socket_address(text: str) -> str | None:
    """Parse a socket path or, with a leading ``@``, an abstract socket name. Return None for anything else."""
    if text.startswith("@"):
        return "\0" + text[1:]
    return text if text.startswith("/") else None
