"""Printing JSON-like data as YAML that YAML 1.1 and 1.2 readers understand alike.

Text is left unquoted only if no reader could mistake it for something else; all other text is double-quoted.
"""

from __future__ import annotations

import json
import math
import re
from collections.abc import Mapping
from typing import Any, Final

WIDTH: Final = 80
"""The columns of a file that people edit."""
_PLAIN: Final = re.compile(r"[A-Za-z][A-Za-z0-9_/]*(?:[ .~-][A-Za-z0-9_/]+)*")
_WORDS: Final = re.compile(r"[A-Za-z](?:[\w./() <>=!+*-]*[\w)])?|(?!0x)[0-9]+ ?[a-z]{1,3}|[0-9]+(?:/[0-9]+)+")
"""Text that may stand unquoted in a line that people edit, such as a condition, a duration or a group address."""
_RESERVED: Final = frozenset({"null", "true", "false", "yes", "no", "on", "off", "y", "n", "nan", "inf"})
_UNPRINTABLE: Final = re.compile("[\x7f-\x9f\u2028\u2029\ufeff\ufffe\uffff]")


def to_yaml(value: Any, indent: int = 0) -> str:
    """Format `value` in block style, without a final newline. Accepts JSON types and infinite floats."""
    if isinstance(value, dict) and value:
        return "\n".join(_entry(f"{' ' * indent}{_scalar(str(key))}:", item, indent) for key, item in value.items())
    if isinstance(value, list) and value:
        return "\n".join(item_of_list(item, indent) for item in value)
    return " " * indent + _scalar(value)


def to_flow(value: Any) -> str:
    """Format `value` on one line."""
    if isinstance(value, dict):
        return "{" + ", ".join(f"{_scalar(str(key))}: {to_flow(item)}" for key, item in value.items()) + "}"
    if isinstance(value, list):
        return f"[{', '.join(map(to_flow, value))}]"
    is_words = isinstance(value, str) and _WORDS.fullmatch(value) and value.lower() not in _RESERVED
    return str(value) if is_words else _scalar(value)


def to_block(items: Mapping[str, Any], indent: int = 0) -> str:
    """Format a map for a file that people edit: one key to a line, without a final newline.

    A list of scalars stays on its key's line if it fits. Text is never folded, so that a search finds it.
    """
    lines = []
    for key, value in items.items():
        head = f"{' ' * indent}{to_flow(str(key))}:"
        lines.append(head + block_value(value, indent + 2, column=len(head)))
    return "\n".join(lines)


def block_value(value: Any, indent: int, column: int) -> str:
    """Format what follows a colon or a dash that ends at `column`: the rest of the line, or lines at `indent`."""
    if isinstance(value, dict) and value:
        return f"\n{to_block(value, indent)}"
    inline = f" {to_flow(value)}"
    if not isinstance(value, list) or not value:
        return inline
    is_flat = not any(isinstance(item, dict | list) for item in value)
    if is_flat and column + len(inline) <= WIDTH:
        return inline
    items = [block_value(item, indent + 2, column=indent + 1).lstrip() for item in value]
    return "".join(f"\n{' ' * indent}- {item}" for item in items)


def item_of_list(value: Any, indent: int = 0) -> str:
    """Format one ``- item`` of a list."""
    block = to_yaml(value, indent + 2)
    return f"{' ' * indent}- {block[indent + 2 :]}"


def _entry(head: str, value: Any, indent: int) -> str:
    if isinstance(value, (dict, list)) and value:
        return f"{head}\n{to_yaml(value, indent + 2)}"
    return f"{head} {_scalar(value)}"


def _scalar(value: Any) -> str:
    match value:
        case None:
            return "null"
        case bool():
            return "true" if value else "false"
        case float():
            return _float(value)
        case str():
            return value if _is_plain(value) else _quoted(value)
        case _:
            return json.dumps(value)


def _is_plain(text: str) -> bool:
    return len(text) < 200 and _PLAIN.fullmatch(text) is not None and text.lower() not in _RESERVED


def _quoted(text: str) -> str:
    return _UNPRINTABLE.sub(lambda m: f"\\u{ord(m[0]):04x}", json.dumps(text, ensure_ascii=False))


def _float(value: float) -> str:
    if math.isnan(value):
        return ".nan"
    if math.isinf(value):
        return ".inf" if value > 0 else "-.inf"
    mantissa, e, exponent = repr(value).partition("e")
    return (mantissa if "." in mantissa else f"{mantissa}.0") + e + exponent
