"""What a command costs from the shell, beside etcdctl and another checkout: ``python -m bench.commands [CHECKOUT]``.

Each command runs in a secured house on its socket, and with a user's key over TLS against a secured node. There,
etcdctl uses TLS and a client certificate too. It has no completion, so Tab is compared with a listing of keys.

A first call finds no helper. A repeated call is charged with the CPU time of its helper and its worker. The programs
take turns in every round, so that what else the machine does hits them alike. The other checkout's ``kv`` runs with
this Python's libraries, without a helper, and against the same nodes.
curl and mosquitto_pub log in to the house with a token, as the manual's page on scripts shows.
"""

from __future__ import annotations

import argparse
import asyncio
import compileall
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path
from statistics import fmean, median
from typing import Final, NamedTuple

from bench.bytecode import compile_kvnode
from bench.compare import load_average
from bench.credentials import provision
from bench.report import table
from bench.server import Missing, Server, program
from bench.warm import KV, listening, used_ms, warm_helper
from kvnode.client import Put, connect
from kvnode.security.identity import Identity
from kvnode.testing.processes import NodeProcess, environment, free_port

NOTE: Final = "home.hall.note"
COMMANDS: Final = {
    "set": (f"set {NOTE} 1", f"put {NOTE} 1"),
    "get": ("get home.room1.temp", "get home.room1.temp"),
    "list": ("list home", "get --prefix home."),
    "watch": ("watch home --snapshot", "watch --prefix home. --rev 1"),
    "delete": (f"delete {NOTE}", f"del {NOTE}"),
    "Tab": ("", "get --prefix home. --keys-only"),
}
"""The arguments of kv, and those of etcdctl."""
TAB: Final = {"_KV_COMPLETE": "bash_complete", "COMP_WORDS": "kv get home.ro", "COMP_BREAKS": " "}
VALUES: Final = {f"home.room{number}.temp": 20.5 for number in range(20)}
RULES: Final = [[["home.#"], [], "read"], [["home.#"], [], "write"]]
IN_HOUSE: Final = "in a house"
WITH_KEY: Final = "with a key"
ETCDCTL: Final = "etcdctl"
FIRST: Final = "first call"
REPEATED: Final = "repeated call"

Variables = Mapping[str, str]


class Cost(NamedTuple):
    """A command from its start to its end."""

    wall_ms: float
    cpu_ms: float


class Call(NamedTuple):
    """A cell of the table. The command `before` runs ahead of each call, and is not measured."""

    command: Sequence[str]
    variables: Variables
    before: Sequence[str] = ()


def cost_of(command: Sequence[str], variables: Variables) -> Cost:
    """Run a command. The watch of etcdctl, which has no end, is killed after its first line. Raises RuntimeError."""
    is_endless = "--rev" in command
    began = time.perf_counter()
    with subprocess.Popen(command, env=environment(variables), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE) as run:
        assert run.stdout is not None
        if is_endless:
            run.stdout.readline()
            os.kill(run.pid, signal.SIGKILL)
        run.stdout.read()
        _, status, used = os.wait4(run.pid, 0)
        run.returncode = os.waitstatus_to_exitcode(status)
    wall_s = time.perf_counter() - began
    if run.returncode != (-signal.SIGKILL if is_endless else 0):
        raise RuntimeError(f"{' '.join(command)} ended with {run.returncode}")
    return Cost(wall_s * 1e3, (used.ru_utime + used.ru_stime) * 1e3)


async def fill(address: str, identity: Identity | None = None) -> None:
    """Write the values, and secure the node if it is given an `identity`."""
    async with connect(address) as kv:
        await kv.batch([Put(path, value) for path, value in VALUES.items()])
        if identity is not None:
            await kv.trust.secure(identity.key, identity.trust)


def start_node(folder: Path, stack: ExitStack) -> Variables:
    """Start a secured node, and return the variables of a user with a key."""
    node = stack.enter_context(NodeProcess("secured", folder, socket=folder / "secured.sock"))
    identities = provision(folder / "keys", ["secured"], RULES)
    Identity.create(folder / "user/kvnode/me", identities["user"].key, identities["user"].trust)
    asyncio.run(fill(node.address, identities["secured"]))
    return {"KV_NODE": node.listen, "XDG_CONFIG_HOME": str(folder / "user")}


