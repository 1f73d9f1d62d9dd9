"""Rules in a file: YAML or JSON, a map of rules by name. Pure.

Values that are not maps belong to the agent's own entry::

    zone: Europe/Berlin
    hall: {in: home.hall, while: motion, do: {lamp: true}, else: {lamp: false}}
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from kvagents.framework import Failed, as_path
from kvagents.rules.parsing.rule import RULES
from kvnode.core.path import Path, PathError
from kvnode.data.text.encodings import decode_text
from kvnode.data.text.yaml_text import load_all

MAX_BYTES: Final = 4 << 20


def read_document(data: bytes, name: str, *, may_be_empty: bool = False) -> Any:
    """Parse YAML or JSON. Raises :class:`Failed`, with `name` in the message."""
    if len(data) > MAX_BYTES:
        raise Failed("too_large", f"{name} is larger than {MAX_BYTES >> 20} MiB")
    try:
        documents = [document for document in load_all(decode_text(data)) if document is not None]
    except (ValueError, RecursionError) as error:
        raise Failed("bad_file", f"{name}: {error}") from None
    if not documents and may_be_empty:
        return None
    if not documents:
        raise Failed("bad_file", f"{name} is empty")
    if len(documents) > 1:
        if all(isinstance(document, dict) for document in documents):
            return {key: value for document in documents for key, value in document.items()}
        if all(isinstance(document, list) for document in documents):
            return [item for document in documents for item in document]
        raise Failed("bad_file", f"{name} has {len(documents)} documents: put each into a file of its own")
    return documents[0]


def entries_of(document: Any, agent: str, name: str) -> dict[Path, Any]:
    """Turn a map of rules into entries of `agent`. `name` is the file's name. Raises :class:`Failed`."""
    if not isinstance(document, dict):
        what = "a list" if isinstance(document, list) else "a single value"
        raise Failed(
            "bad_file",
            f"{name} holds {what}, not a map of rules by name, such as porch: {{at: sunset, do: {{home.lamp: on}}}}",
        )
    root = RULES / (agent,)
    own: dict[str, Any] = {}
    found: dict[Path, Any] = {}
    for key, value in document.items():
        if isinstance(value, dict):
            found[_place(root, key, name)] = value
        else:
            own[key] = value
    return {**({root: own} if own else {}), **found}


def _place(root: Path, key: str, name: str) -> Path:
    try:
        path = as_path(key)
    except PathError as error:
        raise Failed("bad_file", f"{name}: {key!r} is not a valid rule name: {error}") from None
    if path.is_below(RULES) and not path.is_below(root):
        raise Failed("bad_file", f"{name}: {key} does not belong to the agent {root[-1]}; choose the agent with --name")
    return path if path.is_below(RULES) else root / path


def merged(old: Mapping[Path, Any], new: Mapping[Path, Any]) -> dict[Path, Any]:
    """Return the entries after an import. Rules are replaced, and the agent's own attributes are merged.

    The new entries come last, as they would in the tree.
    """
    out = {path: value for path, value in old.items() if path not in new}
    for path, value in new.items():
        before = old.get(path)
        is_own = len(path) == len(RULES) + 1
        out[path] = {**before, **value} if is_own and isinstance(before, dict) else value
    return out
