"""Static files of the built-in and plug-in pages, held in memory and gzipped once.

Their URLs contain a hash of all files, so browsers can cache them indefinitely and never mix two versions. Only the
index page is requested on every load.
"""

from __future__ import annotations

import gzip
import json
import logging
import mimetypes
import posixpath
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from hashlib import blake2b
from html import escape
from pathlib import Path as FilePath
from typing import Any, Final

from aiohttp import web

from kvagents.framework.cli.page import MODULE, Page
from kvagents.web.icons import OFFERED
from kvnode.data.system.entry_points import PAGES, complaint, installed
from kvnode.model.kinds import catalogue

log: Final = logging.getLogger(__name__)

STATIC: Final = FilePath(__file__).parent / "static"
INDEX: Final = "index.html"
START: Final = "start.js"
"""A script that goes into the index page, so that it runs even if no other file arrives."""
MANIFEST: Final = "manifest.json"
FOR_EVER: Final = "public, max-age=31536000, immutable"
_TYPES: Final = {".js": "text/javascript", ".css": "text/css", ".svg": "image/svg+xml", ".json": "application/json"}
_GZIP_LEVEL: Final = 4
_FIRST_MODULES: Final = ("app.js", "pages/board.js")
_IMPORT: Final = re.compile(rb'^(?:import|export) [^;]*? from "([^"]+)";', re.MULTILINE)
_LEFT_OUT: Final = {".py", ".pyc"}


@dataclass(frozen=True)
class Asset:
    """A file in plain and gzipped form."""

    type: str
    data: bytes

    @cached_property
    def packed(self) -> bytes:
        """The gzipped form."""
        return gzip.compress(self.data, _GZIP_LEVEL, mtime=0)

    def response(self, request: web.Request, cache: str = FOR_EVER) -> web.Response:
        """Return the file, gzipped if the browser accepts that."""
        headers = {"Cache-Control": cache, "Vary": "Accept-Encoding"}
        if "gzip" not in request.headers.get("Accept-Encoding", ""):
            return web.Response(body=self.data, content_type=self.type, charset="utf-8", headers=headers)
        headers["Content-Encoding"] = "gzip"
        return web.Response(body=self.packed, content_type=self.type, charset="utf-8", headers=headers)


class Assets:
    """All static files, by their path below the folder `version`. `pages` are the plug-in pages."""

    def __init__(self, pages: Mapping[str, Page]) -> None:
        self.pages: Final = dict(pages)
        found = dict(_files(STATIC, ""))
        for name, page in self.pages.items():
            found.update(_files(page.folder, f"pages/{name}/"))
        digest = blake2b(digest_size=8)
        for name, data in sorted(found.items()):
            digest.update(name.encode() + b"\0" + len(data).to_bytes(8, "big") + data)
        self.version: Final = digest.hexdigest()
        index = found.pop(INDEX).decode().replace("{version}", self.version)
        index = index.replace("{start}", found.pop(START).decode())
        links = (f'<link rel="modulepreload" href="{self.version}/{name}" />' for name in _first_modules(found))
        index = index.replace("{preload}", "".join(links))  # one round trip, not one per level of imports
        listed = [
            {"name": name, "title": page.title, "hasStyle": f"pages/{name}/page.css" in found}
            | {"needs": json.loads(found.get(f"pages/{name}/needs.json", b"null"))}
            for name, page in sorted(self.pages.items())
        ]
        index = index.replace("{catalogue}", escape(json.dumps({**catalogue(), "icons": OFFERED}))).replace(
            "{pages}", escape(json.dumps(listed))
        )
        self.index: Final = _asset(INDEX, index.encode())
        self.manifest: Final = _asset(MANIFEST, found.pop(MANIFEST).replace(b"{version}", self.version.encode()))
        self.files: Final = {name: _asset(name, data) for name, data in found.items()}


def _first_modules(files: Mapping[str, bytes]) -> list[str]:
    """Return the modules that the first view imports, directly or not."""
    names = list(_FIRST_MODULES)
    for name in names:  # grows meanwhile
        for relative in _IMPORT.findall(files[name]):
            imported = posixpath.normpath(posixpath.join(posixpath.dirname(name), relative.decode()))
            if imported not in names:
                names.append(imported)
    return names


def _asset(name: str, data: bytes) -> Asset:
    suffix = FilePath(name).suffix
    type = _TYPES.get(suffix) or mimetypes.guess_type(name)[0] or "application/octet-stream"
    return Asset(type, data)


def _files(folder: FilePath, prefix: str) -> Iterator[tuple[str, bytes]]:
    for file in folder.rglob("*"):
        if file.is_file() and file.suffix not in _LEFT_OUT:
            yield prefix + file.relative_to(folder).as_posix(), file.read_bytes()


def installed_pages() -> dict[str, Page]:
    """Return the installed plug-in pages. Any that fail to load are logged and skipped."""
    found: dict[str, Page] = {}
    for entry in installed(PAGES):
        try:
            page: Any = entry.load()
            if not isinstance(page, Page) or not (page.folder / MODULE).is_file():
                raise TypeError(f"{entry.value} is not a page with a {MODULE} beside it")
        except Exception as error:  # a third-party package may raise anything
            log.warning("the page %s failed to load: %s", entry.name, complaint(entry, error))
            continue
        found[entry.name] = page
    return found
