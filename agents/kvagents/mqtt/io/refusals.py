"""Finds the logins that a broker has locked out. Pure: times are in seconds of a steady clock.

Anyone can try any name, so all of them share one error, and only the latest are remembered.

One refusal may be a typing mistake. But Home Assistant tries only once, so the first one counts if the client has a
will, as only programs and devices do, or if the secret of its login has been changed.
"""

from __future__ import annotations

from typing import Final, NamedTuple

REPEATED: Final = 3
FORGET_S: Final = 3600.0
FORGET_CHANGED_S: Final = 7 * 86_400.0
"""A client that has given up after a change of its secret is still locked out, however long it is silent."""
MAX_REMEMBERED: Final = 200
MAX_NAMED: Final = 5
MAX_NAME: Final = 40


class _Attempts(NamedTuple):
    refused: int
    forget_at: float
    client: str


class Refusals:
    """The refusals since each login's last success, by user name and IP address."""

    def __init__(self) -> None:
        self._attempts: dict[tuple[str, str], _Attempts] = {}
        self._changed: Final[set[str]] = set()

    def secret_changed(self, user: str) -> None:
        """Note that a password or token of this user is no longer valid."""
        self._changed.add(user)

    def refused(self, user: str, client: str, host: str, now: float, *, has_will: bool = False) -> bool:
        """Count a refusal. Return True if that login is locked out."""
        login = user[:MAX_NAME], host
        before = self._attempts.pop(login, None)
        count = before.refused + 1 if before is not None and now < before.forget_at else 1
        if has_will or user in self._changed:
            count = REPEATED
        forget_s = FORGET_CHANGED_S if user in self._changed else FORGET_S
        self._attempts[login] = _Attempts(count, now + forget_s, client[:MAX_NAME])
        if len(self._attempts) > MAX_REMEMBERED:
            del self._attempts[next(iter(self._attempts))]
        return count >= REPEATED

    def admitted(self, user: str, client: str, host: str) -> bool:
        """Forget a client's refusals, even if it has another user name now. Return True if it had any."""
        mended = [
            (name, source)
            for (name, source), attempts in self._attempts.items()
            if source == host and (name == user[:MAX_NAME] or "" != attempts.client == client[:MAX_NAME])
        ]
        for login in mended:
            del self._attempts[login]
        return bool(mended)

    def message(self, now: float) -> str | None:
        """Describe the logins that are locked out, if there are any."""
        logins = []
        for (user, host), attempts in sorted(self._attempts.items()):
            if attempts.refused >= REPEATED and now < attempts.forget_at:
                logins.append(f"the login {user!r} from {host}" if user else f"a client without a login from {host}")
        if not logins:
            return None
        more = f" and {len(logins) - MAX_NAMED} more" if len(logins) > MAX_NAMED else ""
        how = "correct the user name and password there, or make new ones with kv mqtt login"
        return f"the broker keeps refusing {', '.join(logins[:MAX_NAMED])}{more}; {how}"
