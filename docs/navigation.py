"""An MkDocs hook that adds the agents' guides and reference pages to the site's navigation."""

from __future__ import annotations

from pathlib import Path
from typing import Any


def on_config(config: dict[str, Any]) -> dict[str, Any]:
    """Fill both sections named Agents. Titles are the pages' headings."""
    docs = Path(config["docs_dir"])
    _entry(config["nav"], "Agents")["Agents"] = _pages(docs, "agents")
    reference = _entry(config["nav"], "Reference")["Reference"]
    _entry(reference, "Agents")["Agents"] = _pages(docs, "reference/agents")
    return config


def _entry(section: list[dict[str, Any]], title: str) -> dict[str, Any]:
    return next(entry for entry in section if title in entry)


def _pages(docs: Path, folder: str) -> list[str]:
    """Return the pages of a folder: the overview first, then the rest by file name."""
    names = sorted((page.name for page in (docs / folder).glob("*.md")), key=lambda name: (name != "index.md", name))
    return [f"{folder}/{name}" for name in names]
