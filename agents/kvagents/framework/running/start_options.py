"""Writes the options of ``kv agent run`` to the agent's entry, without undoing later edits.

``@.claims.KIND.NAME.options`` has a hash of each option as it was last given. An option that is given again unchanged,
as at each restart of a container, leaves the entry alone. So the newer of the two wins, option or edit.
"""

from __future__ import annotations

import logging
import os
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path as FilePath
from typing import Any, Final

from kvagents.framework.planning.dependencies import attributes_of
from kvagents.framework.planning.known_names import KnownNames, names_in
from kvagents.framework.running.config_watch import override
from kvagents.framework.tree.reads import value_at
from kvnode.client import AckTimeout, Client
from kvnode.core.path import Path
from kvnode.model.applied import digest
from kvnode.model.hosts import CLAIMS

log: Final = logging.getLogger(__name__)


def warn_of_options(schema: str | None, options: Mapping[str, Any]) -> None:
    """Log each option that names something which cannot exist, such as a misspelt time zone."""
    if schema is None:
        return
    with suppress(FileNotFoundError):  # the schema of a plug-in
        for key, value in options.items():
            for sort, name in names_in(value, attributes_of(schema).get(key, {})):
                if message := KnownNames().mismatch(sort, name):
                    log.warning("--%s: %s", key, message)


def missing_file(name: str) -> str:
    """Say that a file does not exist, or return an empty text. One in a closed folder may well exist."""
    with suppress(OSError):
        if not FilePath(name).exists():
            return f"{name} does not exist"
    return ""


def warn_of_secrets(file: FilePath | None) -> None:
    """Log a secrets file that was named and is missing. It is read on demand, so it may still be created."""
    if file is not None and not os.path.exists(file):
        log.warning("--secrets: %s does not exist", file)


async def apply_options(kv: Client, root: Path, options: Mapping[str, Any], *, author: str | None = None) -> None:
    """Write the new and changed options to the entry `root`, and log each disagreement with it. Raises KvError."""
    if not options:
        return
    place = CLAIMS / (*root[1:], "options")
    entry = await value_at(kv, root)
    last_hashes = await value_at(kv, place)
    if not isinstance(entry, dict):
        entry = {}
        last_hashes = {}
    if not isinstance(last_hashes, dict):
        last_hashes = {}
    hashes = {key: digest(root, value) for key, value in options.items()}
    changed = {key: value for key, value in options.items() if hashes[key] != last_hashes.get(key)}
    for key in options:
        if digest(root, entry.get(key)) == hashes[key]:
            continue
        if key not in changed:
            log.warning("--%s is ignored, because it was edited later in the tree; see kv edit %s", key, root)
        elif key in entry:
            log.warning("--%s replaces a different value at %s", key, root)
    await override(kv, root, changed, author=author)
    if changed:
        with suppress(AckTimeout):  # the write was applied
            await kv.set(place, last_hashes | hashes)
