"""What a command costs from the shell, beside etcdctl and another checkout: ``python -m bench.commands [CHECKOUT]``.

Each command runs against a plain node, and with a user's key over TLS against a secured one. The programs take turns
in every round, so that what else the machine does hits them alike. The other checkout's ``kv`` runs with this Python's
libraries, and against the same nodes. etcdctl runs without TLS, and has no command that ends after a snapshot.
curl and mosquitto_pub log in to a secured house with a token, as the manual's page on scripts shows.
"""

from __future__ import annotations

import argparse
import asyncio
import compileall
import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path
from statistics import median
from typing import Final, NamedTuple

import kvnode
from bench.compare import load_average
from bench.credentials import provision
from bench.report import table
from bench.server import Missing, Server, program
from kvnode.client import Put, connect
from kvnode.security.identity import Identity
from kvnode.testing.processes import NodeProcess, environment, free_port

KV: Final = (sys.executable, "-c", "from kvnode.__main__ import run; run()")
"""What the console script does."""
COMMANDS: Final = {
    "set": ("set", "home.hall.note", "1"),
    "get": ("get", "home.hall.note"),
    "list": ("list", "home"),
    "watch --snapshot": ("watch", "home", "--snapshot"),
    "delete": ("delete", "home.hall.note"),
}
ETCDCTL: Final = {
    "set": ("put", "home.hall.note", "1"),
    "get": ("get", "home.hall.note"),
    "list": ("get", "--prefix", "home."),
    "delete": ("del", "home.hall.note"),
}
VALUES: Final = {f"home.room{number}.temp": 20.5 for number in range(20)}
RULES: Final = [[["home.#"], [], "read"], [["home.#"], [], "write"]]
WITH_KEY: Final = ", with a key"


class Cost(NamedTuple):
    """One run of a command, from its start to its end."""

    wall_ms: float
    cpu_ms: float


class Program(NamedTuple):
    """A column of the table, with the arguments of each of its rows."""

    name: str
    commands: Mapping[str, Sequence[str]]
    variables: Mapping[str, str]


def cost_of(command: Sequence[str], variables: Mapping[str, str], folder: Path) -> Cost:
    """Run a command in `folder`. Raises RuntimeError if it fails."""
    began = time.perf_counter()
    process = subprocess.Popen(command, env=environment(variables), cwd=folder, stdout=subprocess.DEVNULL)
    _, status, used = os.wait4(process.pid, 0)
    wall_s = time.perf_counter() - began
    process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode:
        raise RuntimeError(f"{' '.join(command)} ended with {process.returncode}")
    return Cost(wall_s * 1e3, (used.ru_utime + used.ru_stime) * 1e3)


async def fill(node: NodeProcess, identity: Identity | None = None) -> None:
    """Write the values, and secure the node if it is given an `identity`."""
    async with connect(node.address) as kv:
        await kv.batch([Put(path, value) for path, value in VALUES.items()])
        if identity is not None:
            await kv.trust.secure(identity.key, identity.trust)


def kv_programs(checkouts: Mapping[str, Path], folder: Path, stack: ExitStack) -> list[Program]:
    """Start both nodes, and return the ``kv`` of each checkout for each of them."""
    plain = stack.enter_context(NodeProcess("plain", folder))
    secured = stack.enter_context(NodeProcess("secured", folder, socket=folder / "secured.sock"))
    identities = provision(folder / "keys", ["secured"], RULES)
    Identity.create(folder / "user" / "kvnode" / "me", identities["user"].key, identities["user"].trust)
    asyncio.run(fill(plain))
    asyncio.run(fill(secured, identities["secured"]))
    programs = []
    for suffix, node, config in (("", plain, "nobody"), (WITH_KEY, secured, "user")):
        commands = {f"kv {name}{suffix}": (*KV, *words) for name, words in COMMANDS.items()}
        for name, checkout in checkouts.items():
            variables = {"PYTHONPATH": str(checkout), "KV_NODE": node.listen, "XDG_CONFIG_HOME": str(folder / config)}
            programs.append(Program(name, commands, variables))
    return programs


def etcdctl(folder: Path, stack: ExitStack) -> Program:
    """Start etcd with the same values, and return its client. Raises Missing."""
    client = program("etcdctl", "etcd-client")
    port = free_port()
    url = f"http://127.0.0.1:{port}"
    peer_url = f"http://127.0.0.1:{free_port()}"
    command = [program("etcd", "etcd-server"), "--data-dir", str(folder / "etcd")]
    command += ["--listen-client-urls", url, "--advertise-client-urls", url, "--listen-peer-urls", peer_url]
    command += ["--initial-advertise-peer-urls", peer_url, "--initial-cluster", f"default={peer_url}"]
    server = Server("etcd", command, folder, port)
    stack.callback(server.kill)
    asyncio.run(server.start())
    variables = {"ETCDCTL_API": "3", "ETCDCTL_ENDPOINTS": url}
    for path, value in VALUES.items():
        cost_of((client, "put", path, str(value)), variables, folder)
    return Program("etcdctl", {f"kv {name}": (client, *words) for name, words in ETCDCTL.items()}, variables)


