"""Stores and verifies user passwords and device tokens. Pure.

Passwords and tokens are for clients that cannot hold a key, such as MQTT clients. A password is stored as an scrypt
hash, which takes a fifth of a second to compute. A token is random, so its SHA-256 suffices, and a hundred devices
reconnecting after a power cut are admitted without delay.
"""

from __future__ import annotations

import hashlib
import hmac
import secrets
from collections.abc import Iterable, Mapping
from typing import Any, Final

from .statements import LOGIN, USER
from .token_text import with_cluster
from .trustset import TrustSet

PASSWORD: Final = "scrypt"
TOKEN: Final = "sha256"
LEAST_CHARACTERS: Final = 12
"""The minimum password length. Every node holds the hashes, so a short password could be cracked offline."""
MAX_CHARACTERS: Final = 1024
TOKEN_BYTES: Final = 16
_N, _R, _P = 2**14, 8, 5
_UNKNOWN: Final[Mapping[str, Any]] = {"scheme": PASSWORD, "salt": bytes(16), "hash": b""}


class WeakPassword(ValueError):
    """The password is too weak. The message is one line and omits the password."""


def new_password(password: str) -> dict[str, Any]:
    """Return the trust set's record for a password. Raises WeakPassword."""
    if len(password) < LEAST_CHARACTERS:
        raise WeakPassword(f"a password must have at least {LEAST_CHARACTERS} characters")
    if len(password) > MAX_CHARACTERS:
        raise WeakPassword(f"a password must have at most {MAX_CHARACTERS} characters")
    salt = secrets.token_bytes(16)
    return {"scheme": PASSWORD, "salt": salt, "hash": _scrypt(password, salt)}


def new_token(cluster: bytes | None = None) -> tuple[str, dict[str, Any]]:
    """Generate a token, and return it with its record for the trust set. It names `cluster`, if given."""
    token = secrets.token_urlsafe(TOKEN_BYTES)
    if cluster is not None:
        token = with_cluster(token, cluster)
    return token, {"scheme": TOKEN, "hash": hashlib.sha256(token.encode()).digest()}


def fits(login: Mapping[str, Any] | None, secret: str) -> bool:
    """Return whether the secret matches the login.

    Takes equally long whether or not the login exists. Blocks for a fifth of a second for a password.
    """
    kept = login or _UNKNOWN
    expected, salt = kept.get("hash"), kept.get("salt")
    if not isinstance(expected, bytes) or len(secret) > MAX_CHARACTERS:
        return False
    if kept.get("scheme") == TOKEN:
        found = hashlib.sha256(secret.encode("utf-8", "replace")).digest()
    elif kept.get("scheme") == PASSWORD and isinstance(salt, bytes):
        found = _scrypt(secret, salt)
    else:
        return False
    return hmac.compare_digest(found, expected) and login is not None


def logins_of(trust: TrustSet, user: str) -> list[Mapping[str, Any]]:
    """Return a user's passwords and tokens, or an empty list for an unknown user."""
    if trust.value(USER, user) is None:
        return []
    return list(labelled_logins(trust, user).values())


def labelled_logins(trust: TrustSet, user: str) -> dict[str, Mapping[str, Any]]:
    """Return the passwords and tokens of a name by their labels, even if its user has been removed."""
    names = [name for name in trust.names(LOGIN) if name.partition(".")[0] == user]
    return {name.partition(".")[2]: trust.value(LOGIN, name) or {} for name in names}


def find_token(logins: Iterable[Mapping[str, Any]], secret: str) -> Mapping[str, Any] | None:
    """Return the token that matches the secret, if any."""
    return next((login for login in logins if is_quick(login) and fits(login, secret)), None)


def find_password(logins: Iterable[Mapping[str, Any]], secret: str) -> Mapping[str, Any] | None:
    """Return the password that matches the secret. Blocks, and is slow even if there are no passwords."""
    passwords = [login for login in logins if not is_quick(login)] or [_UNKNOWN]
    found = [login for login in passwords if fits(login, secret)]
    return found[0] if found else None


def is_quick(login: Mapping[str, Any] | None) -> bool:
    """Return whether :func:`fits` is fast for this login."""
    return login is not None and login.get("scheme") == TOKEN


def _scrypt(password: str, salt: bytes) -> bytes:
    data = password.encode("utf-8", "surrogatepass")
    return hashlib.scrypt(data, salt=salt, n=_N, r=_R, p=_P, maxmem=64 * 1024 * 1024, dklen=32)
