"""A real house as users run it: a folder of files under ``kv up``, secured, on a machine of its own."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
import tempfile
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from kvnode.cli.processes.ports import free_port
from kvnode.client import KvError, sync
from tests.support.nodes import wait_for

KV = (sys.executable, "-m", "kvnode")


def end_trial(folder: Path) -> None:
    """Remove the setting with which ``kv init --from`` starts a trial."""
    file = folder / "house.yaml"
    file.write_text(re.sub(r"(?m)^trial: .*\n", "", file.read_text()))


class RealHouse:
    """The files are in `folder`, and the state of its host is below `root`, a path short enough for sockets."""

    def __init__(self, root: Path, host: str = "house") -> None:
        self.root, self.folder, self.host = root, root / "house", host
        self.ports = {name: free_port() for name in ("node", "broker", "web")}
        self.address = f"unix:{root}/kvnode/{host}.sock"
        places = dict.fromkeys(("HOME", "XDG_STATE_HOME", "XDG_CONFIG_HOME", "XDG_RUNTIME_DIR"), str(root))
        self._variables = places | {"KV_NODE": self.address}
        self._browser = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor()
        )
        self.folder.mkdir(parents=True, exist_ok=True)

    @property
    def env(self) -> dict[str, str]:
        return os.environ | self._variables

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.ports['web']}/"

    @property
    def log(self) -> str:
        """All that ``kv up`` has printed."""
        return (self.root / "up.log").read_text()

    def kv(self, *words: object, code: int | None = 0) -> str:
        """Run ``kv`` in the house's folder, and return its output. With a `code` other than 0, add its messages."""
        command = [*KV, *map(str, words)]
        done = subprocess.run(command, cwd=self.folder, env=self.env, capture_output=True, text=True, input="")
        assert code in (None, done.returncode), f"kv {words} ended with {done.returncode}: {done.stdout}{done.stderr}"
        return (done.stdout if code == 0 else done.stdout + done.stderr).strip()

    def init(self) -> None:
        """Run ``kv init``, and move the servers to free ports."""
        self.kv("init", ".")
        file = self.folder / "house.yaml"
        file.write_text(file.read_text().replace("hosts:\n  house:\n", self._hosts(), 1))

    def write(self, text: str, name: str = "house.yaml") -> None:
        """Write a file. The main one gets a section ``hosts`` with free ports, unless it has one."""
        lacks_hosts = name == "house.yaml" and "hosts:" not in text
        (self.folder / name).write_text(self._hosts() + text if lacks_hosts else text)

    def _hosts(self) -> str:
        servers = "".join(f'    {name}: {{listen: "127.0.0.1:{port}"}}\n' for name, port in self.ports.items())
        return f"hosts:\n  {self.host}:\n{servers}"

    def apply(self) -> str:
        return self.kv("apply", ".", "--yes")

    @contextmanager
    def up(self, *options: str) -> Iterator[subprocess.Popen[bytes]]:
        """Run ``kv up`` during the block. A failing test shows its log."""
        command = [*KV, "up", self.folder, *options]
        with (self.root / "up.log").open("w") as log:
            process = subprocess.Popen(command, env=self.env, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        try:
            wait_for(lambda: " up: " in self.log or process.poll() is not None, "kv up")
            assert process.poll() is None
            found = re.search(r"node \S+:(\d+) broker \S+:(\d+) web \S+:(\d+)/", self.log)
            self.ports = dict(zip(self.ports, map(int, found.groups()), strict=True))
            yield process
        finally:
            process.terminate()
            process.wait(90)
            print(self.log)  # noqa: T201 - pytest shows it

    def until(self, path: str, wanted: Any) -> None:
        """Wait for a value, or for one that `wanted` accepts if that is a function."""
        seen = []

        def has_it() -> bool:
            try:
                seen[:] = [client.get(path).value]
            except KvError:
                return False
            return wanted(seen[0]) if callable(wanted) else seen[0] == wanted

        with sync.connect(self.address, patient=True) as client:
            try:
                wait_for(has_it, f"{path} = {wanted}")
            except AssertionError as error:
                clues = [self.kv("why", path, code=None), self.kv("errors", code=None), *self.log.splitlines()[-20:]]
                raise AssertionError("\n".join([f"{error}; found {seen}", *clues])) from None

    def mqtt_login(self, user: str, *topics: str) -> tuple[str, str]:
        """Add a user for a device, with the rights on all below these first levels of topics."""
        self.kv("user", "add", user)
        for mode in ("read", "write"):
            self.kv("grant", user, mode, *(f"mqtt.{topic}.#" for topic in topics))
        return user, self.kv("user", "token", user, "device")

    def log_in(self) -> None:
        """Open the owner's link, for :meth:`page`."""
        token = (self.root / "kvnode/admin/login-link").read_text().strip().partition("#login=owner:")[2]
        self.page("POST", "session", {"user": "owner", "password": token})

    def page(self, method: str, route: str, body: Any = None) -> Any:
        """Make a request below ``api/v1/`` as the page does, and return the reply's JSON."""
        data = None if body is None else json.dumps(body).encode()
        headers = {"Content-Type": "application/json", "Origin": self.url.rstrip("/")}
        with self._browser.open(
            urllib.request.Request(f"{self.url}api/v1/{route}", data, headers, method=method)
        ) as reply:
            return json.loads(reply.read() or "null")


@pytest.fixture
def real_house() -> Iterator[RealHouse]:
    """A house with an empty folder, not yet started."""
    with tempfile.TemporaryDirectory(prefix="kv") as root:
        yield RealHouse(Path(root))
