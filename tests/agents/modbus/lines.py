"""A serial line without hardware: two pseudo terminals, and a thread that passes bytes on between them."""

from __future__ import annotations

import os
import random
import select
import threading
import tty
from typing import Final


class Line:
    """Of `loss` in 1000 bytes one is lost, of `noise` one has a bit flipped. The same `seed` spoils the same ones.

    The adapter at `port` returns each request if it `echoes`, and delivers `turn` each time that the line turns round.
    """

    def __init__(
        self, *, loss: float = 0, noise: float = 0, seed: int = 1, echoes: bool = False, turn: bytes = b""
    ) -> None:
        self._echoes: Final = echoes
        self._turn: Final = turn
        self._loss: Final = loss / 1000
        self._noise: Final = noise / 1000
        self._random: Final = random.Random(seed)
        self.spoilt = 0

    def __enter__(self) -> Line:
        self._files: list[int] = []
        names = []
        for _ in range(2):
            master, slave = os.openpty()
            tty.setraw(slave)
            self._files += [master, slave]  # the slave stays open: otherwise reading fails when nobody has the port
            names.append(os.ttyname(slave))
        self.port, self.device_port = names
        self._wake = os.pipe()
        self._thread = threading.Thread(target=self._pass_on)
        self._thread.start()
        return self

    def _pass_on(self) -> None:
        one, _, other, _ = self._files
        while True:
            ready = select.select([one, other, self._wake[0]], [], [])[0]
            if self._wake[0] in ready:
                return
            for file in ready:
                data = self._spoil(os.read(file, 4096))
                if file == one:
                    os.write(one, (data if self._echoes else b"") + self._turn)
                    os.write(other, data)
                else:
                    os.write(one, data + self._turn)

    def _spoil(self, data: bytes) -> bytes:
        found = bytearray()
        for byte in data:
            if self._random.random() < self._loss:
                self.spoilt += 1
                continue
            if self._random.random() < self._noise:
                self.spoilt += 1
                byte ^= 1 << self._random.randrange(8)
            found.append(byte)
        return bytes(found)

    def __exit__(self, *_: object) -> None:
        os.write(self._wake[1], b"x")
        self._thread.join()
        for file in (*self._files, *self._wake):
            os.close(file)
