"""A simulated board: the real firmware in a process of its own, behind a pseudo-terminal."""

from __future__ import annotations

import os
import select
import subprocess
import sys
import threading
import time
import tty
from contextlib import suppress
from pathlib import Path
from typing import Any, Final, Self

from kvagents.satellite.image import MAIN, installation, module

PINS: Final = 128
THERMOMETER_PIN: Final = 4
OPEN: Final = 0
SLOW: Final = 254
SHORTED: Final = 255
"""Set the pin of a bus to one of these three for a fault."""
ENUMERATION_S: Final = 0.3
"""How long a port on the chip's own USB stays away after a reset."""
_STAND_INS: Final = ("machine", "retained", "repl", "ticks", "stuck_bus", "climate")
BOOT_NOISE: Final = b"\x00\xff\xfc\x8e\r\nrst:0x1 (POWERON_RESET),boot:0x13 (SPI_FAST_FLASH_BOOT)\r\nload:\xf8\x9c"
"""The output of a board's ROM, before the firmware runs. Some of it is garbled, and looks like the start of a frame."""


class SimulatedBoard:
    """A board whose flash is `folder` and whose serial port appears at `port`. A context manager.

    It runs on CPython, or on the `micropython` program with a heap of `heap_kib`. At each start, its outputs
    drop and its line carries noise.
    """

    def __init__(self, folder: Path, port: Path, micropython: str | None = None, heap_kib: int = 64) -> None:
        self.folder: Final = folder
        self.port: Final = port
        self.cut = False
        """While set, the cable carries nothing."""
        self.carried = 0
        """Bytes on the line, in both directions."""
        self.garbles_every = 0
        """If set, one bit is flipped in every such piece of data on the line."""
        self._pieces = 0
        self.watchdog_s = 8.0
        self.native_usb = False
        """If set, the port goes away at each reset, as a Pico's does."""
        self.starts = 0
        self.baud = 0
        """If set, bytes are delayed as on a line of this speed."""
        self._compiled: Final = micropython is not None
        self._command: Final = [micropython, "-X", f"heapsize={heap_kib}K"] if micropython else [sys.executable, "-EuB"]
        self._off: Final = threading.Event()
        here = Path(__file__).parent
        files = dict(module(name, (here / f"{name}.py").read_bytes(), self._compiled) for name in _STAND_INS)
        self._write({**files, "pins": bytes(PINS + 1)})
        self[THERMOMETER_PIN] = 43

    def flash(self, name: str, **identity: Any) -> None:
        """Put the firmware in place without going through the REPL."""
        self._write(installation({"name": name, "port": "unix", **identity}, compiled=self._compiled))

    def __getitem__(self, pin: int) -> int:
        return (self.folder / "pins").read_bytes()[pin]

    def __setitem__(self, pin: int, value: int) -> None:
        with (self.folder / "pins").open("r+b") as file:
            os.pwrite(file.fileno(), bytes([value]), pin)

    def __enter__(self) -> Self:
        self.plug()
        return self

    def __exit__(self, *exception: object) -> None:
        self.unplug()

    def plug(self) -> None:
        """Power the board, and make its port appear."""
        self._write({"retained": bytes(2)})
        self._add_port()
        self._off.clear()
        has_tried = threading.Event()

        def run() -> None:
            try:
                self._run(has_tried)
            finally:
                has_tried.set()

        self._thread = threading.Thread(target=run, daemon=True)
        self._thread.start()
        # While the board's process starts, it shares our open files, and would keep a closed port locked.
        has_tried.wait()

    def unplug(self) -> None:
        """Cut the power, and make the port disappear."""
        if not self._off.is_set():
            self._off.set()
            self._thread.join()
            self._remove_port()

    def _add_port(self) -> None:
        self._master, self._slave = os.openpty()
        tty.setraw(self._slave)
        os.set_blocking(self._master, False)
        self.port.symlink_to(os.ttyname(self._slave))

    def _remove_port(self) -> None:
        self.port.unlink()
        os.close(self._master)
        os.close(self._slave)

    def _write(self, files: dict[str, bytes]) -> None:
        for name, data in files.items():
            (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / name).write_bytes(data)

    def _run(self, has_tried: threading.Event) -> None:
        cause, pipe = "power", subprocess.PIPE
        while not self._off.is_set():
            self.starts += 1
            self._boot()
            installed = (self.folder / "kvboot.py").exists() or (self.folder / "kvboot.mpy").exists()
            program = "" if self._compiled else "import ticks; ticks.install()\n"
            program += MAIN.decode() if installed else "import repl; repl.main()"
            command = [*self._command, "-c", program, cause]
            with subprocess.Popen(command, 0, cwd=self.folder, stdin=pipe, stdout=pipe) as process:
                has_tried.set()
                assert process.stdin
                assert process.stdout
                self._carry(process.stdin.fileno(), process.stdout.fileno(), watchdog=installed)
                process.kill()
            cause = "reset"
            if self.native_usb and not self._off.is_set():
                self._remove_port()
                self._off.wait(ENUMERATION_S)
                self._add_port()

    def _boot(self) -> None:
        """Release the pins that the firmware has driven. It marks them behind the watchdog's byte."""
        marks = (self.folder / "pins").read_bytes()[PINS + 1 :]
        for pin, is_driven in enumerate(marks):
            if is_driven:
                self[PINS + 1 + pin] = 0
                self[pin] = 0
        if not self.cut:
            with suppress(BlockingIOError):
                os.write(self._master, BOOT_NOISE)

    def _garbled(self, data: bytes) -> bytes:
        self._pieces += 1
        if not self.garbles_every or self._pieces % self.garbles_every:
            return data
        damaged = bytearray(data)
        damaged[self._pieces % len(data)] ^= 0x10
        return bytes(damaged)

    def _carry(self, to_board: int, from_board: int, *, watchdog: bool) -> None:
        """Move bytes until the board resets, hangs or loses power."""
        os.set_blocking(to_board, False)
        checked = time.monotonic()
        while not self._off.is_set():
            for source in select.select([self._master, from_board], [], [], 0.05)[0]:
                with suppress(BlockingIOError, BrokenPipeError):
                    if not (data := os.read(source, 4096)):
                        return
                    if self.baud:
                        time.sleep(len(data) * 10 / self.baud)
                    if not self.cut:
                        target = self._master if source == from_board else to_board
                        self.carried += os.write(target, self._garbled(data))
            if watchdog and time.monotonic() > checked + self.watchdog_s:
                if not self[PINS]:
                    return
                self[PINS], checked = 0, time.monotonic()
