"""The applied files of a house, and the revisions that have led to them. Pure.

A folder is *based* on the last revision that it has held. It has *missed* a change of a later revision if it says
something else about the same subject. A subject is an entry, a host or a comment.
"""

from __future__ import annotations

import hashlib
import re
import zlib
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from typing import Any, Final

import msgspec

from kvhouse.files.folder import is_house_file
from kvnode.core.path import ROOT
from kvnode.model.applied import digest
from kvnode.model.trial import TRIAL

FORMAT: Final = 1
MAX_REVISIONS: Final = 50
PLAIN_BYTES: Final = 1 << 20
"""Files that are larger in all are compressed."""
MAX_BYTES: Final = 3 << 20
_COMMENT: Final = re.compile(r"(?<!\S)#.*\S")
_QUOTED_CHARACTERS: Final = 40

Subjects = dict[str, str]
"""A hash of what is said about each subject, by its name."""


class Revision(msgspec.Struct, frozen=True):
    """One state of the files, which was applied from `folder` through the node `host`."""

    id: str
    host: str
    folder: str
    time: datetime
    files: dict[str, str]
    """The hash of each file."""
    changed: dict[str, str | None]
    """The new hash of each subject that no later revision has changed again. None stands for a removal."""


class AppliedFiles(msgspec.Struct, frozen=True):
    """The value of ``@.files``. The last of the `revisions` describes the `texts`."""

    format: int
    meaning: str
    """The :func:`meaning_of` the record that belongs to these files."""
    texts: dict[str, Any]
    revisions: list[Revision]

    @classmethod
    def from_value(cls, value: Any) -> AppliedFiles | None:
        """Return None for a value of another form, or one that names a file that cannot belong to a house."""
        try:
            applied = msgspec.convert(value, cls)
            texts = applied.plain_texts()
        except (msgspec.ValidationError, zlib.error, TypeError, UnicodeDecodeError):
            return None
        is_whole = applied.format == FORMAT and applied.revisions and applied.latest.files == hashes_of(texts)
        return applied if is_whole and texts and all(map(is_house_file, texts)) else None

    def value(self) -> Any:
        """Return the form that the tree stores."""
        return msgspec.to_builtins(self, builtin_types=[bytes])

    @property
    def latest(self) -> Revision:
        """The revision that is applied."""
        return self.revisions[-1]

    def plain_texts(self) -> dict[str, str]:
        """Return the text of each file, by its name."""
        return {
            name: text if isinstance(text, str) else zlib.decompress(text).decode() for name, text in self.texts.items()
        }


def hashes_of(texts: Mapping[str, str]) -> dict[str, str]:
    """Hash files as Git does, so that they can be found in a repository's log."""
    hashes = {}
    for name, text in texts.items():
        data = text.encode()
        hashes[name] = hashlib.sha1(b"blob %d\0%b" % (len(data), data), usedforsecurity=False).hexdigest()[:12]
    return hashes


def subjects_of(record: Mapping[str, Any], texts: Mapping[str, str]) -> Subjects:
    """Return the subjects of some files, given the record that an apply of them writes."""
    subjects: Subjects = {}
    for parent, group in record.get("entries", {}).items():
        subjects |= {f"{parent}.{name}" if parent else name: hash_ for name, hash_ in group.items()}
    for host, options in record.get("options", {}).items():
        subjects[f"the options of {host}"] = digest(ROOT, options)
    for host, agents in record.get("hosts", {}).items():
        subjects |= {f"{agent} on {host}": "" for agent in agents}
    comments: dict[str, set[str]] = {}
    for text in texts.values():
        for comment in _COMMENT.findall(text):
            comments.setdefault(f"the comment “{comment[:_QUOTED_CHARACTERS]}”", set()).add(comment)
    return subjects | {name: digest(ROOT, sorted(whole)) for name, whole in comments.items()}


def meaning_of(record: Mapping[str, Any]) -> str:
    """Hash what a record says of the files. ``kv up`` starts a trial without applying them, so that does not count."""
    subjects = subjects_of(record, {})
    subjects.pop(str(TRIAL), None)
    return digest(ROOT, subjects)


def changes_between(befores: Iterable[Subjects], after: Subjects) -> dict[str, str | None]:
    """Return the subjects that differ from any of the former states, with their new hashes."""
    return {name: after.get(name) for before in befores for name, _ in before.items() ^ after.items()}


def history_of(versions: Sequence[AppliedFiles]) -> list[Revision]:
    """Return the revisions of concurrent versions, oldest first. Those of the first version come last."""
    return list({revision.id: revision for version in reversed(versions) for revision in version.revisions}.values())


def revised(
    versions: Sequence[AppliedFiles], revision: Revision, texts: Mapping[str, str], record: Mapping[str, Any]
) -> AppliedFiles:
    """Return the successor of concurrent versions."""
    earlier = []
    for former in history_of(versions)[1 - MAX_REVISIONS :]:
        lasting = {name: hash_ for name, hash_ in former.changed.items() if name not in revision.changed}
        earlier.append(msgspec.structs.replace(former, changed=lasting))
    stored: dict[str, Any] = dict(texts)
    if sum(len(text.encode()) for text in texts.values()) > PLAIN_BYTES:
        stored = {name: zlib.compress(text.encode()) for name, text in texts.items()}
    return AppliedFiles(FORMAT, meaning_of(record), stored, [*earlier, revision])


def revisions_after(base: Revision, versions: Sequence[AppliedFiles]) -> list[Revision]:
    """Return the revisions that are neither `base` nor among its ancestors."""
    lines = ([revision.id for revision in version.revisions] for version in versions)
    line = next(line for line in lines if base.id in line)
    seen = set(line[: line.index(base.id) + 1])
    return [revision for revision in history_of(versions) if revision.id not in seen]
