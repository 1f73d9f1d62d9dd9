"""Converts between values of the tree and D-Bus types. Pure."""

from __future__ import annotations

import math
from typing import Any, Final

from dbus_fast import SignatureTree, SignatureType, Variant, is_object_path_valid

from kvagents.framework import Failed, shown

_INTEGERS: Final = {
    **{code: range(2**bits) for code, bits in zip("yqut", (8, 16, 32, 64), strict=True)},
    **{code: range(-(2**bits), 2**bits) for code, bits in zip("nix", (15, 31, 63), strict=True)},
}


def is_object_path(text: str) -> bool:
    """Check an object path. dbus-fast alone would accept a trailing newline."""
    return text.isprintable() and is_object_path_valid(text)


def from_dbus(value: Any) -> Any:
    """The value without variants; structs become lists."""
    if isinstance(value, Variant):
        return from_dbus(value.value)
    if isinstance(value, dict):
        return {str(key): from_dbus(item) for key, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [from_dbus(item) for item in value]
    return bytes(value) if isinstance(value, bytearray) else value


def to_arguments(signature: str, values: list[Any]) -> list[Any]:
    """The arguments of a call. Raises :class:`Failed` if they do not fit the signature."""
    types = SignatureTree(signature).types
    if len(types) != len(values):
        raise Failed("conversion", f"the signature {shown(signature)} takes {len(types)} arguments, not {len(values)}")
    return list(map(_typed, types, values))


def to_variant(value: Any, signature: str | None = None) -> Variant:
    """A variant of that type, by default the value's natural one. Raises :class:`Failed`."""
    if signature is None and type(value) is int:
        signature = "i" if value in _INTEGERS["i"] else "x"
    signature = signature or {bool: "b", float: "d", bytes: "ay", list: "av", dict: "a{sv}"}.get(type(value), "s")
    return Variant(signature, to_arguments(signature, [value])[0])


def _typed(wanted: SignatureType, value: Any) -> Any:
    code, children = wanted.token, wanted.children
    is_number = isinstance(value, (int, float)) and math.isfinite(value)
    if code == "v":
        return to_variant(value)
    if code in _INTEGERS and is_number and round(value) in _INTEGERS[code]:
        return round(value)
    if code == "d" and is_number:
        return float(value)
    if code == "b" and value in (0, 1):
        return bool(value)
    # The daemon disconnects a client that sends a NUL or an invalid object path.
    if isinstance(value, str) and "\0" not in value and (code == "s" or (code == "o" and is_object_path(value))):
        return value
    if code == "a" and children[0].token == "{" and isinstance(value, dict):
        key_type, item_type = children[0].children
        return {_typed(key_type, key): _typed(item_type, item) for key, item in value.items()}
    if code == "a" and children[0].token != "{" and isinstance(value, (list, bytes)):
        items = [_typed(children[0], item) for item in value]
        return bytes(items) if wanted.signature == "ay" else items
    if code == "(" and isinstance(value, list) and len(value) == len(children):
        return list(map(_typed, children, value))
    raise Failed("conversion", f"{shown(value)} does not fit the D-Bus type {wanted.signature}")
