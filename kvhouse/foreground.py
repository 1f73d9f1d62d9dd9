"""Runs a host's programs in the foreground.

The supervisor lives as long as the house, and every program is forked from it, so it holds only what they share. A
short-lived child reads, checks and applies the files, and sends back the command lines.
"""

from __future__ import annotations

import os
import socket
import sys
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from importlib import import_module
from pathlib import Path as FilePath
from typing import Final

import msgspec

from kvhouse.supervisor import Program, Supervisor, kv
from kvnode.cli.address import is_served
from kvnode.cli.errors import Exit, complain, explain, unwrap

NODE_STAGE, SERVER_STAGE, AGENT_STAGE = range(3)
COMPACT_KINDS: Final = frozenset(
    {"akumuli", "battery", "cal", "ems", "hass", "heat", "http", "inv", "mqtt", "notify", "pid", "rules"}
    | {"schedule", "series"}
)
"""The agents that neither drive a bus nor run programs. With ``--compact``, only the others get a process each."""
_SHARED: Final = (
    "anyio._backends._asyncio",
    "cryptography.hazmat.backends.openssl.backend",
    "cryptography.hazmat.primitives.asymmetric.ec",
    "kvagents.framework.cli.agent_commands",
    "kvagents.framework.driving.drive",
    "kvagents.framework.running.server",
    "kvnode.client.trust",
    "sqlite3",
    "uvloop",
)
"""Most programs need these modules. Importing them before the fork saves memory and time."""


@dataclass(frozen=True)
class Request:
    """The arguments of ``kv up``."""

    folder: FilePath
    host: str | None = None
    invitation: FilePath | None = None
    free_ports: bool = False
    compact: bool = False


class Startup(msgspec.Struct, frozen=True):
    """What the supervisor knows of a host. Programs are given by name, with their arguments to ``kv``."""

    node: list[str]
    socket: str
    servers: dict[str, list[str]]
    agents: dict[str, list[str]]
    """Their names are ``KIND/NAME``."""
    points: dict[str, dict[str, str]]
    """For each agent that has points, their paths and those of the entries that define them."""
    listeners: dict[str, tuple[str, int]]
    """Where each server can be reached from this machine."""
    hint: str
    up_line: str
    link_file: str


def reporting(work: Callable[[], object]) -> int:
    """Run a step in a child process, which reports errors as ``kv`` does."""
    try:
        work()
    except Exception as error:
        code, text = explain(unwrap(error))
        complain(text)
        return code
    return Exit.OK


def listens(address: tuple[str, int]) -> bool:
    """Return True if a program accepts connections at this address."""
    with suppress(OSError), socket.create_connection(address, 1):
        return True
    return False


def announce(startup: Startup) -> None:
    """Say that the host is up, and how to log in."""
    link = FilePath(startup.link_file)
    complain(startup.hint)
    if link.exists() and not sys.stdout.isatty():
        complain(f"the login link is in {link}")
    sys.stdout.write(f"{startup.up_line}\n")
    if link.exists() and sys.stdout.isatty():
        sys.stdout.write(f"log in at {link.read_text(encoding='utf-8').strip()}\n")
    sys.stdout.flush()


def drop_service_variables() -> None:
    """Remove the variables that a service manager meant for this process, and not for its children."""
    for name in ("STATE_DIRECTORY", "NOTIFY_SOCKET", "WATCHDOG_USEC", "KVNODE_INSECURE"):
        os.environ.pop(name, None)


def share_modules() -> None:
    """Import what most programs need."""
    for name in _SHARED:
        with suppress(ModuleNotFoundError):  # uvloop is not available everywhere
            import_module(name)


def wait_for_points(startup: Startup, pids: Mapping[str, int | None]) -> None:
    """Wait until the agents have declared their points. `pids` has their processes, as far as they are known."""
    import asyncio

    from kvhouse import readiness

    asyncio.run(readiness.wait_for_points(startup.socket, startup.points, pids))


def _wait_for_agents(supervisor: Supervisor, startup: Startup, programs: Mapping[str, Program]) -> None:
    if startup.points:
        pids = {name: program.pid for name, program in programs.items()}
        supervisor.run_once("waiting", partial(reporting, partial(wait_for_points, startup, pids)))


def start_apart(
    supervisor: Supervisor, startup: Startup, apply: Callable[[], int], agents: Mapping[str, Callable[[], int]]
) -> int:
    """Start the node, `apply` the house, and start each other program as a process. Returns the apply's exit code."""
    node = supervisor.start(Program("node", kv(startup.node), NODE_STAGE))
    supervisor.wait_until(node, partial(is_served, FilePath(startup.socket)))
    if code := apply():
        return code
    servers = [supervisor.start(Program(name, kv(words), SERVER_STAGE)) for name, words in startup.servers.items()]
    started = {name: supervisor.start(Program(name, main, AGENT_STAGE)) for name, main in agents.items()}
    _wait_for_agents(supervisor, startup, started)
    for server in servers:
        supervisor.wait_until(server, partial(listens, startup.listeners[server.name]))
    return Exit.OK


def _start_compact(supervisor: Supervisor, startup: Startup, apply: Callable[[], int]) -> int:
    """Like :func:`start_apart`, with one process for all programs that touch no hardware."""
    together = {name: words for name, words in startup.agents.items() if name.partition("/")[0] in COMPACT_KINDS}
    go, applied = os.pipe()  # never read, so that a restarted process need not wait

    def main() -> None:
        from kvhouse import compact

        compact.main(startup.node, [startup.servers, together], go)

    shared = supervisor.start(Program("house", partial(reporting, main), NODE_STAGE))
    supervisor.wait_until(shared, partial(is_served, FilePath(startup.socket)))
    if code := apply():
        return code
    os.write(applied, b"\n")
    started = {
        name: shared if name in together else supervisor.start(Program(name, kv(words), AGENT_STAGE))
        for name, words in startup.agents.items()
    }
    _wait_for_agents(supervisor, startup, started)
    for name in startup.servers:
        supervisor.wait_until(shared, partial(listens, startup.listeners[name]))
    return Exit.OK


SetUp = Callable[[Request], tuple[Startup, Callable[[], object]]]


def _set_up(prepare: SetUp, request: Request, line: socket.socket) -> None:
    """Prepare the host and send its :class:`Startup`. Apply the house when the supervisor answers."""
    startup, apply = prepare(request)
    line.sendall(msgspec.msgpack.encode(startup))
    line.shutdown(socket.SHUT_WR)
    line.recv(1)
    apply()


def run(request: Request, prepare: SetUp) -> int:
    """Run a host until a signal stops it. Raises CliError.

    `prepare` runs in a child, so its imports cost no lasting memory.
    """
    drop_service_variables()
    if not request.compact:
        share_modules()
    with Supervisor() as supervisor:
        ours, theirs = socket.socketpair()
        with ours:
            with theirs:
                setup = supervisor.start(
                    Program("setup", partial(reporting, partial(_set_up, prepare, request, theirs)), sys.maxsize)
                )
            message = supervisor.receive(ours)
            if not message:
                return supervisor.finish(setup)
            startup = msgspec.msgpack.decode(message, type=Startup)

            def apply() -> int:
                with suppress(BrokenPipeError):  # its exit code says why
                    ours.send(b"\n")
                return supervisor.finish(setup)

            if request.compact:
                code = _start_compact(supervisor, startup, apply)
            else:
                code = start_apart(
                    supervisor, startup, apply, {name: kv(words) for name, words in startup.agents.items()}
                )
        if code:
            return code
        announce(startup)
        supervisor.keep_running()
    return Exit.OK
