"""A stand-in for the part of GitHub's API that ``gh release create`` uses. gh reaches it through a Unix socket."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from socketserver import ThreadingUnixStreamServer
from threading import Thread
from typing import Any
from urllib.parse import parse_qs, urlsplit

HOST = "github.localhost"
"""gh speaks plain HTTP with this host."""


def asset_name(name: str) -> str:
    """Rename a file as GitHub silently does."""
    return re.sub(r"[^A-Za-z0-9_-]+", ".", name).strip(".")


@dataclass
class Release:
    fields: dict[str, Any]
    assets: dict[str, bytes] = field(default_factory=dict)


@contextmanager
def github(socket: Path, repository: str) -> Iterator[dict[str, Release]]:
    """Serve one repository, and yield its releases by their tags."""
    releases: dict[str, Release] = {}
    collection = f"/repos/{repository}/releases"

    class Api(BaseHTTPRequestHandler):
        def address_string(self) -> str:
            return "gh"

        def do_HEAD(self) -> None:
            self.send_response(200 if Path(self.path).name in releases else 404)
            self.end_headers()

        def do_POST(self) -> None:
            url = urlsplit(self.path)
            if url.path == collection:
                fields = json.loads(self.body())
                tag = fields["tag_name"]
                releases[tag] = Release(fields)
            else:
                tag = Path(url.path).parent.name
                (name,) = parse_qs(url.query)["name"]
                releases[tag].assets[asset_name(name)] = self.body()
            self.answer(201, tag)

        def do_PATCH(self) -> None:
            tag = Path(self.path).name
            releases[tag].fields.update(json.loads(self.body()))
            self.answer(200, tag)

        def body(self) -> bytes:
            return self.rfile.read(int(self.headers["Content-Length"]))

        def answer(self, status: int, tag: str) -> None:
            url = f"http://api.{HOST}{collection}/{tag}"
            self.send_response(status)
            self.end_headers()
            self.wfile.write(json.dumps({"url": url, "upload_url": f"{url}/assets{{?name,label}}"}).encode())

    with ThreadingUnixStreamServer(str(socket), Api) as server:
        socket.chmod(0o666)
        Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield releases
        finally:
            server.shutdown()
