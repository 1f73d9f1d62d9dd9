"""The entry point of ``kv`` and ``python -m kvnode``: early setup, before the slow imports."""

from __future__ import annotations

import gc
import os
import signal
import sys
from typing import Final

_FILES: Final = ("stdin", "stdout", "stderr")
_ATOMIC_BYTES: Final = 4096
"""A pipe takes this much whole or not at all."""


def run() -> None:
    """The console script."""
    _open_standard_files()
    if os.environ.get("HOME") == "":  # Python would take it for the root folder
        del os.environ["HOME"]
    # Ctrl-C while modules are loaded, or while Python ends, would print a traceback. (A shell may have it ignored.)
    heeded = signal.getsignal(signal.SIGINT) is signal.default_int_handler
    if heeded:
        signal.signal(signal.SIGINT, signal.SIG_DFL)
    gc.disable()  # imports make hardly any garbage
    _find_containers(sys.argv[1:])
    if sys.argv[1:2] == ["get"] and _got_quickly():
        os._exit(0)
    from kvnode.cli.main import main

    gc.freeze()
    gc.enable()
    if heeded:
        signal.signal(signal.SIGINT, signal.default_int_handler)
    code = main()
    if heeded:
        signal.signal(signal.SIGINT, signal.SIG_DFL)
    gc.freeze()  # or Python would search all modules for garbage before it ends
    sys.exit(code)


def _find_containers(words: list[str]) -> None:
    """Lead this process to the machine's containers, unless its command runs a node of its own."""
    from kvnode.data.system.user_folders import COMPOSE_DIR, NODE_VARIABLE, containers_link

    while words and words[0].startswith("-"):  # the global options have values
        words = words[1:] if "=" in words[0] else words[2:]
    match words:
        case ["demo" | "up" | "help" | "version", *_] | ["node", "run", *_]:
            if os.environ.get(COMPOSE_DIR):  # inherited from another kv
                os.environ.pop(NODE_VARIABLE, None)
            os.environ[COMPOSE_DIR] = ""
            return
    if containers_link(os.environ) is None:
        return
    from kvnode.service.containers import linked_variables
    from kvnode.service.errors import ServiceError

    try:
        os.environ.update(linked_variables(os.environ))
    except ServiceError as error:
        from kvnode.cli.errors import Exit, complain

        complain(str(error))
        sys.exit(Exit.USAGE)


def _got_quickly() -> bool:
    """Answer the plainest form of ``kv get``. If the output fails, the full command reports that."""
    from kvnode.cli.quick_get import quick_get

    if sys.stdout is None or (text := quick_get(sys.argv[2:])) is None:
        return False
    data = f"{text}\n".encode(sys.stdout.encoding, sys.stdout.errors or "strict")
    try:
        return len(data) <= _ATOMIC_BYTES and os.write(1, data) == len(data)
    except OSError:
        return False


def _open_standard_files() -> None:
    """Open what an init script or cron has left closed: else the next file that is opened, a store or a connection,
    would get the descriptor, and what is meant for people would go there.
    """
    for fd, name in enumerate(_FILES):
        try:
            os.fstat(fd)
        except OSError:
            os.open(os.devnull, os.O_RDWR)  # gets the lowest free number, which is this one
            if name == "stderr":
                sys.stderr = open(fd, "w", encoding="utf-8", closefd=False)  # noqa: SIM115  # as long as the program


if __name__ == "__main__":
    run()
