"""Converts between stored values and a program's records: its dataclasses and msgspec structs."""

from __future__ import annotations

import dataclasses
from datetime import datetime
from typing import Any, ClassVar, Protocol

import msgspec

from kvnode.core.path import Path

from .errors import refused
from .items import Reading, Undecodable


class _Dataclass(Protocol):
    __dataclass_fields__: ClassVar[dict[str, Any]]


Record = _Dataclass | msgspec.Struct


def plain(value: Any, *, is_typed: bool = False) -> Any:
    """Replace the records in a value with maps. Raises Refused.

    Dates, sets and the like are converted only inside a record, or if the value `is_typed`, since only a type brings
    them back.
    """
    try:
        return _plain(value, in_record=is_typed)
    except (TypeError, RecursionError) as error:
        raise refused("bad_value", f"the value cannot be stored: {error}") from None


def converted(reading: Reading, type: Any) -> Reading:
    """Return a reading whose value has this type. Raises Refused."""
    try:
        return msgspec.structs.replace(reading, value=msgspec.convert(reading.value, type))
    except msgspec.ValidationError as error:
        why = str(error)
        raise refused("bad_value", f"{reading.path}: {why[:1].lower()}{why[1:]}") from None


def _plain(value: Any, *, in_record: bool) -> Any:
    """Walk the containers here, because msgspec would turn a path into a list."""
    if isinstance(value, (Path, bytes, datetime, type, Undecodable, Reading)):
        return value  # the codec takes the first three, and refuses the others
    if isinstance(value, dict):
        return {_plain(key, in_record=in_record): _plain(item, in_record=in_record) for key, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [_plain(item, in_record=in_record) for item in value]
    if isinstance(value, msgspec.Struct):
        return _plain_struct(value)
    if dataclasses.is_dataclass(value):
        return {field.name: _plain(getattr(value, field.name), in_record=True) for field in dataclasses.fields(value)}
    return msgspec.to_builtins(value) if in_record else value


def _plain_struct(record: msgspec.Struct) -> Any:
    """Convert a struct with its tag, and under the names that it gives its fields."""
    layout = msgspec.to_builtins(record)
    fields = msgspec.structs.astuple(record)
    if isinstance(layout, dict):
        by_name = dict(zip(record.__struct_encode_fields__, fields, strict=True))
        return {name: _plain(by_name.get(name, item), in_record=True) for name, item in layout.items()}
    tag = record.__struct_config__.tag
    return _plain(fields if tag is None else (tag, *fields), in_record=True)