def start_house(folder: Path, ports: Mapping[str, int], stack: ExitStack, **sections: object) -> Variables:
    """Start a secured house with these `sections` in its file, and return the variables of its owner."""
    host = {part: {"listen": f"127.0.0.1:{port}"} for part, port in ports.items()}
    (folder / "house").mkdir()
    (folder / "house/house.yaml").write_text(json.dumps({"hosts": {"house": host}, **sections}))
    sandbox = folder / "sandbox"
    house = Server("house", ["env", f"KV_SANDBOX={sandbox}", KV, "up", str(folder / "house")], folder, ports["web"])
    stack.callback(lambda: asyncio.run(house.stop()))
    asyncio.run(house.start())
    address = f"unix:{sandbox}/kvnode/house.sock"
    asyncio.run(fill(address))
    return {"KV_NODE": address, "XDG_CONFIG_HOME": str(sandbox)}


def start_etcd(folder: Path, stack: ExitStack) -> dict[str, Variables]:
    """Start etcd with the same values, and return the variables of etcdctl for each setting. Raises Missing."""
    key = str(folder / "etcd.key")
    certificate = str(folder / "etcd.pem")
    request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=etcd"
    names = ("-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", certificate)
    subprocess.run([program("openssl", "openssl"), *request.split(), *names], check=True, capture_output=True)
    port = free_port()
    url = f"http://127.0.0.1:{port}"
    tls_url = f"https://127.0.0.1:{free_port()}"
    peer_url = f"http://127.0.0.1:{free_port()}"
    command = [program("etcd", "etcd-server"), "--data-dir", str(folder / "etcd")]
    command += ["--listen-client-urls", f"{url},{tls_url}", "--advertise-client-urls", url]
    command += ["--listen-peer-urls", peer_url, "--initial-advertise-peer-urls", peer_url]
    command += ["--initial-cluster", f"default={peer_url}", "--client-cert-auth"]
    command += ["--cert-file", certificate, "--key-file", key, "--trusted-ca-file", certificate]
    server = Server("etcd", command, folder, port)
    stack.callback(server.kill)
    asyncio.run(server.start())
    plain = {"ETCDCTL_ENDPOINTS": url}
    for path, value in VALUES.items():
        cost_of((program(ETCDCTL, "etcd-client"), "put", path, str(value)), plain)
    files = {"ETCDCTL_CACERT": certificate, "ETCDCTL_CERT": certificate, "ETCDCTL_KEY": key}
    return {IN_HOUSE: plain, WITH_KEY: {"ETCDCTL_ENDPOINTS": tls_url, **files}}


def script_token(owner: Variables, *patterns: str) -> str:
    """Add the user ``scripts``, who may read and write these patterns, and return a token."""

    def output_of(*words: str) -> str:
        return subprocess.check_output([KV, *words], env=environment(owner), text=True).strip()

    output_of("user", "add", "scripts")
    output_of("grant", "scripts", "read", *patterns)
    output_of("grant", "scripts", "write", *patterns)
    return output_of("user", "token", "scripts", "bench")


def house_tools(folder: Path, ports: Mapping[str, int], owner: Variables) -> dict[str, Call]:
    """Return curl and mosquitto_pub with a user's token. Raises Missing."""
    curl = (program("curl", "curl"), "-fsS", "--noproxy", "*", "-K", str(folder / "curl"))
    publish = (program("mosquitto_pub", "mosquitto-clients"), "-h", "127.0.0.1", "-V", "5", "-q", "1", "-r")
    token = script_token(owner, "home.#")
    (folder / "curl").write_text(f"user = scripts:{token}\n")
    (folder / "mosquitto_pub").write_text(f"-u scripts\n-P {token}\n")
    url = f"http://127.0.0.1:{ports['web']}/api/v1/entries/{NOTE}"
    commands = {
        "curl, a write": (*curl, "-X", "PUT", "--json", "1", url),
        "curl, a read": (*curl, url),
        "mosquitto_pub": (*publish, "-p", str(ports["broker"]), "-t", "kv/home/hall/note", "-m", "2"),
    }
    return {name: Call(command, {"XDG_CONFIG_HOME": str(folder)}) for name, command in commands.items()}


