"""Keeps the hosts of a house in agreement with its last apply.

The options of each host travel in the record of the apply. Secrets, and the files that options name, stay on their
hosts. The record has a fingerprint of each, so that a host can say when its copy differs. Only the broker's logins are
copied, by :mod:`kvhouse.upkeep.shared_logins`.
"""

from __future__ import annotations

import hashlib
import secrets
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path as FilePath
from typing import Any, Final

import msgspec

from kvhouse.files.model import House
from kvhouse.host import founding
from kvhouse.host.hosts import Layout, Options, Settings, name_of, root_of
from kvhouse.host.inheritance import inheritance_in
from kvnode.core.path import ROOT, Path
from kvnode.model.applied import digest, record_of

SHARED_FILES: Final = ("cafile", "programs")
"""The options whose files are to be the same everywhere. A certificate and its key may be a host's own."""
FINGERPRINT_BYTES: Final = 3
"""So few that a right guess of a secret cannot be told from many wrong ones."""


def options_by_host(house: House) -> dict[str, Any]:
    """Return the ``options`` of the record. Pure."""
    return {name: Options.of(house, host).value() for name, host in house.hosts.items()}


def options_in(record: Mapping[str, Any], host: str) -> Options | None:
    """Return a host's options in a record. Up to release 0.4.6, a record has none."""
    try:
        return msgspec.convert(record.get("options", {}).get(host), Options | None)
    except (AttributeError, msgspec.ValidationError):
        return None


def after_apply(settings: Settings, record: Mapping[str, Any], *, is_new: bool = False) -> Settings:
    """Return a host's settings with the options of an apply. A host that `is_new` has just got its files. Pure."""
    options = options_in(record, settings.name)
    if options is None:
        return settings
    applied = settings.applied
    if options.digest() != settings.applied_digest:
        applied = None if is_new or options.digest() == settings.own_digest else options
    inherited = inheritance_in(record, settings.name)
    return msgspec.structs.replace(
        settings, applied=applied, applied_digest=options.digest(), applied_inherited=inherited
    )


def is_as_applied(house: House, record: Mapping[str, Any]) -> bool:
    """Return True if these files mean the same as those of the last apply. Pure."""
    options = options_by_host(house)
    wanted = record_of(house.entries)["entries"], options
    return bool((record.get("entries"), record.get("options", options)) == wanted)


def fingerprints(folder: FilePath, house: House, record: Mapping[str, Any]) -> dict[str, Any]:
    """Return the ``fingerprints`` for the next record. A folder without secrets leaves theirs as they are."""
    if len(house.hosts) == 1:
        return {}
    old = record.get("fingerprints") or {}
    salt = old.get("salt") or secrets.token_hex(16)
    parts = founding.read_secrets(folder, house)
    of_secrets = {name_of(root): _fingerprint(part, salt) for root, part in (parts or {}).items()}
    names = {name for host in house.hosts.values() for name in _shared_files(Options.of(house, host))}
    contents = {name: _content(folder / name) for name in sorted(names)}
    return {
        "salt": salt,
        "secrets": old.get("secrets", {}) if parts is None else of_secrets,
        "files": {name: _fingerprint(content, salt) for name, content in contents.items() if content is not None},
    }


def has_other_secrets(folder: FilePath, house: House, record: Mapping[str, Any], root: Path) -> bool:
    """Return True if a folder has other secrets for an agent than were applied. A sole host's record does not say."""
    applied = record.get("fingerprints")
    parts = founding.read_secrets(folder, house) if applied else None
    if not applied or parts is None:
        return False
    new = _fingerprint(parts[root], applied["salt"]) if root in parts else None
    return bool(new != applied["secrets"].get(name_of(root)))


def differences(
    record: Mapping[str, Any], folder: FilePath, layout: Layout, agents: Collection[str]
) -> dict[Path, str]:
    """Return an error for each secret and file that a host uses, and that differs from the one that was applied."""
    host, applied = layout.name, record.get("fingerprints")
    options = options_in(record, host)
    if not applied or options is None:
        return {}
    found = {}
    for agent in applied["secrets"].keys() & set(agents):
        if _fingerprint(founding.secrets_of(layout, root_of(agent)), applied["salt"]) != applied["secrets"][agent]:
            how = f"copy the house's folder with secrets.yaml to {host}, and run kv apply"
            found[Path(("secrets", *agent.split("/")))] = (
                f"{host} has other secrets for {agent} than were applied; {how}"
            )
    for name in applied["files"].keys() & set(_shared_files(options)):
        if _fingerprint(_content(folder / name), applied["salt"]) != applied["files"][name]:
            found[Path(("file", name))] = f"{name} on {host} is not as it was applied; copy it there, and run kv apply"
    return found


def without_secrets(record: Mapping[str, Any], entries: Mapping[Path, Any], layout: Layout) -> set[str]:
    """Return the agents that need secrets, and have none on this host.

    The token for Home Assistant may be in the folder of one host's agent, where no apply has seen it.
    """
    needing = set((record.get("fingerprints") or {}).get("secrets", {}))
    for path, entry in entries.items():
        if path[:2] == ("agent", "hass") and isinstance(entry, dict) and "url" in entry:
            needing.add(name_of(path))
    return {agent for agent in needing if founding.secrets_of(layout, root_of(agent)) is None}


def _shared_files(options: Options) -> Iterator[str]:
    """Yield the files within the house's folder that a host's options name."""
    for own in (*options.servers.values(), *options.agents.values()):
        yield from (str(own[key]) for key in SHARED_FILES if own.get(key) and not str(own[key]).startswith("/"))


def _content(path: FilePath) -> dict[str, str] | None:
    """Return the hash of a file, or of each file in a folder. None if it cannot be read."""
    try:
        files = [file for file in path.iterdir() if file.is_file()] if path.is_dir() else [path]
        return {file.name: hashlib.sha256(file.read_bytes()).hexdigest() for file in files}
    except OSError:
        return None


def _fingerprint(value: Any, salt: str) -> str:
    data = digest(ROOT, value).encode()
    return hashlib.scrypt(data, salt=salt.encode(), n=1 << 14, r=8, p=1, dklen=FINGERPRINT_BYTES).hex()
