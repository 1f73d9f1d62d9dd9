"""The command line of a simulated device, such as ``kv agent simulate gpio``."""

from __future__ import annotations

import sys
from argparse import ArgumentParser, Namespace
from collections.abc import Awaitable, Callable

import anyio

from kvagents.framework.errors import Failed
from kvagents.framework.supervision.supervise import first_error


def simulator_parser(kind: str, description: str | None, port: int, port_help: str = "TCP port") -> ArgumentParser:
    """Return a parser with ``--host`` and ``--port``."""
    parser = ArgumentParser(prog=f"kv agent simulate {kind}", description=description)
    parser.add_argument("--host", default="127.0.0.1", help="address to listen on (default: %(default)s)")
    parser.add_argument("--port", type=int, default=port, help=f"{port_help} (default: %(default)s)")
    return parser


def run_simulator(serve: Callable[[str, int], Awaitable[None]], args: Namespace) -> int:
    """Run `serve` with the parsed host and port, and return the exit status."""
    status = 0
    try:
        anyio.run(serve, args.host, args.port)
    except* (OSError, Failed) as errors:
        status, error = 1, first_error(errors)
        if isinstance(error, OSError):
            sys.stderr.write(f"cannot listen on {args.host}:{args.port}: {error.strerror or error}\n")
        else:
            sys.stderr.write(f"{error}\n")
    return status


def announce(line: str) -> None:
    """Print the line that says the simulator is ready. Demos and tests wait for it."""
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()
