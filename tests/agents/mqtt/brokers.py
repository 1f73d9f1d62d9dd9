"""Brokers as processes, beside real nodes."""

from __future__ import annotations

import signal
import subprocess
import sys
import time
from pathlib import Path
from typing import Self

from kvnode.testing.processes import NodeProcess, environment, free_port

START_S = 60.0


class BrokerProcess:
    """``kv mqtt serve`` on a free port. Killed at the end of the block."""

    def __init__(
        self,
        node: NodeProcess,
        folder: Path,
        *args: str,
        port: int | None = None,
        env: dict[str, str] | None = None,
        ulimit: str = "",
    ) -> None:
        self.env = env
        self.port = port or free_port()
        self.log = folder / f"broker-{self.port}.log"
        listen = () if "--listen" in args else ("--listen", f"127.0.0.1:{self.port}")
        self._command = [sys.executable, "-m", "kvnode", "mqtt", "serve", "--node", node.address, *listen, *args]
        if ulimit:
            self._command = ["sh", "-c", f'ulimit {ulimit} && exec "$@"', "sh", *self._command]
        self._process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        before = self.log.read_text().count("listening") if self.log.exists() else 0
        with self.log.open("ab") as log:
            self._process = subprocess.Popen(self._command, env=environment(self.env), stdout=log, stderr=log)
        limit = time.monotonic() + START_S
        while self.log.read_text().count("listening") == before:
            if self._process.poll() is not None or time.monotonic() > limit:
                raise AssertionError(f"the broker did not start: {self.log.read_text()}")
            time.sleep(0.02)

    def stop(self) -> int:
        assert self._process is not None
        self._process.send_signal(signal.SIGTERM)
        return self._process.wait(30)

    def kill(self) -> None:
        if self._process is not None:
            self._process.kill()
            self._process.wait()

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *error: object) -> None:
        self.kill()
        assert "Traceback" not in self.log.read_text()
