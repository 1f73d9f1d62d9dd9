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

from kvagents.mqtt.passwords import SALT_BYTES, Hash, name_problem, password_file
from kvhouse.host.lineup import Description, Lineup
from kvhouse.runtime.programs import Programs, import_shared
from kvhouse.runtime.supervisor import Program, Supervisor, external, kv, reporting
from kvnode.cli.errors import CliError
from kvnode.data.system.private_files import write_private

from .state import BROKER, DATA, KV, NODE, SOCKET, UID, State, become_user

MQTT_PORT: Final = 1883
OWN_USERS: Final = ("homeassistant", "addons")
TIMEOUT_S: Final = 10.0
CATCH_UP_S: Final = 60
"""The longest that the broker waits for the node to catch up with its peers."""
PRE_HASHED: Final = "PBKDF2$sha512$"
"""The start of a hash from the Mosquitto app's ``pw``. The rest is as in a password file."""
REPLACED: Final = "replaced-mosquitto"
"""This file exists while the newer retained messages are ours."""
OWN_TOPICS: Final = b"own topics"
"""The content of that file if Mosquitto's clients have never had ``kv/``. Release 1.0.0 left it empty."""


def write_logins(folder: Path, logins: Sequence[Mapping[str, Any]]) -> dict[str, str]:
    """Write the broker's password file. Return the passwords of Home Assistant and its apps, which never change."""
    kept, users = folder / "passwords.json", folder / "users"
    if not kept.exists():
        write_private(kept, json.dumps({name: secrets.token_urlsafe() for name in OWN_USERS}).encode())
    own: dict[str, str] = json.loads(kept.read_text())
    given = {login["username"]: _hash_of(login) for login in logins}
    if reserved := own.keys() & given.keys():
        sys.exit(f"kvnode: the MQTT user name {min(reserved)} is reserved; choose another one")
    hashes = {name: _hash_of({"username": name, "password": password}) for name, password in own.items()}
    write_private(users, password_file(hashes | given).encode())
    return own


def _hash_of(login: Mapping[str, Any]) -> Hash:
    """Return the hash of a login's password. Exits if the login is invalid."""
    name = login["username"]
    password = login["password"]
    problem = name_problem(name) if password else "the password must not be empty"
    if problem:
        sys.exit(f"kvnode: cannot add the MQTT login {name!r}: {problem}")
    if not login.get("password_pre_hashed"):
        return Hash.of(password.encode(), os.urandom(SALT_BYTES))
    try:
        return Hash.parse(password.replace(PRE_HASHED, "$7$", 1))
    except ValueError as error:
        sys.exit(f"kvnode: cannot add the MQTT login {name!r}: {error}")


def kv_logins(folder: Path, logins: Sequence[Mapping[str, Any]]) -> list[str]:
    """Return the only logins that get ``kv/``, after a move or once a login has ``kv``. Otherwise all do."""
    mark = folder / REPLACED
    has_moved = mark.exists() and mark.read_bytes() == OWN_TOPICS
    if not has_moved and not any("kv" in login for login in logins):
        return []
    granted = [login["username"] for login in logins if login.get("kv")]
    return ["homeassistant", *granted]


def _ask(supervisor: str, token: str, method: str, path: str, body: str | None = None) -> bytes:
    """Send a request to the Supervisor, and return the answer. Raises OSError, HTTPException."""
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
    with closing(HTTPConnection(supervisor, timeout=TIMEOUT_S)) as connection:
        connection.request(method, path, body, headers)
        with connection.getresponse() as response:
            if response.status != 200:
                raise HTTPException(f"status {response.status}")
            return response.read()


def other_broker(supervisor: str, token: str | None) -> dict[str, Any] | None:
    """Return the address and login of the broker that another app offers, if there is one."""
    if not token:
        return None
    try:
        service: dict[str, Any] = json.loads(_ask(supervisor, token, "GET", "/services/mqtt"))["data"]
    except (OSError, HTTPException):  # it answers with an error if no app offers one
        return None
    return None if service["host"] == socket.gethostname() else service


