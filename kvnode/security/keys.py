"""ECDSA keys on the P-256 curve, which browsers and small boards also support.

A key is identified by its *id*, the first 16 bytes of the SHA-256 of the public key as a compressed point. Node and
user keys authenticate connections and sign nothing else; owner and admin keys only sign statements. Importing this
module is cheap, because the library is loaded on first use of a key.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from functools import cached_property, lru_cache
from hashlib import sha256
from pathlib import Path
from typing import TYPE_CHECKING, Final, Self

from kvnode.data.system.private_files import new_file

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.ec import EllipticCurvePrivateKey, EllipticCurvePublicKey

ID_BYTES: Final = 16
POINT_BYTES: Final = 33
"""The size of a public key, which is a compressed point."""


def id_of(public: bytes) -> bytes:
    """Return the id of a public key."""
    return sha256(public).digest()[:ID_BYTES]


class PrivateKey:
    """A signing key. Its `repr` shows only its id."""

    def __init__(self, key: EllipticCurvePrivateKey) -> None:
        self._key: Final = key

    @classmethod
    def generate(cls) -> Self:
        """Generate a key from the system's random source."""
        from cryptography.hazmat.primitives.asymmetric import ec

        return cls(ec.generate_private_key(ec.SECP256R1()))

    @classmethod
    def from_number(cls, number: int) -> Self:
        """Create the key with this secret number, for the well-known issuer and for tests."""
        from cryptography.hazmat.primitives.asymmetric import ec

        return cls(ec.derive_private_key(number, ec.SECP256R1()))

    @classmethod
    def read(cls, path: Path, password: Callable[[], bytes] | None = None) -> Self:
        """Read a PEM file. `password` is consulted only if the key is encrypted.

        Raises OSError, or ValueError with a one-line message that contains no key material.
        """
        try:
            return cls.parse(path.read_bytes(), password)
        except ValueError as error:
            raise ValueError(f"{path}: {error}") from None

    @classmethod
    def parse(cls, data: bytes, password: Callable[[], bytes] | None = None) -> Self:
        """Parse the contents of a PEM file. Raises ValueError."""
        from cryptography.hazmat.primitives.asymmetric import ec
        from cryptography.hazmat.primitives.serialization import load_pem_private_key

        try:
            try:
                found = load_pem_private_key(data, None)
            except TypeError:  # the key is encrypted
                typed = b"" if password is None else password()
                if not typed:
                    raise ValueError("a passphrase is needed") from None
                found = load_pem_private_key(data, typed)
        except ValueError as error:
            needed = "a passphrase is needed"
            why = needed if str(error) == needed else "it holds no key, or the passphrase is wrong"
            raise ValueError(why) from None
        if not isinstance(found, ec.EllipticCurvePrivateKey) or not isinstance(found.curve, ec.SECP256R1):
            raise ValueError("not a P-256 key")
        return cls(found)

    def pem(self, password: bytes | None = None) -> bytes:
        """Serialise the key as PEM."""
        from cryptography.hazmat.primitives.serialization import (
            BestAvailableEncryption,
            Encoding,
            NoEncryption,
            PrivateFormat,
        )

        protection = BestAvailableEncryption(password) if password else NoEncryption()
        return self._key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, protection)

    def write(self, path: Path, password: bytes | None = None) -> None:
        """Write the key to a new file readable only by its owner. Raises OSError, including if the file exists."""
        with os.fdopen(new_file(str(path)), "wb") as file:
            file.write(self.pem(password))
            file.flush()
            os.fsync(file.fileno())

    @cached_property
    def public(self) -> bytes:
        """The public key."""
        return point_of(self._key.public_key())

    @property
    def id(self) -> bytes:
        """The key's id."""
        return id_of(self.public)

    @property
    def raw(self) -> EllipticCurvePrivateKey:
        """The library's key object, for creating certificates."""
        return self._key

    def sign(self, message: bytes) -> bytes:
        """Sign a message using ECDSA with SHA-256."""
        from cryptography.hazmat.primitives import hashes
        from cryptography.hazmat.primitives.asymmetric import ec

        return self._key.sign(message, ec.ECDSA(hashes.SHA256()))

    def __repr__(self) -> str:
        return f"PrivateKey({self.id.hex()})"


def point_of(key: EllipticCurvePublicKey) -> bytes:
    """Encode a library public key as a compressed point."""
    from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

    return key.public_bytes(Encoding.X962, PublicFormat.CompressedPoint)


def is_signed(public: bytes, signature: bytes, message: bytes) -> bool:
    """Return whether this key signed the message."""
    from cryptography.exceptions import InvalidSignature
    from cryptography.hazmat.primitives import hashes
    from cryptography.hazmat.primitives.asymmetric import ec

    key = _loaded(public)
    if key is None:
        return False
    try:
        key.verify(signature, message, ec.ECDSA(hashes.SHA256()))
    except InvalidSignature:
        return False
    return True


@lru_cache(256)
def _loaded(public: bytes) -> EllipticCurvePublicKey | None:
    from cryptography.hazmat.primitives.asymmetric import ec

    if len(public) != POINT_BYTES:
        return None
    try:
        return ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), public)
    except ValueError:
        return None
