"""Write a Compose override that secures the cluster and gives each agent a key and rights of its own.

    docker compose --profile '*' config --format json | python3 compose/secure.py docker-compose.override.yml

An agent may read home.#, and write below its --dest, or else home.#. The labels kvnode-read and kvnode-write of a
service replace these defaults with patterns, separated by spaces. This script needs only the standard library.
"""

from __future__ import annotations

import json
import sys
from pathlib import Path, PurePosixPath
from typing import Any, Final

STATE: Final = PurePosixPath("/var/lib/kvagents")
STORE: Final = PurePosixPath("/var/lib/kvnode")
SOCKETS: Final = "sockets:/run/kvnode"
HEADER: Final = "# Written by compose/secure.py. Run that again after adding a service.\n"

Service = dict[str, Any]


def secured(services: dict[str, Service]) -> dict[str, Any]:
    """The override for these services, as `docker compose config` prints them."""
    nodes = {name: service for name, service in services.items() if "KVNODE_NAME" in service.get("environment", {})}
    sockets = [f"/run/kvnode/{node['environment']['KVNODE_NAME']}.sock" for node in nodes.values()]
    changed: dict[str, Service] = {
        name: {"volumes": [SOCKETS], "environment": {"KV_NODE": f"unix:{socket}"}}
        for name, socket in zip(nodes, sockets, strict=True)
    }
    volumes: dict[str, Any] = {"sockets": {}, "admin": {}}
    command = ["cluster", "provision", *sockets, "--owner", "990", "--timeout", "120"]
    mounts = []
    states = []
    for name, service in services.items():
        words = service.get("command") or []
        if service.get("entrypoint") or not _option(words, "--node"):
            continue
        role, folder, words = _account(words)
        mount = _mount_for(folder, service) or {"type": "volume", "source": f"{name}-state", "target": str(STATE)}
        if mount["type"] == "volume":
            volumes[mount["source"]] = {}
        waits = {"keys": {"condition": "service_completed_successfully"}}
        changed[name] = {"volumes": [mount], "depends_on": waits}
        if words[0] != "agent":
            changed[name]["command"] = words
        mounts.append(mount | {"target": f"/keys/{name}"})
        states.append(mount | {"target": str(STATE / name)})
        command += ["--user", name, role, str(f"/keys/{name}" / folder.relative_to(mount["target"]))]
        command += _grants(name, service)
    admin: Service = {
        "image": next(iter(nodes.values()))["image"],
        "pull_policy": "never",
        "user": "0:0",
        "network_mode": "none",
        "healthcheck": {"disable": True},
        "environment": {"XDG_CONFIG_HOME": "/admin", "KV_NODE": f"unix:{sockets[0]}"},
        "volumes": [SOCKETS, "admin:/admin"],
    }
    # For kv backup and kv restore, it also has the store of the first node, and the agents' folders.
    store = _mount_for(STORE, next(iter(nodes.values())))
    changed["admin"] = admin | {
        "profiles": ["admin"],
        "command": ["--help"],
        "working_dir": "/admin",
        "read_only": True,  # a file outside its volumes would end with the container
        "logging": {"driver": "none"},
        "environment": admin["environment"]
        | {"XDG_STATE_HOME": str(STATE.parent), "KV_COMPOSE_DEMO": "1", "TMPDIR": "/admin"},
        "volumes": [*admin["volumes"], *([store] if store else []), *states],
    }
    changed["keys"] = admin | {"command": command, "volumes": [*admin["volumes"], *mounts], "depends_on": [*nodes]}
    return {"services": changed, "volumes": volumes}


def _account(words: list[str]) -> tuple[str, PurePosixPath, list[str]]:
    """A service's role, the folder for its key, and its command in a secured cluster."""
    data = _option(words, "--data")
    if words[:2] == ["agent", "run"]:
        kind, name = words[2:4]
        return f"{kind}/{name}", STATE / (data or f"{kind}-{name}"), words
    words = words if data else [*words, "--data", str(STATE)]
    if words[:2] == ["mqtt", "serve"]:  # the broker applies each client's rights itself
        return "operator", STATE / data, ["--cluster-users" if word == "--insecure" else word for word in words]
    return f"{words[0]}/server", STATE / data, words


def _mount_for(folder: PurePosixPath, service: Service) -> dict[str, Any] | None:
    mounts = [found for found in service.get("volumes", []) if "source" in found]
    above = [mount for mount in mounts if folder.is_relative_to(mount["target"])]
    return max(above, key=lambda mount: len(mount["target"]), default=None)


def _grants(name: str, service: Service) -> list[str]:
    words, labels = service["command"], service.get("labels", {})
    defaults = {"read": "home.#", "write": f"{_option(words, '--dest') or 'home'}.#"}
    if words[0] != "agent":  # a server reports under the name of whichever node it uses
        places = ("@.status.agent", "@.errors", "@.acknowledged")
        defaults = dict.fromkeys(defaults, " ".join(f"{place}.{words[0]}.#" for place in places))
    return [
        word
        for mode, default in defaults.items()
        for pattern in labels.get(f"kvnode-{mode}", default).split()
        for word in ("--grant", name, mode, pattern)
    ]


def _option(words: list[str], option: str) -> str:
    split = [part for word in words for part in word.split("=", 1)]
    return split[split.index(option) + 1] if option in split[:-1] else ""


def main() -> None:
    """The command line."""
    if len(sys.argv) != 2 or sys.stdin.isatty():
        sys.exit(__doc__)
    file = Path(sys.argv[1])
    if file.exists() and not file.read_text().startswith(HEADER):
        sys.exit(f"{file} holds your own settings; name another file, and pass it to docker compose with -f")
    try:
        services = json.load(sys.stdin)["services"]
    except (ValueError, KeyError):
        sys.exit("expected the output of docker compose config --format json on standard input")
    file.write_text(HEADER + json.dumps(secured(services), indent=2) + "\n")


if __name__ == "__main__":
    main()
