"""The time zone of this machine."""

from __future__ import annotations

import os
from contextlib import suppress
from zoneinfo import ZoneInfo


def local_zone() -> str:
    """Return the zone's name, or ``UTC`` if it has none."""
    for name in (os.environ.get("TZ", "").lstrip(":"), os.path.realpath("/etc/localtime").partition("zoneinfo/")[2]):
        with suppress(KeyError, ValueError, OSError):
            return ZoneInfo(name.removeprefix("posix/").removeprefix("right/")).key
    return "UTC"
