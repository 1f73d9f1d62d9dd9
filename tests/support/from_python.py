"""Loads the example under "From Python" on an agent's page."""

from __future__ import annotations

from pathlib import Path
from typing import Any

PAGES = Path(__file__).parents[2] / "docs/agents"


def example(kind: str, name: str) -> Any:
    """Return the function `name` that the example defines."""
    section = (PAGES / f"{kind}.md").read_text(encoding="utf-8").partition("## From Python\n")[2]
    defined: dict[str, Any] = {}
    exec(section.partition("```python\n")[2].partition("```")[0], defined)
    return defined[name]
