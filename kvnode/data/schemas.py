"""The JSON Schemas of this project, found in a checkout and in an installed package alike."""

from __future__ import annotations

import json
from functools import cache, lru_cache
from pathlib import Path
from typing import Any, Final

_PLACES: Final = (Path(__file__).parents[1] / "schema", Path(__file__).parents[2] / "schema")
"""The schema folder of an installed package, and that of a checkout."""


def schema_file(name: str) -> Path:
    """Locate the file `name` in the `schema` folder."""
    return next((place / name for place in _PLACES if (place / name).is_file()), _PLACES[-1] / name)


@cache
def read_schema(name: str) -> dict[str, Any]:
    """Load the schema `name`, for example ``"node"``. Treat it as read-only. Raises FileNotFoundError."""
    schema: dict[str, Any] = json.loads(schema_file(f"{name}.schema.json").read_text(encoding="utf-8"))
    return schema


@lru_cache(maxsize=256)
def agent_schema(kind: str) -> dict[str, Any]:
    """Load the schema of a kind of agent, or return an empty one if none is bundled. Treat it as read-only."""
    try:
        return read_schema(f"agent-{kind}") if kind.isidentifier() else {}
    except OSError:
        return {}
