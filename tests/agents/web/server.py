"""``kv web`` as a process, and calls of its API as scripts make them."""

from __future__ import annotations

import http.client
import json
import ssl
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from types import TracebackType
from typing import Any, NamedTuple, Self
from urllib.parse import quote, urlsplit

from kvnode.testing.processes import environment
from tests.agents.web.openapi import check_answer

TIMEOUT_S = 60.0


class Answer(NamedTuple):
    status: int
    headers: Mapping[str, str]
    data: Any


class WebProcess:
    """Runs until the block ends."""

    def __init__(self, node: str, *args: str, folder: Path, env: Mapping[str, str] | None = None) -> None:
        self._command = [sys.executable, "-m", "kvnode", "web", "--listen", "127.0.0.1:0", "--node", node, *args]
        self._log = folder / "web.log"
        self._env = {"XDG_CONFIG_HOME": str(folder / "config")} | environment(env)  # for the clusters that it remembers
        self.url = ""
        self.tls: ssl.SSLContext | None = None

    def __enter__(self) -> Self:
        with self._log.open("wb") as log:
            self.process = subprocess.Popen(self._command, stdout=subprocess.PIPE, stderr=log, env=self._env, text=True)
        assert self.process.stdout is not None
        line = self.process.stdout.readline()
        assert line.startswith("kvnode web ready on "), self.log()
        self.url = line.split()[-1]
        return self

    def __exit__(
        self, kind: type[BaseException] | None, value: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.process.terminate()
        try:
            self.process.wait(TIMEOUT_S)
        finally:
            self.process.kill()
            assert self.process.stdout is not None
            self.process.stdout.close()

    def log(self) -> str:
        return self._log.read_text()

    @property
    def host(self) -> str:
        return urlsplit(self.url).netloc

    def connection(self) -> http.client.HTTPConnection:
        if self.tls:
            return http.client.HTTPSConnection(self.host, timeout=TIMEOUT_S, context=self.tls)
        return http.client.HTTPConnection(self.host, timeout=TIMEOUT_S)

    def ask(
        self, method: str, call: str, body: Any = None, headers: Mapping[str, str] | None = None, raw: bytes = b""
    ) -> Answer:
        """One request below ``api/v1/``; what begins with a slash is taken as it stands."""
        connection = self.connection()
        data = raw or (None if body is None else json.dumps(body).encode())
        given = {"Content-Type": "application/json"} if data else {}
        try:
            target = call if call.startswith("/") else f"/api/v1/{call}"
            connection.request(method, target, data, given | dict(headers or {}))
            response = connection.getresponse()
            text = response.read().decode()
            found = {key.lower(): value for key, value in response.getheaders()}
            media_type = response.headers.get_content_type()
            answer = Answer(response.status, found, json.loads(text) if "json" in media_type else text)
            if target != call:
                check_answer(method, call, answer.status, media_type, answer.data)
            return answer
        finally:
            connection.close()

    def write(self, values: Mapping[str, Any]) -> None:
        """Write values by path, in their JSON form, as one batch. Like an agent, this may write readings."""
        writes = [{"path": path, "value": value, "raw": True} for path, value in values.items()]
        answer = self.ask("POST", "batch", {"writes": writes})
        assert answer.status == 200, answer.data

    def read(self, path: str) -> Any:
        """The value at a path, or None."""
        return self.ask("GET", place(path)).data.get("value")

    def wait_for(self, path: str, value: Any) -> None:
        """Wait until the path has this value."""
        deadline = time.monotonic() + TIMEOUT_S
        while (found := self.read(path)) != value:
            assert time.monotonic() < deadline, f"{path} is {found!r}, not {value!r}"
            time.sleep(0.02)


@contextmanager
def demo_house() -> Iterator[str]:
    """Run ``kv demo --web`` and yield its address."""
    command = [sys.executable, "-m", "kvnode", "demo", "--web", "--limit", "800"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, env=environment(), text=True) as demo:
        try:
            yield next(line.strip() for line in demo.stdout if line.strip().startswith("http://"))
        finally:
            demo.terminate()
            demo.communicate()


def place(path: str) -> str:
    return f"entries/{quote(path, safe='')}"
