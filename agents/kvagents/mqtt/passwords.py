"""Password files in mosquitto's format: one ``NAME:HASH`` line per user. Pure; the caller supplies the salt.

====== ==============================================================================================
``$7$`` PBKDF2 with SHA-512: ``$7$ITERATIONS$SALT$HASH``, salt and hash in base64. Written here.
``$6$`` SHA-512 over password and salt: ``$6$SALT$HASH``. Read only.
====== ==============================================================================================
"""

from __future__ import annotations

import binascii
from base64 import b64decode, b64encode
from collections.abc import Mapping
from dataclasses import dataclass
from hashlib import pbkdf2_hmac, sha512
from hmac import compare_digest
from typing import Final

from kvnode.data.text.encodings import NotText, decode_text

ITERATIONS: Final = 100_000
"""The iteration count for new hashes."""
MOST_ITERATIONS: Final = 10_000_000
WEAK_ITERATIONS: Final = 10_000
"""Hashes with fewer iterations should be renewed. Mosquitto's own tool uses 101."""
SALT_BYTES: Final = 12
_DIGEST: Final = "sha512"


class PasswordFileError(ValueError):
    """An invalid password file. The one-line message includes the offending line number."""


@dataclass(frozen=True, slots=True)
class Hash:
    """A salted password hash. Zero iterations denote the old ``$6$`` format."""

    iterations: int
    salt: bytes
    digest: bytes

    @classmethod
    def of(cls, password: bytes, salt: bytes, iterations: int = ITERATIONS) -> Hash:
        """Hash a password."""
        return cls(iterations, salt, _derived(password, salt, iterations))

    @classmethod
    def parse(cls, text: str) -> Hash:
        """Parse the part of a line after the user name. Raises ValueError."""
        match text.split("$"):
            case ["", "7", count, salt, digest] if count.isascii() and count.isdigit():
                iterations = int(count)
                if not 0 < iterations <= MOST_ITERATIONS:
                    raise ValueError(f"{iterations} iterations are out of range")
            case ["", "6", salt, digest]:
                iterations = 0
            case _:
                raise ValueError("the password is not hashed in a known way")
        try:
            return cls(iterations, b64decode(salt, validate=True), b64decode(digest, validate=True))
        except binascii.Error:
            raise ValueError("the salt or hash is not valid base64") from None

    def __str__(self) -> str:
        salt, digest = b64encode(self.salt).decode(), b64encode(self.digest).decode()
        return f"$7${self.iterations}${salt}${digest}" if self.iterations else f"$6${salt}${digest}"

    def fits(self, password: bytes) -> bool:
        """Verify a password. The time taken depends on the cost of the hash."""
        return compare_digest(self.digest, _derived(password, self.salt, self.iterations))

    @property
    def is_weak(self) -> bool:
        """True if an attacker with the file could guess the password quickly."""
        return self.iterations < WEAK_ITERATIONS


def _derived(password: bytes, salt: bytes, iterations: int) -> bytes:
    if not iterations:
        return sha512(password + salt).digest()
    return pbkdf2_hmac(_DIGEST, password, salt, iterations)


def parse_password_file(data: bytes) -> dict[str, Hash]:
    """Parse a password file. Raises PasswordFileError."""
    try:
        text = decode_text(data)
    except NotText as error:
        raise PasswordFileError(f"line {error.line} of the password file is {error.problem}") from None
    users: dict[str, Hash] = {}
    for number, line in enumerate(text.splitlines(), 1):
        line = line.strip()
        if not line or line.startswith("#"):
            continue
        name, colon, rest = line.partition(":")
        if not name or not colon:
            raise PasswordFileError(f"line {number} of the password file is not NAME:HASH")
        try:
            found = Hash.parse(rest.strip())
        except ValueError as error:
            raise PasswordFileError(
                f"line {number} of the password file, user {name}: {error}; 'kv mqtt user add' writes such a line"
            ) from None
        if name in users:
            raise PasswordFileError(f"line {number} of the password file repeats the user {name}")
        users[name] = found
    return users


def password_file(users: Mapping[str, Hash]) -> str:
    """Format a password file."""
    return "".join(f"{name}:{hashed}\n" for name, hashed in users.items())


def name_problem(name: str) -> str | None:
    """Return the reason why a user name is invalid, or None."""
    if not name or name != name.strip() or not name.isprintable():
        return "a user name must be printable, and must not start or end with a space"
    if ":" in name or name.startswith("#"):
        return "a user name must not contain a colon or start with '#'"
    return None
