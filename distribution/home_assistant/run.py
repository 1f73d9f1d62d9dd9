"""The Home Assistant app: runs a node, a broker, the hass agent and the web page, and announces the broker."""

from __future__ import annotations

import json
import os
import secrets
import signal
import socket
import subprocess
import sys
from collections.abc import Mapping, Sequence
from contextlib import closing, suppress
from functools import partial
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any, Final

from kvhouse.runtime.supervisor import Program, Supervisor, external, kv
from kvnode.cli.errors import CliError
from kvnode.data.system.private_files import write_private

KV: Final = (sys.executable, "-m", "kvnode")
DATA: Final = Path("/data")
UID: Final = 990
SOCKET: Final = "/run/kvnode/node.sock"
NODE_PORT: Final = 27590
MQTT_PORT: Final = 1883
OWN_USERS: Final = ("homeassistant", "addons")
TIMEOUT_S: Final = 10.0


def write_logins(folder: Path, logins: Sequence[Mapping[str, str]]) -> dict[str, str]:
    """Write the broker's password file. Return the passwords of Home Assistant and its apps, which never change."""
    kept, users = folder / "passwords.json", folder / "users"
    if not kept.exists():
        write_private(kept, json.dumps({name: secrets.token_urlsafe() for name in OWN_USERS}).encode())
    own: dict[str, str] = json.loads(kept.read_text())
    given = {login["username"]: login["password"] for login in logins}
    if reserved := own.keys() & given.keys():
        sys.exit(f"kvnode: the MQTT user name {min(reserved)} is reserved; choose another one")
    users.unlink(missing_ok=True)
    for name, password in (own | given).items():
        if not _kv("mqtt", "user", "add", "--users", str(users), "--", name, secret=password):
            sys.exit(f"kvnode: cannot add the MQTT login {name!r}")
    return own


def announce(supervisor: str, token: str, passwords: Mapping[str, str]) -> None:
    """Offer the broker to Home Assistant and to other apps. A refusal is logged: the broker works without it."""
    broker = {"host": socket.gethostname(), "port": MQTT_PORT, "ssl": False, "protocol": "3.1.1"}
    core, apps = (broker | {"username": name, "password": passwords[name]} for name in OWN_USERS)
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
    calls = (
        ("POST", "/discovery", json.dumps({"service": "mqtt", "config": core})),
        ("DELETE", "/services/mqtt", None),  # an offer from our last start would block the new one
        ("POST", "/services/mqtt", json.dumps(apps)),
    )
    for method, path, body in calls:
        try:
            with closing(HTTPConnection(supervisor, timeout=TIMEOUT_S)) as connection:
                connection.request(method, path, body, headers)
                with connection.getresponse() as response:
                    problem = "" if response.status == 200 else f"status {response.status}"
        except (OSError, HTTPException) as error:
            problem = str(error)
        if problem and body:
            print(f"kvnode: cannot announce the broker at {path}: {problem}", file=sys.stderr)


def serve(folder: Path, options: Mapping[str, Any], token: str | None) -> None:
    """Run all programs as ``kv up`` does, until a signal stops them. Raises CliError if one cannot start."""
    passwords = write_logins(folder, options["logins"])
    peers = [f"--peer={peer}" for peer in options["peers"]]
    node = f"--node=unix:{SOCKET}"
    with Supervisor() as supervisor:

        def start(name: str, stage: int, *words: str) -> Program:
            return supervisor.start(Program(name, kv(words), stage))

        settings = (f"--name={options['name']}", f"--data={folder}/node", f"--socket={SOCKET}", "--log-format=text")
        supervisor.wait_until(start("node", 0, "node", "run", *settings, *peers), partial(_listens, NODE_PORT))
        code = None if (folder / "node/key.pem").exists() else options.get("join_code")
        if code and not _kv("node", "join", node, *peers, secret=code):
            sys.exit("kvnode: could not join. A code works only while kv cluster invite is waiting.")
        files = (f"--users={folder}/users", f"--data={folder}/mqtt")
        broker = start("broker", 1, "mqtt", "serve", node, f"--listen=0.0.0.0:{MQTT_PORT}", *files)
        start("web", 1, "web", node)
        start("hass/house", 2, "agent", "run", "hass", "house", node, f"--data={folder}/hass")
        nginx = external("nginx", "-e", "stderr", "-c", str(Path(__file__).with_name("ingress.conf")))
        supervisor.start(Program("nginx", nginx, 2))
        supervisor.wait_until(broker, partial(_listens, MQTT_PORT))
        if token:
            announce("supervisor", token, passwords)
        supervisor.keep_running()


def _kv(*words: str, secret: str) -> bool:
    return subprocess.run([*KV, *words], input=f"{secret}\n", text=True, check=False).returncode == 0


def _listens(port: int) -> bool:
    with suppress(OSError), socket.create_connection(("127.0.0.1", port), TIMEOUT_S):
        return True
    return False


def main() -> None:
    """Read the options as root, then run everything as an ordinary user."""
    options = json.loads((DATA / "options.json").read_text(encoding="utf-8"))
    folder = DATA / "kvnode"
    folder.mkdir(mode=0o700, exist_ok=True)
    for path in (folder, *folder.rglob("*")):  # a restored backup may belong to root
        os.lchown(path, UID, UID)
    os.setgroups([])
    os.setgid(UID)
    os.setuid(UID)
    os.environ["HOME"] = str(folder)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    try:
        serve(folder, options, os.environ.pop("SUPERVISOR_TOKEN", None))
    except CliError as error:
        sys.exit(f"kvnode: {error}")


if __name__ == "__main__":
    main()
