"""The entry point of the containers in ``compose/host``: runs the program that is installed in a folder.

The folder is the argument, or else the working directory. When the program is installed again or uninstalled, this
process ends as it does on ``docker stop``, and Docker starts it anew.

Compose files on users' disks name this module, so it must keep its name.
"""

from __future__ import annotations

import os
import signal
import sys
import threading
import time
from pathlib import Path
from typing import Final

from kvnode.cli.errors import complain
from kvnode.cli.main import main
from kvnode.service import compose

LOOK_S: Final = 2.0


def run_installed(folder: Path) -> int:
    """Wait until a program is installed in the folder, run it, and return its exit code."""
    file = folder / compose.COMMAND_FILE
    while True:
        written_ns = _written_ns(file)
        if arguments := compose.read_command(folder):
            break
        step = compose.FIRST_STEP if folder.parent.name == "kvnode" else compose.install_command(folder.name)
        complain(f"nothing is installed in {folder}; install it with {step}")
        _wait_for_change(file, written_ns)

    def end_on_change() -> None:
        _wait_for_change(file, written_ns)
        os.kill(os.getpid(), signal.SIGTERM)

    threading.Thread(target=end_on_change, name="installation", daemon=True).start()
    os.environ[compose.PROGRAM_VARIABLE] = folder.name
    return main([*arguments, "--data", str(folder)])


def _written_ns(file: Path) -> int | None:
    try:
        return file.stat().st_mtime_ns
    except OSError:
        return None


def _wait_for_change(file: Path, written_ns: int | None) -> None:
    while _written_ns(file) == written_ns:
        time.sleep(LOOK_S)


if __name__ == "__main__":
    sys.exit(run_installed(Path(*sys.argv[1:2]).absolute()))
