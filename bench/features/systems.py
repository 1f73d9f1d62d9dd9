"""The house and its rivals, each on loopback, with the ways to call them."""

from __future__ import annotations

import asyncio
import json
import subprocess
from base64 import b64encode
from collections.abc import Mapping, Sequence
from contextlib import closing
from functools import cached_property
from http.client import HTTPConnection
from typing import Any, Final

from bench.commands import IN_HOUSE, script_token, start_etcd, start_house
from bench.features.trial import Trial
from bench.mqtt import MOSQUITTO_CONFIG
from bench.server import Server, program
from bench.warm import KV
from kvnode.testing.processes import environment, free_port

PATIENCE_S: Final = 600.0


class System:
    """A system with a command, which runs in the trial's folder."""

    def __init__(self, trial: Trial, command: str, variables: Mapping[str, str]) -> None:
        self.trial: Final = trial
        self._command: Final = command
        self._variables: Final = variables

    def run(self, *words: str, stdin: str = "") -> str:
        """Run the command, and return its output. Raises RuntimeError."""
        done = subprocess.run(
            [self._command, *words],
            env=environment(self._variables),
            cwd=self.trial.folder,
            input=stdin,
            capture_output=True,
            text=True,
            timeout=PATIENCE_S,
            check=False,
        )
        if done.returncode:
            raise RuntimeError(f"{' '.join(words)} ended with {done.returncode}: {done.stderr.strip()}")
        return done.stdout


class Http:
    """An HTTP connection that stays open between requests."""

    def __init__(self, port: int, prefix: str, headers: Mapping[str, str]) -> None:
        self._connection: Final = HTTPConnection("127.0.0.1", port, timeout=PATIENCE_S)
        self._prefix: Final = prefix
        self._headers: Final = {"Content-Type": "application/json", **headers}

    def ask(self, method: str, route: str, body: object = None) -> Any:
        """Send a request, and return the JSON of its answer. Raises RuntimeError."""
        content = None if body is None else json.dumps(body).encode()
        self._connection.request(method, self._prefix + route, content, self._headers)
        response = self._connection.getresponse()
        answer = response.read()
        if response.status != 200:
            raise RuntimeError(f"{method} {route} ended with {response.status}: {answer[:200]!r}")
        return json.loads(answer)

    def close(self) -> None:
        """Close the connection."""
        self._connection.close()


class House(System):
    """A secured house with these `sections` in ``house/house.yaml``. HTTP and MQTT log in with a user's token."""

    def __init__(self, trial: Trial, **sections: object) -> None:
        self.ports: Final = {part: free_port() for part in ("node", "broker", "web")}
        self.broker_port: Final = self.ports["broker"]
        self.owner: Final = {**start_house(trial.folder, self.ports, trial.stack, **sections), "KV_HELPER": "0"}
        self.address: Final = self.owner["KV_NODE"]
        super().__init__(trial, KV, self.owner)

    @cached_property
    def token(self) -> str:
        """The token of the user ``scripts``."""
        return script_token(self.owner, "#")

    @property
    def mqtt_login(self) -> dict[str, Any]:
        """The login fields of a CONNECT packet."""
        return {"username": "scripts", "password": self.token.encode()}

    @property
    def mqtt_options(self) -> list[str]:
        """The options with which :meth:`mqtt_command` reaches the broker."""
        return ["--broker", f"127.0.0.1:{self.broker_port}", "--user", "scripts"]

    def mqtt_command(self) -> System:
        """Return ``kv`` with the password for the broker."""
        return System(self.trial, KV, {**self.owner, "KV_MQTT_PASSWORD": self.token})

    def http(self) -> closing[Http]:
        """Connect to the HTTP API, and log in."""
        http = Http(self.ports["web"], "/api/v1/", {"Authorization": f"Bearer scripts:{self.token}"})
        http.ask("GET", "session")
        return closing(http)


class Etcd(System):
    """One member, with etcdctl and the JSON gateway."""

    MOST_OPERATIONS: Final = 128
    """The server's default limit for a transaction."""

    def __init__(self, trial: Trial) -> None:
        variables = start_etcd(trial.folder, trial.stack)[IN_HOUSE]
        self._port: Final = int(variables["ETCDCTL_ENDPOINTS"].rpartition(":")[2])
        super().__init__(trial, program("etcdctl", "etcd-client"), variables)

    def http(self) -> closing[Http]:
        """Connect to the gateway."""
        return closing(Http(self._port, "/v3/", {}))

    @staticmethod
    def fields(**texts: str) -> dict[str, str]:
        """Encode keys and values for the gateway."""
        return {name: b64encode(text.encode()).decode() for name, text in texts.items()}


class Sqlite(System):
    """The command ``sqlite3``."""

    def __init__(self, trial: Trial) -> None:
        super().__init__(trial, program("sqlite3", "sqlite3"), {})

    def script(self, database: str, lines: Sequence[str]) -> str:
        """Run statements and dot-commands."""
        return self.run("-bail", database, stdin="\n".join(lines))


class Mosquitto:
    """A broker that keeps retained messages in memory."""

    def __init__(self, trial: Trial) -> None:
        self.trial: Final = trial
        self.broker_port: Final = free_port()
        self.mqtt_login: Final[dict[str, Any]] = {}
        config = trial.folder / "mosquitto.conf"
        config.write_text(MOSQUITTO_CONFIG.format(port=self.broker_port))
        command = [program("mosquitto", "mosquitto"), "-c", str(config)]
        server = Server("mosquitto", command, trial.folder, self.broker_port)
        trial.stack.callback(server.kill)
        asyncio.run(server.start())
