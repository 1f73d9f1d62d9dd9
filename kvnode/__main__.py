"""The entry point of ``kv`` and ``python -m kvnode``: early setup, before the slow imports."""

from __future__ import annotations

import os
import signal
import sys
from typing import Final

_FILES: Final = ("stdin", "stdout", "stderr")


def run() -> None:
    """The console script."""
    _open_standard_files()
    if os.environ.get("HOME") == "":  # Python would take it for the root folder
        del os.environ["HOME"]
    # Ctrl-C while modules are loaded, or while Python ends, would print a traceback. (A shell may have it ignored.)
    heeded = signal.getsignal(signal.SIGINT) is signal.default_int_handler
    if heeded:
        signal.signal(signal.SIGINT, signal.SIG_DFL)
    from kvnode.cli.main import main

    if heeded:
        signal.signal(signal.SIGINT, signal.default_int_handler)
    code = main()
    if heeded:
        signal.signal(signal.SIGINT, signal.SIG_DFL)
    sys.exit(code)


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
