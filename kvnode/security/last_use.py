"""Records the day on which each login was last used, at ``@.used.LOGIN.DAY``. Pure.

The day is part of the path, and the value is always the same, so the hosts of a split cluster leave no conflict.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from datetime import date
from hashlib import sha256
from typing import Any, Final

from kvnode.core.path import Path

USED: Final = Path(("@", "used"))


def place_of(user: str, login: Mapping[str, Any] | None) -> Path:
    """Return the path above the record of a login, or of the key in a user's statement.

    None stands for a login in a broker's password file. A new secret gets a new place.
    """
    secret = None if login is None else login.get("hash") or login.get("key")
    return USED / (sha256(ascii((user, secret)).encode()).hexdigest()[:16],)


def writes_for(place: Path, stored: Iterable[Path], today: date) -> dict[Path, bool | None]:
    """Return the writes that record a use, given the entries below its place. None deletes."""
    record = place / (today.isoformat(),)
    earlier = list(stored)
    return {} if record in earlier else {**dict.fromkeys(earlier), record: True}


class DueUses:
    """Lets the first use of each login through, once a day."""

    def __init__(self) -> None:
        self._day = date.min
        self._seen: Final[set[Path]] = set()

    def is_first(self, place: Path, today: date) -> bool:
        """Note a use, and return True if it is to be recorded."""
        if today != self._day:
            self._day = today
            self._seen.clear()
        is_first = place not in self._seen
        self._seen.add(place)
        return is_first
