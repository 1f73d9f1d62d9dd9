"""A serial cable made of two pseudo-terminals, with the speed and the faults of a real one."""

from __future__ import annotations

import os
import random
import select
import termios
import threading
import time
import tty
from contextlib import suppress
from pathlib import Path
from typing import Final, Self

TICK_S: Final = 0.002
BUFFER_BYTES: Final = 4096


class Noise:
    """Flips bits and drops bytes at the given rates. `faults` counts both."""

    def __init__(self, bit_errors: float = 0.0, drops: float = 0.0, seed: int = 0) -> None:
        self.faults = 0
        self._random: Final = random.Random(seed)
        self._drops: Final = drops
        self._rate: Final = 8 * bit_errors + drops

    def apply(self, data: bytes) -> bytes:
        """Return `data` as it arrives."""
        if not self._rate:
            return data
        damaged, at = bytearray(data), 0.0
        while (at := at + self._random.expovariate(self._rate)) < len(damaged):
            self.faults += 1
            if self._random.random() * self._rate < self._drops:
                del damaged[int(at)]
            else:
                damaged[int(at)] ^= 1 << self._random.randrange(8)
        return bytes(damaged)


class Cable:
    """Two ports in `folder`, joined by a thread that carries `baud` (0: no limit). A context manager.

    Ports that are set to different speeds receive garbage. With `two_wire`, each end also hears itself, and bytes
    sent at the same time destroy each other. While `cut` is set, nothing arrives.
    """

    def __init__(self, folder: Path, baud: int = 0, noise: Noise | None = None, *, two_wire: bool = False) -> None:
        self.ports: Final = (folder / "ttyA", folder / "ttyB")
        self.noise = noise or Noise()
        self.cut = False
        self.sent: Final = (bytearray(), bytearray())
        """Everything that each end has sent."""
        self._byte_s: Final = 10 / baud if baud else 1e-12
        self._two_wire: Final = two_wire
        self._garbage: Final = random.Random(0)
        self._ptys: list[tuple[int, int]] = []
        self._thread: threading.Thread | None = None

    def __enter__(self) -> Self:
        self.plug()
        return self

    def __exit__(self, *exception: object) -> None:
        self.unplug()

    def plug(self) -> None:
        """Make the ports appear."""
        self._ptys = [os.openpty(), os.openpty()]
        for port, (master, slave) in zip(self.ports, self._ptys, strict=True):
            tty.setraw(slave)
            os.set_blocking(master, False)
            port.symlink_to(os.ttyname(slave))
        self._thread = threading.Thread(target=self._carry, name="cable", daemon=True)
        self._thread.start()

    def unplug(self) -> None:
        """Make the ports disappear, like a USB adapter that is pulled out."""
        thread, self._thread = self._thread, None
        if thread is not None:
            thread.join()
            for port, (master, slave) in zip(self.ports, self._ptys, strict=True):
                port.unlink()
                os.close(master)
                os.close(slave)

    def inject(self, end: int, data: bytes) -> None:
        """Make bytes arrive at port 0 or 1. As with a UART, they are lost if its buffer is full."""
        with suppress(BlockingIOError):
            os.write(self._ptys[end][0], data)

    def _carry(self) -> None:
        masters = [master for master, _ in self._ptys]
        backlogs, clocks = [bytearray(), bytearray()], [0.0, 0.0]
        while self._thread is not None:
            hungry = [master for end, master in enumerate(masters) if len(backlogs[end]) < BUFFER_BYTES]
            ready = select.select(hungry, [], [], TICK_S if any(backlogs) else 0.05)[0]
            now = time.monotonic()
            for end, backlog in enumerate(backlogs):
                if not backlog:
                    clocks[end] = now
                if masters[end] in ready:
                    backlog += os.read(masters[end], BUFFER_BYTES)
                if count := min(int((time.monotonic() - clocks[end]) / self._byte_s), len(backlog)):
                    clocks[end] += count * self._byte_s
                    self._deliver(end, bytes(backlog[:count]), collides=self._two_wire and all(backlogs))
                    del backlog[:count]

    def _deliver(self, source: int, data: bytes, *, collides: bool) -> None:
        self.sent[source].extend(data)
        if collides or len({termios.tcgetattr(slave)[tty.OSPEED] for _, slave in self._ptys}) > 1:
            data = self._garbage.randbytes(len(data))
        if self._two_wire:
            self.inject(source, data)
        if not self.cut:
            self.inject(1 - source, self.noise.apply(data))
