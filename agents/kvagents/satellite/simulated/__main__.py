"""Run a simulated board with 128 pins and a DS18B20 on pin 4."""

from __future__ import annotations

import argparse
import shutil
import signal
import tempfile
from contextlib import suppress
from pathlib import Path

from kvagents.framework.cli.simulator import announce
from kvagents.satellite.simulated import SimulatedBoard


def main() -> None:
    """Run until interrupted."""
    parser = argparse.ArgumentParser(prog="kv agent simulate satellite", description=__doc__)
    parser.add_argument("port", type=Path, help="where its serial port appears, such as ./ttySIM")
    parser.add_argument("--name", help="start with the firmware installed under this name, such as house.attic")
    parser.add_argument("--micropython", action="store_true", help="run on micropython instead of this Python")
    parser.add_argument("--native-usb", action="store_true", help="let the port go away at each reset, as on a Pico")
    given = parser.parse_args()
    program = shutil.which("micropython") if given.micropython else None
    if given.micropython and program is None:
        parser.error("micropython is not installed")
    if given.port.is_symlink() and not given.port.exists():
        given.port.unlink()
    if given.port.exists() or not given.port.parent.is_dir():
        parser.error(f"{given.port} must be a new name in an existing folder")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with suppress(KeyboardInterrupt), tempfile.TemporaryDirectory() as folder:
        board = SimulatedBoard(Path(folder), given.port, program)
        board.native_usb = given.native_usb
        if given.name:
            board.flash(given.name)
        with board:
            announce(f"simulated board at {given.port}")
            signal.pause()


if __name__ == "__main__":
    main()
