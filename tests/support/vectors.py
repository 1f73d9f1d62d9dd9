"""Reads schema/vectors.json."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from kvnode.codec.values import from_json

VECTORS = json.loads((Path(__file__).parents[2] / "schema/vectors.json").read_text(encoding="utf-8"))
LOGIN = VECTORS["login"]


def meaning(written: Any) -> Any:
    """Return the value that a vector's JSON stands for."""
    match written:
        case list():
            return [meaning(item) for item in written]
        case {"$hex": text}:
            return bytes.fromhex(text)
        case {"$int": text}:
            return int(text)
        case dict() if not any(key.startswith("$") for key in written):
            return {key: meaning(item) for key, item in written.items()}
    return from_json(written)
