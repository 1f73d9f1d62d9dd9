"""Keeps the applied files in the tree, and finds out what a folder has missed of them."""

from __future__ import annotations

import secrets
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from pathlib import Path as FilePath
from typing import Any, NamedTuple

import msgspec

from kvhouse.files import revisions
from kvhouse.files.folder_note import SUFFIX, FolderNote, note_on
from kvhouse.files.git_log import has_held_last
from kvhouse.files.model import House
from kvhouse.files.revisions import AppliedFiles, Revision, Subjects, hashes_of, meaning_of, subjects_of
from kvhouse.host.agreeing import is_as_applied
from kvhouse.host.hosts import Layout
from kvhouse.planning.roster import hosts_record
from kvhouse.planning.tree import READ_S, Tree
from kvnode.cli.connecting.session import CommandSession
from kvnode.cli.errors import complain
from kvnode.client import ABSENT, Del, KvError, NotFound, Put, Reading, Refused
from kvnode.client.points import visible
from kvnode.codec.values import pack
from kvnode.data.clock import SYSTEM
from kvnode.model.applied import FILES, RECORD, record_of
from kvnode.model.own_files import OwnFiles


class Missed(NamedTuple):
    """A change that was applied on `host`, and that a folder lacks."""

    subject: str
    host: str
    effect: str
    """The verb for the effect of applying the folder, such as "delete"."""


@dataclass(frozen=True)
class KeptFiles:
    """The files in the tree, as seen from one folder through the node `host`."""

    folder: FilePath
    host: str
    record: Reading | None
    row: Reading | None
    is_readable: bool
    versions: list[AppliedFiles]
    """Several after concurrent applies. Empty if the last apply has not stored its files."""
    note: FolderNote | None
    """None unless a host runs from the folder."""
    is_reported_stale: bool = False

    @classmethod
    async def read(cls, link: CommandSession, tree: Tree, folder: FilePath) -> KeptFiles:
        """Read the files that belong to the tree's record."""
        host = link.client.node
        is_real = tree.held is not None  # a simulation has the same hosts and folder, but is not secured
        note = note_on(folder, [host, *(tree.placement or ())]) if is_real else None
        row = None
        is_readable = True
        with link.limit(READ_S):
            try:
                row = await link.client.get(FILES)
            except NotFound:
                pass
            except Refused:
                is_readable = False
            report = None if note is None else await visible(link.client, RECORD / ("hosts", note.host))
        meanings = set(map(meaning_of, _values(tree.record)))
        stored = filter(None, map(AppliedFiles.from_value, _values(row)))
        versions = [version for version in stored if version.meaning in meanings]
        is_stale = OwnFiles.BEHIND in map(OwnFiles.in_report, _values(report))
        return cls(folder, host, tree.record, row, is_readable, versions, note, is_stale)

    @property
    def history(self) -> list[Revision]:
        """The known revisions, oldest first."""
        return revisions.history_of(self.versions)

    def base(self, texts: Mapping[str, str]) -> Revision | None:
        """Return the revision that the folder, which has these texts, is based on. None if that is not known."""
        hashes = hashes_of(texts)
        newest_first = self.history[::-1]
        current = [version.latest for version in self.versions if version.latest.files == hashes]
        if self.note is None:
            origin = (self.host, str(self.folder.resolve()))
            held = [revision for revision in newest_first if (revision.host, revision.folder) == origin]
        else:
            held = [revision for revision in newest_first if revision.id == self.note.revision]
        equal = [revision for revision in newest_first if revision.files == hashes]
        if current:
            return current[0]
        return next((revision for revision in newest_first if revision in held or revision in equal), None)

    def missed(self, house: House) -> list[Missed]:
        """Return the changes that were applied from other folders, and that an apply of this one would undo."""
        base = self.base(house.texts)
        changes = self._changes_after(base)
        if not changes:
            return []
        own = subjects_of(record_of(house.entries) | hosts_record(house), house.texts)
        missed = []
        for subject, (host, applied) in sorted(changes.items()):
            if own.get(subject) == applied:
                continue
            if applied is None:
                missed.append(Missed(subject, host, "bring back"))
            else:
                missed.append(Missed(subject, host, "overwrite" if subject in own else "delete"))
        return [] if missed and self._is_in_git(base) else missed

    def _changes_after(self, base: Revision | None) -> dict[str, tuple[str, str | None]]:
        """Return the host that has changed each subject, and its new hash. Without a base, any of them may be new."""
        if base is not None:
            later = revisions.revisions_after(base, self.versions)
            return {name: (revision.host, hash_) for revision in later for name, hash_ in revision.changed.items()}
        if self.note is None or self.record is None:
            return {}
        if not self.versions and not (self.is_reported_stale and self.record.node != self.note.host):
            return {}
        host = self.versions[0].latest.host if self.versions else self.record.node
        return {name: (host, hash_) for name, hash_ in subjects_of(self.record.value, {}).items()}

    def _is_in_git(self, base: Revision | None) -> bool:
        """Return True if the folder's history shows that it has held each applied version since its base."""
        unseen = [version for version in self.versions if version.latest != base]
        if base is None or not unseen:
            return False
        for version in unseen:
            ids = [revision.id for revision in version.revisions]
            files = [revision.files for revision in version.revisions]
            if base.id not in ids:  # it was applied on the other side of a cut
                ids.insert(-1, base.id)
                files.insert(-1, base.files)
            if not has_held_last(self.folder, files, ids.index(base.id)):
                return False
        return True

    def is_ahead(self, house: House) -> bool:
        """Return True if the folder is known to have all that was applied, so that any difference is its own edit."""
        if self.versions:
            return not self.missed(house)
        return self.record is not None and not self.record.conflict and self.record.node == self.host

    @asynccontextmanager
    async def replacing(self, texts: Mapping[str, str], record: Mapping[str, Any]) -> AsyncIterator[list[Put | Del]]:
        """Yield the writes that store files, for the batch that writes their `record`. Then base the folder on them."""
        if not self.is_readable:
            complain("warning: the files are not kept in the tree, which takes an operator on a node with all data")
            yield []
            return
        applied = self._successor(texts, record)
        if self.row is not None and not self.row.conflict and self.versions == [applied]:
            yield []
        elif len(pack(applied.value())) > revisions.MAX_BYTES:
            limit = f"even compressed, they exceed {revisions.MAX_BYTES >> 20} MiB"
            complain(f"warning: the files are not kept in the tree: {limit}; back them up yourself")
            yield [] if self.row is None else [Del(FILES, self.row)]
        else:
            yield [Put(FILES, applied.value(), self.row or ABSENT)]
        if self.note is not None and self.note.revision != applied.latest.id:
            self.note.save(applied.latest.id)

    def _successor(self, texts: Mapping[str, str], record: Mapping[str, Any]) -> AppliedFiles:
        hashes = hashes_of(texts)
        if [version.latest.files for version in self.versions] == [hashes]:  # a new release may read them differently
            return msgspec.structs.replace(self.versions[0], meaning=meaning_of(record))
        changed = revisions.changes_between(self._applied_subjects(), subjects_of(record, texts))
        revision = Revision(secrets.token_hex(6), self.host, str(self.folder.resolve()), SYSTEM.now(), hashes, changed)
        return revisions.revised(self.versions, revision, texts, record)

    def _applied_subjects(self) -> list[Subjects]:
        records = {meaning_of(record): record for record in _values(self.record)}
        return [subjects_of(records[version.meaning], version.plain_texts()) for version in self.versions]


