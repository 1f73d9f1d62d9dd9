"""A dimmer box without hardware, for tests and for the simulator."""

from __future__ import annotations

import sys

import anyio
from anyio.abc import Listener, SocketStream
from anyio.streams.buffered import BufferedByteReceiveStream

LOOKS_EVERY_S = 0.02


class SimulatedBox:
    """Eight lamps, initially off. Change `levels` to turn a knob. If `pin` is set, clients must send it first."""

    def __init__(self, pin: str | None = None) -> None:
        self.levels = dict.fromkeys(range(1, 9), 0)
        self.pin = pin

    def answer(self, line: str) -> str:
        """Execute a command and return the reply."""
        match line.split():
            case ["set", lamp, level] if lamp in map(str, self.levels) and level.isdigit() and int(level) <= 100:
                self.levels[int(lamp)] = int(level)
                return f"{lamp} {level}"
            case _:
                return "? what"

    async def serve(self, listener: Listener[SocketStream]) -> None:
        """Serve clients until cancelled."""
        async with listener:
            await listener.serve(self._talk)

    async def _talk(self, stream: SocketStream) -> None:
        lines, answers = BufferedByteReceiveStream(stream), list[str]()
        try:
            async with stream, anyio.create_task_group() as tasks:
                if self.pin is None or await lines.receive_until(b"\n", 80) == f"pin {self.pin}".encode():
                    tasks.start_soon(self._report, stream, answers)
                    while True:
                        answers.append(self.answer((await lines.receive_until(b"\n", 80)).decode("ascii", "replace")))
        except* (anyio.IncompleteRead, anyio.BrokenResourceError, anyio.DelimiterNotFound):
            pass  # the client left

    async def _report(self, stream: SocketStream, answers: list[str]) -> None:
        """Send all levels, then replies and level changes as they occur."""
        sent: dict[int, int] = {}
        while True:
            changed = [f"{lamp} {level}" for lamp, level in self.levels.items() if sent.get(lamp) != level]
            sent = dict(self.levels)
            lines = [*changed, *answers]
            answers.clear()  # before sending, since more may be added meanwhile
            for line in lines:
                await stream.send(f"{line}\n".encode())
            await anyio.sleep(LOOKS_EVERY_S)


async def main(port: int) -> None:
    """Serve on loopback."""
    listener = await anyio.create_tcp_listener(local_host="127.0.0.1", local_port=port)
    sys.stdout.write(f"dimmer box on 127.0.0.1:{port}\n")
    sys.stdout.flush()
    await SimulatedBox().serve(listener)


if __name__ == "__main__":
    anyio.run(main, int(sys.argv[1]) if len(sys.argv) > 1 else 7000)
