"""The credentials of a node or user in a secured cluster: a key and a copy of the trust set, as files.

=========== ====================================================================================
file        holds
=========== ====================================================================================
key.pem     the private key; only its owner can read it. It is in no backup
trust       the statements of the set, replaced as a whole, on disk before they take effect
invitation  both in one text, for joining unattended; it replaces the other two and is then deleted
members     on a node, the addresses of the other members
locked      on a node, nothing; it exists once the node has locked itself
=========== ====================================================================================
"""

from __future__ import annotations

from base64 import b64decode, b64encode
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final, NamedTuple, Self

from kvnode.data.system.private_files import make_private_folder, sync_directory, write_private

from .keys import PrivateKey
from .statements import OWNER, Statement, StatementError, decode_all, encode_all
from .trustset import Taken, TrustSet

KEY: Final = "key.pem"
TRUST: Final = "trust"
MEMBERS: Final = "members"
LOCKED: Final = "locked"
INVITED_BY: Final = "invited-by"
"""The file in a node's folder with the addresses that its invitation has named."""
INVITATION: Final = "invitation"
_BEGIN: Final = b"-----BEGIN KVNODE TRUST-----"
_END: Final = b"-----END KVNODE TRUST-----"
_AGAIN: Final = "let this host join the cluster again (kv cluster invite)"


class IdentityError(Exception):
    """The identity files are invalid. The message is one line and includes the path."""


class Identity:
    """A private key and its copy of the trust set, stored in `folder`."""

    def __init__(self, folder: Path, key: PrivateKey, trust: TrustSet) -> None:
        self.folder: Final = folder
        self.key: Final = key
        self.trust: Final = trust
        self.on_new: Callable[[tuple[Statement, ...]], None] = lambda new: None
        """Called with the statements that have just taken effect."""

    @classmethod
    def load(cls, folder: Path, passphrase: Callable[[], bytes] | None = None) -> Self | None:
        """Load the identity from a folder, or return None if it has neither key nor trust set.

        `passphrase` is called for an encrypted key. Raises IdentityError if a file is missing or damaged, because
        continuing without it would open the node to everyone.
        """
        key_file, trust_file, invited = folder / KEY, folder / TRUST, folder / INVITATION
        if invited.exists():
            try:
                return cls(folder, *read_invitation(invited.read_bytes()))._unpack()
            except (OSError, ValueError) as error:
                raise IdentityError(f"{invited}: {error}") from None
        if not key_file.exists() and not trust_file.exists():
            return None
        with _reading(trust_file):
            return cls(folder, PrivateKey.read(key_file, passphrase), set_of(decode_all(trust_file.read_bytes())))

    def reload(self) -> None:
        """Merge the statements that other processes have saved since :meth:`load`. Raises IdentityError."""
        file = self.folder / TRUST
        with _reading(file):
            self.trust.take(decode_all(file.read_bytes()))

    @classmethod
    def create(cls, folder: Path, key: PrivateKey, trust: TrustSet) -> Self:
        """Write a new identity in place of any old one. A crash leaves one or the other. Raises OSError."""
        make_private_folder(folder)
        write_private(folder / INVITATION, invitation(key, trust))
        return cls(folder, key, trust)._unpack()

    def _unpack(self) -> Self:
        write_private(self.folder / KEY, self.key.pem())
        self.save()
        (self.folder / INVITATION).unlink(missing_ok=True)
        sync_directory(str(self.folder))
        return self

    def take(self, statements: Iterable[Statement]) -> Taken:
        """Merge statements and save the changes. Raises OSError, in which case only what is on disk is in effect."""
        copy = self.trust.copy()
        taken = copy.take(statements)
        if taken.new:
            self._write(encode_all(list(copy)))
            self.trust.take(taken.new)
            self.on_new(taken.new)
        return taken

    def save(self) -> None:
        """Write the set. Raises OSError."""
        self._write(encode_all(list(self.trust)))

    def _write(self, data: bytes) -> None:
        write_private(self.folder / TRUST, data)


@contextmanager
def _reading(trust_file: Path) -> Iterator[None]:
    """Turn the errors of reading a key or a trust set into IdentityError."""
    try:
        yield
    except FileNotFoundError as error:
        raise IdentityError(f"{error.filename} is missing: {_AGAIN}") from None
    except StatementError as error:
        raise IdentityError(f"{trust_file} is damaged ({error}): {_AGAIN}") from None
    except (OSError, ValueError) as error:
        raise IdentityError(str(error)) from None


def invitation(key: PrivateKey, trust: TrustSet) -> bytes:
    """Build the contents of a file for joining unattended. Anyone who holds it can act as that host."""
    return b"\n".join((key.pem().rstrip(), _BEGIN, b64encode(encode_all(list(trust))), _END, b""))


class Enclosures(NamedTuple):
    """The end of a host's invitation: where the members listen, and the key and certificate of their page."""

    peers: list[str]
    certificate: bytes = b""

    def lines(self) -> bytes:
        """Return the lines that follow the output of :func:`invitation`. Earlier releases ignore them."""
        lines = [b"peer " + peer.encode() for peer in self.peers]
        if self.certificate:
            lines.append(b"page " + b64encode(self.certificate))
        return b"".join(line + b"\n" for line in lines)


def enclosures_of(data: bytes) -> Enclosures:
    """Parse the end of an invitation, and skip what is damaged."""
    peers, certificate = [], b""
    for line in data.partition(_END)[2].splitlines():
        with suppress(ValueError):
            word, text = line.split()
            if word == b"peer":
                peers.append(text.decode())
            elif word == b"page":
                certificate = b64decode(text)
    return Enclosures(peers, certificate)


def read_invitation(data: bytes) -> tuple[PrivateKey, TrustSet]:
    """Parse the output of :func:`invitation`. Raises ValueError."""
    pem, begin, rest = data.partition(_BEGIN)
    text, end, _ = rest.partition(_END)
    if not begin or not end:
        raise ValueError("not an invitation, or an incomplete one")
    try:
        return PrivateKey.parse(pem), set_of(decode_all(b64decode(text)))
    except StatementError as error:
        raise ValueError(str(error)) from None


def set_of(statements: Iterable[Statement]) -> TrustSet:
    """Build a set from statements, verifying every signature. Raises StatementError."""
    found = list(statements)
    owners = {statement.said.cluster for statement in found if statement.said.kind == OWNER}
    if len(owners) != 1:
        raise StatementError("the statements do not belong to exactly one cluster")
    trust = TrustSet(owners.pop())
    refused = trust.take(found).refused
    if refused:
        raise StatementError(refused[0][1])
    return trust
