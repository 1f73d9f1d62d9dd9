"""Plug-in pages for the web interface.

A page is an ES module in its component's ``page`` folder, registered in the entry point group ``kvnode.pages``. It
appears at ``#/NAME``, where NAME is the entry point's name::

    # kvagents/rules/page/__init__.py, with page.js beside it
    PAGE = Page("Rules", __file__)

docs/how-to/add-a-page.md describes the module's contents.
"""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from typing import Final

MODULE: Final = "page.js"


@dataclass(frozen=True, slots=True)
class Page:
    """A page: its navigation title, and a file in the folder to serve with it."""

    title: str
    file: str

    @property
    def folder(self) -> Path:
        """The page's folder. The module can load any file in it except Python files."""
        return Path(self.file).parent