def measure(calls: Mapping[str, Call], rounds: int, helper: int, first_folder: Path) -> dict[str, Cost]:
    """Return each call's median wall time and mean CPU time. A round before the first warms the caches."""
    costs: dict[str, list[Cost]] = {name: [] for name in calls}
    helper_before_ms = 0.0
    for number in range(rounds + 1):
        if number == 1:
            helper_before_ms = used_ms(helper)
        for name, call in calls.items():
            if call.before:
                cost_of(call.before, {**call.variables, "KV_HELPER": "0"})
            costs[name].append(cost_of(call.command, call.variables))
        shutil.rmtree(first_folder, ignore_errors=True)
    helper_ms = (used_ms(helper) - helper_before_ms) / rounds
    results = {}
    for name, (_, *measured) in costs.items():
        cpu_ms = fmean(cost.cpu_ms for cost in measured) + (helper_ms if name == REPEATED else 0)
        results[name] = Cost(median(cost.wall_ms for cost in measured), cpu_ms)
    return results


def calls_of(row: str, kinds_of_kv: Mapping[str, Variables], etcd: Variables | None) -> Iterator[tuple[str, Call]]:
    """Yield the cells of a row."""
    ours, theirs = COMMANDS[row]
    our_write, their_write = COMMANDS["set"]
    if etcd is not None:
        client = program(ETCDCTL, "etcd-client")
        before = (client, *their_write.split()) if row == "delete" else ()
        yield ETCDCTL, Call((client, *theirs.split()), etcd, before)
    for name, variables in kinds_of_kv.items():
        before = (KV, *our_write.split()) if row == "delete" else ()
        yield name, Call((KV, *ours.split()), {**variables, **(TAB if row == "Tab" else {})}, before)


def cell(costs: Mapping[str, Cost], name: str) -> str:
    """Describe a call's cost, with its CPU time as a multiple of etcdctl's."""
    cost = costs[name]
    text = f"{cost.cpu_ms:.1f} ({cost.wall_ms:.0f})"
    if name == ETCDCTL or ETCDCTL not in costs:
        return text
    return f"{text}, ratio {cost.cpu_ms / costs[ETCDCTL].cpu_ms:.2f}"


def compare(checkout: Path | None, rounds: int, folder: Path, stack: ExitStack) -> None:
    """Print the tables."""
    ports = {part: free_port() for part in ("node", "broker", "web")}
    owner = start_house(folder, ports, stack)
    users = {IN_HOUSE: owner, WITH_KEY: start_node(folder, stack)}
    etcd: dict[str, Variables] = {}
    tools = {"python -c pass": Call((sys.executable, "-c", "pass"), {})}
    try:
        etcd = start_etcd(folder, stack)
        tools |= house_tools(folder, ports, owner)
    except Missing as missing:
        print(missing)
    kinds_of_kv = {}
    for name, runtime in ((REPEATED, folder / "repeated"), (FIRST, folder / "first")):
        runtime.mkdir()
        kinds_of_kv[name] = {"KV_HELPER": "1", "XDG_RUNTIME_DIR": str(runtime)}
    if checkout is not None:
        kinds_of_kv[str(checkout)] = {"KV_HELPER": "0", "PYTHONPATH": str(checkout.resolve())}
    helper = stack.enter_context(warm_helper(environment(kinds_of_kv[REPEATED]), folder / "repeated"))
    first_folder = folder / f"first/kvnode-helper-{os.geteuid()}"

    rows = {}
    for setting, user in users.items():
        kinds = {name: {**user, **variables} for name, variables in kinds_of_kv.items()}
        for row in COMMANDS:
            calls = dict(calls_of(row, kinds, etcd.get(setting)))
            rows[f"{row}, {setting}"] = measure(calls, rounds, helper, first_folder)
    if listening(folder / "repeated") != [helper]:
        raise RuntimeError("the helper has been replaced, so some of its time is missing; run this again")
    others = measure(tools, rounds, helper, first_folder)

    names = list(next(iter(rows.values())))
    print(f"load {load_average()}; {rounds} rounds, in ms of mean CPU time (of median wall time)\n")
    print(table(("command", *names), ((row, *(cell(costs, name) for name in names)) for row, costs in rows.items())))
    print()
    print(table(("command", "call"), ((name, cell(others, name)) for name in others)))


def main() -> None:
    """Run the benchmark."""
    parser = argparse.ArgumentParser(prog="python -m bench.commands", description=__doc__)
    parser.add_argument("checkout", nargs="?", type=Path, help="the source of another release, to compare with")
    parser.add_argument("--rounds", type=int, default=40, help="the helper's time comes in ticks, so use many")
    given = parser.parse_args()
    compile_kvnode()
    if given.checkout is not None:
        compileall.compile_dir(given.checkout / "kvnode", quiet=1)  # see bench.bytecode
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="kvnode-bench-")))
        compare(given.checkout, given.rounds, folder, stack)


if __name__ == "__main__":
    main()
