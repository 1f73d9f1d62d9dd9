"""An agent for a box that answers "get 3" with a number, and takes "set 3 40"."""

# /// script
# dependencies = []  # libraries from PyPI, such as ["pyserial>=3.5"]
# ///

import anyio
from anyio.streams.buffered import BufferedByteReceiveStream

from kvagents.framework import PolledDriver, PolledPoint


class Valves(PolledDriver):
    kind = "valves"
    summary = "valves on a control box"
    attributes = {
        "host": {"type": "string", "x-expected": "the name of the box"},
        "port": {
            "type": "integer",
            "default": 7000,
            "x-expected": "a TCP port",
        },
        "channel": {
            "type": "integer",
            "minimum": 1,
            "maximum": 8,
            "x-expected": "a channel, from 1 to 8",
        },
    }

    async def read(self, point: PolledPoint) -> float:
        return float(await ask(point, f"get {point['channel']}"))

    async def write(self, point: PolledPoint, value: float) -> None:
        await ask(point, f"set {point['channel']} {float(value)}")


async def ask(point: PolledPoint, request: str) -> bytes:
    async with await anyio.connect_tcp(point["host"], point["port"]) as stream:
        await stream.send(f"{request}\n".encode())
        return await BufferedByteReceiveStream(stream).receive_until(b"\n", 100)