def hand_over(folder: Path, direction: str | None, service: Mapping[str, Any] | None) -> None:
    """Copy the retained messages once, as the option ``mosquitto`` says. Exits if that fails."""
    mark = folder / REPLACED
    is_due = direction == ("restore" if mark.exists() else "replace")
    if not is_due:
        if service is not None and direction != "restore":
            print("kvnode: Mosquitto is running too; see Replace Mosquitto in this app's documentation", flush=True)
        return
    if service is None:
        sys.exit("kvnode: Mosquitto offers no broker. Start or restart it without port 1883, and then this app.")
    command = [sys.executable, str(Path(__file__).with_name("handover.py")), str(direction), f"unix:{SOCKET}"]
    if subprocess.run(command, input=json.dumps(service), text=True, check=False).returncode:
        sys.exit("kvnode: could not copy the retained messages. Start this app again to repeat that.")
    if direction == "replace":
        write_private(mark, OWN_TOPICS)
    else:
        mark.unlink()


def announce(supervisor: str, token: str, passwords: Mapping[str, str]) -> None:
    """Offer the broker to Home Assistant and to other apps. A refusal is logged: the broker works without it."""
    broker = {"host": socket.gethostname(), "port": MQTT_PORT, "ssl": False, "protocol": "3.1.1"}
    core, apps = (broker | {"username": name, "password": passwords[name]} for name in OWN_USERS)
    calls = (
        ("POST", "/discovery", json.dumps({"service": "mqtt", "config": core})),
        ("DELETE", "/services/mqtt", None),  # an offer from our last start would block the new one
        ("POST", "/services/mqtt", json.dumps(apps)),
    )
    for method, path, body in calls:
        try:
            _ask(supervisor, token, method, path, body)
        except (OSError, HTTPException) as error:
            if body:
                print(f"kvnode: cannot announce the broker at {path}: {error}", file=sys.stderr)


def lineup_of(folder: Path, options: Mapping[str, Any]) -> Lineup:
    """Describe the programs. As in a house, the node and the broker share a process."""
    node = {"name": options["name"], "data": str(folder / NODE), "socket": SOCKET, "peer": options["peers"]}
    client = {"node": f"unix:{SOCKET}"}
    broker: dict[str, Any] = {
        "listen": f"0.0.0.0:{MQTT_PORT}",
        "users": str(folder / "users"),
        "data": str(folder / BROKER),
    }
    if logins := kv_logins(folder, options["logins"]):
        broker["kv-login"] = logins
    programs = {
        NODE: Description(NODE, "", node | {"log-format": "text"}, is_shared=True),
        "broker": Description("broker", "", client | broker, is_shared=True),
        "web": Description("web", "", client),
        "hass/house": Description("hass", "house", client | {"data": str(folder / "hass")}),
    }
    return Lineup(options["name"], SOCKET, programs)


def serve(state: State, options: Mapping[str, Any], token: str | None) -> None:
    """Run all programs as ``kv up`` does, until a signal stops them. Raises CliError if one cannot start."""
    folder = state.live
    passwords = write_logins(folder, options["logins"])
    peers = [f"--peer={peer}" for peer in options["peers"]]
    node = f"--node=unix:{SOCKET}"
    import_shared()
    with Supervisor() as supervisor:
        programs = Programs(supervisor)

        def run(wanted: Lineup) -> None:
            wanted.save()
            programs.follow(wanted)

        run(lineup_of(folder, options).only(NODE))
        code = None if (folder / NODE / "key.pem").exists() else options.get("join_code")
        if code and not _kv("node", "join", node, *peers, secret=code):
            sys.exit("kvnode: could not join. A code works only while kv cluster invite is waiting.")
        # A restored store has old retained messages, such as a command to open a gate that has been closed since.
        waiting = kv(("wait", "--current", node, f"--timeout={CATCH_UP_S}"))
        supervisor.finish(supervisor.start(Program("wait", waiting, runs_once=True)))
        direction = options.get("mosquitto")
        hand_over(folder, direction, other_broker("supervisor", token))
        if direction == "restore":
            print("kvnode: the option Mosquitto is set to restore, so this app stops", flush=True)
            return
        run(lineup_of(folder, options))  # the logins of kv/ depend on the handover
        nginx = external("nginx", "-e", "stderr", "-c", str(Path(__file__).with_name("ingress.conf")))
        supervisor.start(Program("nginx", nginx))
        programs.wait_for_guest("broker", partial(_listens, MQTT_PORT))
        if token:
            announce("supervisor", token, passwords)
        first_copy = partial(reporting, partial(state.save_copy, SOCKET, only_first=True))
        supervisor.start(Program("copy", first_copy, runs_once=True))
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
    state = State(DATA)
    state.give_to(UID)
    become_user(state.live)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    try:
        with state.in_use():
            serve(state, options, os.environ.pop("SUPERVISOR_TOKEN", None))
    except CliError as error:
        sys.exit(f"kvnode: {error}")


if __name__ == "__main__":
    main()