def _values(row: Reading | None) -> list[dict[str, Any]]:
    """Return the concurrent maps of an entry, the winner first."""
    return [version.value for version in row.siblings if isinstance(version.value, dict)] if row else []


def claim_folder(layout: Layout, folder: FilePath) -> None:
    """Note that a host runs from a folder. If the owner has chosen another one, that inherits the revision."""
    note = FolderNote(layout.places.configs / f"{layout.name}{SUFFIX}", str(folder.resolve()))
    former = FolderNote.read(note.file)
    if former is None or former.folder != note.folder:
        note.save("" if former is None else former.revision)


async def note_base(link: CommandSession, kept: KeptFiles, tree: Tree, house: House) -> None:
    """Note the revision that a host's own files are based on. Store them, if it has applied them before release 1.0."""
    if kept.note is None or tree.record is None or not kept.is_readable:
        return
    base = kept.base(house.texts)
    if base is None and len(tree.records) == 1 and is_as_applied(house, tree.record.value):
        if kept.versions:
            base = kept.versions[0].latest
        elif tree.record.node == kept.host and (kept.row is None or kept.row.stamp < tree.record.stamp):
            with link.limit(READ_S), suppress(KvError):
                async with kept.replacing(house.texts, tree.record.value) as writes:
                    if writes:
                        await link.client.batch(writes)
    if base is not None and base.id != kept.note.revision:
        kept.note.save(base.id)
