"""Protection for the frames of one session in one direction: a checksum, or encryption and a tag.

Both depend on the sender's and the receiver's nonce, in that order. So a frame from an earlier session fails the
check, and so does the echo of an RS-485 adapter.
"""

import sys
from binascii import crc32
from hashlib import sha256
from struct import pack

TAG_BYTES = 8
MIN_KEY_BYTES = 16


class Hmac:
    """HMAC-SHA-256 (RFC 2104), which MicroPython lacks."""

    def __init__(self, key: bytes) -> None:
        if len(key) > 64:
            key = sha256(key).digest()
        self._pads = bytearray(b"\x36" * 64 + b"\x5c" * 64)  # the inner and the outer one, together to save memory
        for index, byte in enumerate(key):
            self._pads[index] ^= byte
            self._pads[64 + index] ^= byte

    def digest(self, data: bytes) -> bytes:
        """Return the 32 bytes that authenticate `data`."""
        return sha256(self._pads[64:] + sha256(self._pads[:64] + data).digest()).digest()


def equal(a: bytes, b: bytes) -> bool:
    """Compare two tags without stopping at the first difference."""
    difference = len(a) ^ len(b)
    for index in range(min(len(a), len(b))):
        difference |= a[index] ^ b[index]
    return difference == 0


def checksum(data: bytes, start: int = 0) -> bytes:
    """Return the CRC-32 of `data`, little-endian."""
    return pack("<I", crc32(data, start))


class Check:
    """Detects damage, on a line without a key."""

    size = 4

    def __init__(self, nonces: bytes) -> None:
        self._start = crc32(nonces)

    def tag(self, number: int, expected: int, frame: bytes) -> bytes:
        """Return the trailer of a frame. `number` and `expected` are the full values of the two header fields."""
        return checksum(frame, self._start)

    def crypt(self, number: int, payload: bytes) -> bytes:
        """Encrypt or decrypt the payload of frame `number`."""
        return payload


class Seal(Check):
    """Encrypts with AES-128-CTR, then authenticates with HMAC-SHA-256."""

    size = TAG_BYTES

    def __init__(self, nonces: bytes, shared: Hmac) -> None:
        self._mac = Hmac(shared.digest(b"kvsat mac" + nonces))
        key = shared.digest(b"kvsat cipher" + nonces)[:16]
        # Stock MicroPython is built without CTR mode, so the counter blocks go through the bare block cipher.
        if sys.implementation.name == "micropython":
            from cryptolib import aes

            self._encrypt_blocks = aes(key, 1).encrypt
        else:
            from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes

            self._encrypt_blocks = Cipher(algorithms.AES(key), modes.ECB()).encryptor().update  # noqa: S305  # see above

    def tag(self, number: int, expected: int, frame: bytes) -> bytes:
        """See `Check.tag`."""
        return self._mac.digest(pack(">qq", number, expected) + frame)[:TAG_BYTES]

    def crypt(self, number: int, payload: bytes) -> bytes:
        """See `Check.crypt`."""
        size = len(payload)
        if not size:
            return payload
        stream = self._encrypt_blocks(b"".join([pack(">qq", number, block) for block in range((size + 15) // 16)]))
        return (int.from_bytes(payload, "big") ^ int.from_bytes(stream[:size], "big")).to_bytes(size, "big")
