"""The trust set: an unordered set of signed statements that merges without consensus. Pure.

Each cluster has one *owner*, whose key is kept on paper and used only to appoint and remove *admins*. Admins define the
nodes, the users and the users' rights. Every node has a copy of the set, and copies may be merged in any order, late,
partially, or from an old file. The guarantees are:

* One value and one removal are kept per kind, name and signer: those with the greatest (seq, hash).
* For each kind and name, the value in effect has the greatest (seq, hash) among those that come *after* every removal
  held; each value lists the removals that its signer knew of. A signer unaware of a removal thus never undoes it. By
  seq alone, a name removed on one side of a partition would be revived by any later edit on the other.
* Removing an admin is permanent. Its values are dropped; its removals remain until a current admin signs the name
  again.
* Each signer is limited to a number of names. In a flood (from a stolen key), every copy keeps the same ones.

So copies that have seen the same statements hold the same ones and agree on what is in effect, whatever the order.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from hashlib import sha256
from typing import Any, Final, NamedTuple

from .keys import PrivateKey, id_of, is_signed
from .statements import ADMIN, MAX_SEQ, NODE, OWNER, USER, Body, Statement, StatementError, signed, signed_bytes

MAX_NAMES: Final = 4096
"""The maximum number of names per signer."""


_ID: Final = re.compile(r"[0-9a-f]{32}")


class _Place(NamedTuple):
    kind: str
    name: str
    signer: bytes
    is_removal: bool


class Taken(NamedTuple):
    """The result of a merge: the new statements, and the rejected ones with their reasons."""

    new: tuple[Statement, ...]
    refused: tuple[tuple[Statement, str], ...]


class TrustSet:
    """One copy of the set of `cluster`, the id of its owner's key."""

    def __init__(
        self, cluster: bytes, *, max_names: int = MAX_NAMES, verify: Callable[[bytes, bytes, bytes], bool] = is_signed
    ) -> None:
        self.cluster: Final = cluster
        self._verify: Final = verify
        self._max_names: Final = max_names
        self._held: dict[_Place, Statement] = {}
        self._keys: dict[bytes, bytes] = {}
        """The public keys of current and former signers, by id."""
        self._removed: frozenset[bytes] = frozenset()
        """The ids of the admins that have been removed."""
        self._effect: dict[tuple[str, str], Mapping[str, Any] | None] = {}
        self._hash: bytes | None = None
        self._whose: dict[bytes, tuple[str, str]] | None = None

    def __len__(self) -> int:
        return len(self._held)

    def __iter__(self) -> Iterator[Statement]:
        """Iterate over all statements in sending order.

        The order ensures that an interrupted transfer never delivers a node without the signers that admitted it.
        """

        def order(statement: Statement) -> tuple[int, bytes]:
            said = statement.said
            if said.kind in (OWNER, ADMIN):
                return (3 if statement.is_removal else said.kind == ADMIN), statement.hash
            return 2, statement.hash

        return iter(sorted(self._held.values(), key=order))

    @property
    def hash(self) -> bytes:
        """A hash that is equal for copies with the same statements."""
        if self._hash is None:
            self._hash = sha256(b"".join(sorted(held.hash for held in self._held.values()))).digest()
        return self._hash

    def ids(self) -> set[bytes]:
        """Return the hashes of all statements held."""
        return {held.hash for held in self._held.values()}

    def copy(self, *, without: str = "") -> TrustSet:
        """Copy the set, leaving out the statements of the kind `without`. No signature is checked again."""
        made = TrustSet(self.cluster, max_names=self._max_names, verify=self._verify)
        made._held = {place: held for place, held in self._held.items() if not without or place.kind != without}
        made._keys, made._removed = dict(self._keys), self._removed
        return made

    # -- queries ---------------------------------------------------------------------------------------------------

    def value(self, kind: str, name: str) -> Mapping[str, Any] | None:
        """Return the value in effect for a name, or None."""
        key = kind, name
        if key not in self._effect:
            self._effect[key] = self._find(kind, name)
        return self._effect[key]

    def names(self, kind: str) -> list[str]:
        """Return the names of this kind that have a value in effect."""
        found = {place.name for place in self._held if place.kind == kind and not place.is_removal}
        return sorted(name for name in found if self.value(kind, name) is not None)

    def withdrawn(self, kind: str) -> dict[str, Mapping[str, Any]]:
        """Return the last value of each removed name of this kind."""
        held = [held for place, held in self._held.items() if place.kind == kind]
        bodies = (statement.said for statement in sorted(held, key=lambda statement: statement.rank))
        return {b.name: b.value for b in bodies if b.value is not None and self.value(kind, b.name) is None}

    def admins(self) -> dict[bytes, Mapping[str, Any]]:
        """Return the current admins by key id."""
        found = {name: self.value(ADMIN, name) for name in self.names(ADMIN)}
        return {bytes.fromhex(name): value for name, value in found.items() if value is not None}

    def whose(self, key: bytes) -> tuple[str, str] | None:
        """Return the kind and name of the node or user with this public key, if any."""
        if self._whose is None:
            self._whose = {}
            for kind in (USER, NODE):
                for name in self.names(kind):
                    value = self.value(kind, name)
                    if value is not None and isinstance(value.get("key"), bytes):
                        self._whose[value["key"]] = kind, name
        return self._whose.get(key)

    def chain(self, kind: str, name: str) -> list[Statement]:
        """Return the statements that establish this name for a party that has none of the set."""
        value = self._newest(kind, name)
        if value is None:
            return []
        admin = self._newest(ADMIN, value.signer.hex())
        return [self._held[_Place(OWNER, "", self.cluster, False)], *([admin] if admin else []), value]

    def removal(self, kind: str, name: str) -> list[Statement]:
        """Return the statements that prove the removal of a name, or none if it has not been removed."""
        if self.value(kind, name) is not None:
            return []
        proof = []
        for signer in dict.fromkeys((self.cluster, *self._keys)):
            if (removal := self._held.get(_Place(kind, name, signer, True))) is not None:
                admin = self._newest(ADMIN, signer.hex())
                proof += [admin, removal] if admin else [removal]
        return proof

    def _find(self, kind: str, name: str) -> Mapping[str, Any] | None:
        newest = self._newest(kind, name)
        return None if newest is None else newest.said.value

    def _newest(self, kind: str, name: str) -> Statement | None:
        if kind == ADMIN and name in {id.hex() for id in self._removed}:
            return None
        signers = (self.cluster, *self._keys)
        about = [(signer, removal) for signer in dict.fromkeys(signers) for removal in (False, True)]
        held = [self._held[place] for s, r in about if (place := _Place(kind, name, s, r)) in self._held]
        removals = [statement for statement in held if statement.is_removal]
        values = [
            statement
            for statement in held
            if not statement.is_removal
            and all(statement.said.after.get(gone.signer, -1) >= gone.said.seq for gone in removals)
        ]
        return max(values, key=lambda statement: statement.rank, default=None)

    # -- merging ---------------------------------------------------------------------------------------------------

    def take(self, statements: Iterable[Statement]) -> Taken:
        """Merge statements from elsewhere, in any order.

        A rejected statement may become valid once its signer is known, and will be received again.
        """
        waiting = list(dict.fromkeys(statements))
        new: list[Statement] = []
        refused: dict[Statement, str] = {}
        while waiting:  # an admin's statement may come before the one that makes it an admin
            again: list[Statement] = []
            for statement in waiting:
                try:
                    if self._take(statement):
                        new.append(statement)
                    refused.pop(statement, None)
                except _UnknownSigner as error:
                    refused[statement] = str(error)
                    again.append(statement)
                except StatementError as error:
                    refused[statement] = str(error)
            if len(again) == len(waiting):
                break
            waiting = again
        if new:
            self._make_room({statement.signer for statement in new})
        return Taken(tuple(new), tuple(refused.items()))

    def _take(self, statement: Statement) -> bool:
        said = statement.said
        if said.cluster != self.cluster:
            raise StatementError("the statement belongs to another cluster")
        place = _Place(said.kind, said.name, statement.signer, statement.is_removal)
        held = self._held.get(place)
        if held is not None and held.rank >= statement.rank:
            return False
        if statement.signer in self._removed and not statement.is_removal:
            return False  # a removed admin's values are ignored
        self._check(statement, said)
        self._held[place] = statement
        self._changed()
        if said.kind == ADMIN:
            self._take_admin(said)
        return True

    def _check(self, statement: Statement, said: Body) -> None:
        """Verify the signer's authority and signature. Raises StatementError."""
        if said.kind == OWNER:
            key = (said.value or {}).get("key")
            is_owner = isinstance(key, bytes) and id_of(key) == self.cluster == statement.signer
            if said.name or not isinstance(key, bytes) or not is_owner:
                raise StatementError("not the owner of this cluster")
        else:
            if (said.kind == ADMIN) != (statement.signer == self.cluster):
                raise StatementError(f"only {'the owner' if said.kind == ADMIN else 'an admin'} signs {said.kind!r}")
            if said.kind == ADMIN and not _ID.fullmatch(said.name):
                raise StatementError("not the id of an admin's key")
            found = self._keys.get(statement.signer)
            if found is None:
                raise _UnknownSigner("the signer is unknown")
            key = found
        if not self._verify(key, statement.signature, signed_bytes(statement)):
            raise StatementError("the signature is wrong")
        if said.kind == OWNER:
            self._keys[self.cluster] = key

    def _take_admin(self, said: Body) -> None:
        id = bytes.fromhex(said.name)
        if said.value is None:
            self._removed |= {id}
            for place in [place for place in self._held if place.signer == id and not place.is_removal]:
                del self._held[place]
            return
        key = said.value.get("key")
        if isinstance(key, bytes) and id_of(key) == id:
            self._keys[id] = key

    def _make_room(self, signers: Iterable[bytes]) -> None:
        """Trim signers that have too many names, keeping the same names as every other copy."""
        for signer in signers:
            places = [place for place in self._held if place.signer == signer]
            names = {(place.kind, place.name) for place in places}
            if len(names) <= self._max_names:
                continue
            removed = {(place.kind, place.name) for place in places if place.is_removal}

            def order(name: tuple[str, str], removed: set[tuple[str, str]] = removed) -> tuple[bool, bytes]:
                return name not in removed, sha256(f"{name[0]}\0{name[1]}".encode("utf-8", "surrogatepass")).digest()

            kept = set(sorted(names, key=order)[: self._max_names])
            for place in places:
                if (place.kind, place.name) not in kept:
                    del self._held[place]
            self._changed()

    def _changed(self) -> None:
        self._effect.clear()
        self._hash = self._whose = None

    # -- signing ---------------------------------------------------------------------------------------------------

    def sign(self, key: PrivateKey, kind: str, name: str, value: Mapping[str, Any] | None, now_us: int) -> Statement:
        """Sign and merge a new statement. It takes effect here, and in every copy with no removals unknown here.

        `now_us` is the wall-clock time in microseconds. Raises StatementError if this key lacks the authority or there
        is no room.
        """
        about = [held for place, held in self._held.items() if (place.kind, place.name) == (kind, name)]
        after: dict[bytes, int] = {}
        if value is not None:
            for held in about:
                if held.is_removal:
                    after[held.signer] = max(after.get(held.signer, 0), held.said.seq)
            after |= dict.fromkeys(self._removed, MAX_SEQ)
        # Outrank only what competes with the new statement: a stolen key may have used up the numbers of the others.
        rivals = [self._held.get(_Place(kind, name, key.id, value is None))]
        rivals += [] if value is None else [self._newest(kind, name)]
        seq = max(now_us, *(held.said.seq + 1 for held in rivals if held is not None), 0)
        if seq > MAX_SEQ:
            raise StatementError(f"{name}: no sequence number is left; remove it first")
        names = {(place.kind, place.name) for place in self._held if place.signer == key.id}
        if len(names) >= self._max_names and (kind, name) not in names:
            raise StatementError(f"the admin has signed {len(names)} names, which is the limit")
        statement = signed(key, Body(self.cluster, kind, name, seq, None if value is None else dict(value), after))
        taken = self.take([statement])
        if taken.refused:
            raise StatementError(taken.refused[0][1])
        return statement


class _UnknownSigner(StatementError):
    pass


def new_set(owner: PrivateKey, now_us: int) -> TrustSet:
    """Create the set of a new cluster, containing its owner."""
    made = TrustSet(owner.id)
    made.sign(owner, OWNER, "", {"key": owner.public}, now_us)
    return made


def add_admin(trust: TrustSet, owner: PrivateKey, admin: PrivateKey, label: str, now_us: int) -> Statement:
    """Appoint `admin` as an admin."""
    return trust.sign(owner, ADMIN, admin.id.hex(), {"key": admin.public, "label": label}, now_us)
