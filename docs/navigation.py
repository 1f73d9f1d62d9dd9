"""MkDocs hooks: add the agents' pages to the navigation, and keep the addresses of merged pages working."""

from __future__ import annotations

from pathlib import Path
from typing import Any, Final

MERGED: Final = {
    "coming-from": "how-to/move-from-home-assistant",
    "how-to/import-automations": "how-to/move-from-home-assistant",
    "internals/meetings": "internals/election",
}
"""Pages that a release's manual had, and the pages that now hold their text."""
REDIRECT: Final = """\
<!doctype html>
<title>Moved</title>
<script>location.replace("{url}" + location.hash)</script>
<a href="{url}">This page has moved.</a>
"""


def on_config(config: dict[str, Any]) -> dict[str, Any]:
    """Fill the two empty sections of the agents' part. Titles are the pages' headings."""
    docs = Path(config["docs_dir"])
    agents = _section(config["nav"], "The agents")
    _section(agents, "Guides")[:] = _pages(docs, "agents")
    reference = _section(_section(agents, "Reference"), "Attributes and commands")
    reference[:] = ["reference/agents/index.md", *_pages(docs, "reference/agents")]
    return config


def on_post_build(config: dict[str, Any]) -> None:
    """Write a redirect at the former address of each merged page."""
    for former, present in MERGED.items():
        folder = Path(config["site_dir"]) / former
        folder.mkdir(parents=True, exist_ok=True)
        to_root = "../" * len(Path(former).parts)
        (folder / "index.html").write_text(REDIRECT.format(url=f"{to_root}{present}/"), encoding="utf-8")


def _section(parent: list[Any], title: str) -> list[Any]:
    section: list[Any] = next(entry[title] for entry in parent if title in entry)
    return section


def _pages(docs: Path, folder: str) -> list[str]:
    """Return the pages of a folder by file name, without its overview."""
    return sorted(f"{folder}/{page.name}" for page in (docs / folder).glob("*.md") if page.name != "index.md")
