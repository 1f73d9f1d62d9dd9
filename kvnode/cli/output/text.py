"""Formats the cells of tables."""

from __future__ import annotations

import json


def cell_text(value: object) -> str:
    """Format a cell: a dash for None, and JSON for a boolean, a map or a list."""
    if value is None:
        return "-"
    if isinstance(value, (dict, list)):
        return json.dumps(value, ensure_ascii=False, default=str)
    return str(value).lower() if isinstance(value, bool) else str(value)
