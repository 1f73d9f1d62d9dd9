"""JSON and YAML trees: the keys of nested maps become the elements of paths."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from typing import Any

from kvnode.codec.values import from_json
from kvnode.data.importing.moat_yaml import TAGS, Unmappable
from kvnode.data.importing.result import Imported, json_documents


def read_json(data: bytes, into: Imported) -> None:
    """Read a JSON tree."""
    _read(json_documents(into.decode(data)), into)


def read_yaml(data: bytes, into: Imported) -> None:
    """Read a YAML tree, from one document or several. It may have the tags of MoaT."""
    from kvnode.data.text.yaml_text import native_documents

    _read(native_documents(into.decode(data), TAGS), into)


def _read(documents: Iterable[Any], into: Imported) -> None:
    for document in documents:
        if document is None or document == {}:
            continue
        if not isinstance(document, dict) and not into.options.below:
            raise ValueError("expected a map; use --below to store it as one value, or kv load for a list of paths")
        _walk((), _untagged(document), into)


def _untagged(value: Any) -> Any:
    """Resolve tags such as ``$time``. Other tools' keys, such as ``$ref``, are ordinary names."""
    if isinstance(value, list):
        return [_untagged(item) for item in value]
    if not isinstance(value, dict):
        return value
    if len(value) == 1 and str(next(iter(value))).startswith("$"):
        with suppress(ValueError, TypeError):
            return from_json(value)
    return {key: _untagged(item) for key, item in value.items()}


def _require_mappable(value: Any) -> None:
    if isinstance(value, Unmappable):
        raise ValueError(value.why)
    for item in value.values() if isinstance(value, dict) else value if isinstance(value, list) else ():
        _require_mappable(item)


def _walk(keys: tuple[Any, ...], value: Any, into: Imported) -> None:
    if isinstance(value, dict) and value and len(keys) != into.options.depth:
        for key, item in value.items():
            _walk((*keys, key), item, into)
        return
    with into.entry("/".join(map(str, keys))):
        if odd := [key for key in keys if type(key) not in (str, int)]:
            raise ValueError(f"the key {odd[0]} is neither text nor an integer; put it in quotes")
        _require_mappable(value)
        if separator := into.options.separator:
            keys = tuple(one for key in keys for one in (into.split(key, separator) if isinstance(key, str) else [key]))
        into.add(keys, value)