def house_tools(folder: Path, stack: ExitStack) -> Program:
    """Start a secured house, and return curl and mosquitto_pub with a user's token. Raises Missing."""
    curl = (program("curl", "curl"), "-fsS", "--noproxy", "*", "-K", str(folder / "curl"))
    publish = (program("mosquitto_pub", "mosquitto-clients"), "-h", "127.0.0.1", "-V", "5", "-q", "1", "-r")
    ports = {part: free_port() for part in ("node", "broker", "web")}
    host = {part: {"listen": f"127.0.0.1:{port}"} for part, port in ports.items()}
    (folder / "house").mkdir()
    (folder / "house/house.yaml").write_text(json.dumps({"hosts": {"house": host}}))
    kv = ("env", f"KV_SANDBOX={folder / 'sandbox'}", *KV)
    house = Server("house", [*kv, "up", str(folder / "house")], folder, ports["web"])
    stack.callback(lambda: asyncio.run(house.stop()))
    asyncio.run(house.start())

    def output_of(*words: str) -> str:
        return subprocess.check_output([*kv, *words], env=environment(), text=True).strip()

    output_of("user", "add", "scripts")
    output_of("grant", "scripts", "read", "home.#")
    output_of("grant", "scripts", "write", "home.#")
    token = output_of("user", "token", "scripts", "bench")
    (folder / "curl").write_text(f"user = scripts:{token}\n")
    (folder / "mosquitto_pub").write_text(f"-u scripts\n-P {token}\n")
    url = f"http://127.0.0.1:{ports['web']}/api/v1/entries/home.hall.note"
    commands = {
        "curl, a write": (*curl, "-X", "PUT", "--json", "1", url),
        "curl, a read": (*curl, url),
        "mosquitto_pub": (*publish, "-p", str(ports["broker"]), "-t", "kv/home/hall/note", "-m", "2"),
    }
    return Program("kvnode", commands, {"XDG_CONFIG_HOME": str(folder)})


def measure(programs: Sequence[Program], rounds: int, folder: Path) -> dict[str, dict[str, list[Cost]]]:
    """Return the costs in each round, by row and program. A round before the first warms the caches."""
    costs: dict[str, dict[str, list[Cost]]] = {}
    for number in range(rounds + 1):
        for entrant in programs:
            for row, command in entrant.commands.items():
                cost = cost_of(command, entrant.variables, folder)
                if number > 0:
                    costs.setdefault(row, {}).setdefault(entrant.name, []).append(cost)
    return costs


def cell(costs: Mapping[str, Sequence[Cost]], name: str) -> str:
    """Describe a program's medians, and for any but ours, the median of our time over its time within a round."""
    if name not in costs:
        return "-"
    wall_ms = median(cost.wall_ms for cost in costs[name])
    cpu_ms = median(cost.cpu_ms for cost in costs[name])
    if name == "kvnode":
        return f"{wall_ms:.0f} ({cpu_ms:.0f})"
    pairs = list(zip(costs["kvnode"], costs[name], strict=True))
    wall_ratio = median(ours.wall_ms / theirs.wall_ms for ours, theirs in pairs)
    cpu_ratio = median(ours.cpu_ms / theirs.cpu_ms for ours, theirs in pairs)
    return f"{wall_ms:.0f} ({cpu_ms:.0f}), ratio {wall_ratio:.2f} ({cpu_ratio:.2f})"


def main() -> None:
    """Print a table."""
    parser = argparse.ArgumentParser(prog="python -m bench.commands", description=__doc__)
    parser.add_argument("checkout", nargs="?", type=Path, help="the source of another release, to compare with")
    parser.add_argument("--rounds", type=int, default=9)
    given = parser.parse_args()
    checkouts = {"kvnode": Path(kvnode.__file__).parent.parent}
    if given.checkout is not None:
        checkouts[str(given.checkout)] = given.checkout.resolve()
    for checkout in checkouts.values():
        compileall.compile_dir(checkout / "kvnode", quiet=1)  # see bench.bytecode
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="kvnode-bench-")))
        programs = kv_programs(checkouts, folder, stack)
        for start in (etcdctl, house_tools):
            try:
                programs.append(start(folder, stack))
            except Missing as missing:
                print(missing)
        programs.append(Program("kvnode", {"python -c pass": (sys.executable, "-c", "pass")}, {}))
        costs = measure(programs, given.rounds, folder)
    names = list(dict.fromkeys(entrant.name for entrant in programs))
    print(f"load {load_average()}; medians of {given.rounds} rounds, in ms of wall time (of CPU time)\n")
    print(table(("command", *names), ((row, *(cell(costs[row], name) for name in names)) for row in costs)))


if __name__ == "__main__":
    main()
