"""A simulated household meter behind a network adapter. Its power swings between import and export."""

from __future__ import annotations

import math
import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from itertools import count
from typing import Final

import anyio
from anyio.abc import SocketAttribute, SocketStream, TaskStatus

from kvagents.framework.cli.simulator import announce, run_simulator, simulator_parser
from kvagents.framework.running.process import until_signal
from kvagents.meter import dsmr, sml
from kvagents.meter.telegram import Obis

PORT: Final = 8088
_WATT, _WATT_HOUR = 27, 30


def dsmr_frame(power: float, energy_kwh: float) -> bytes:
    """A telegram of DSMR 5."""
    lines = [
        "/SIM5 kvnode",
        "",
        "1-3:0.2.8(50)",
        f"1-0:1.8.1({energy_kwh:010.3f}*kWh)",
        f"1-0:1.7.0({max(power, 0) / 1000:06.3f}*kW)",
        f"1-0:2.7.0({max(-power, 0) / 1000:06.3f}*kW)",
        "!",
    ]
    body = "\r\n".join(lines).encode()
    return body + f"{dsmr.checksum(body):04X}\r\n".encode()


def sml_frame(registers: Mapping[Obis, float]) -> bytes:
    """A frame with one list of up to 15 registers, in W and Wh."""
    absent = b"\x01"
    entries = bytes([0x70 | len(registers)])
    for obis, value in registers.items():
        unit = _WATT_HOUR if obis[1] == 8 else _WATT
        entries += bytes([0x77, 0x07, 1, 0, *obis, 255]) + absent * 2 + bytes([0x62, unit, 0x52, 0xFF, 0x59])
        entries += round(value * 10).to_bytes(8, signed=True) + absent
    response = b"\x77" + absent + b"\x04SIM" + absent * 2 + entries + absent * 2
    message = b"\x76\x02\x01\x62\x00\x62\x00\x72\x63" + sml.GET_LIST_RESPONSE.to_bytes(2) + response
    message += b"\x63" + sml.checksum(message) + b"\x00"
    padding = -len(message) % 4
    frame = sml.START + message.replace(sml.ESCAPE, sml.ESCAPE * 2) + bytes(padding) + sml.END + bytes([padding])
    return frame + sml.checksum(frame)


def with_noise(frame: Callable[[], bytes]) -> Callable[[], bytes]:
    """Add a real line's noise: a stray byte before each frame, and a flipped bit in every seventh."""
    numbers = count(1)

    def noisy() -> bytes:
        number = next(numbers)
        data = bytearray(frame())
        if data and number % 7 == 0:
            data[number % len(data)] ^= 1
        return b"\x00" + data if data else b""

    return noisy


async def serve(
    host: str, port: int, frame: Callable[[], bytes], every_s: float, *, task_status: TaskStatus[int]
) -> None:
    """Send a frame to each client at intervals. A meter does not wait for its listener, who begins within a frame."""

    async def send(client: SocketStream) -> None:
        async with client:
            with suppress(anyio.BrokenResourceError):
                missed = frame()
                await client.send(missed[len(missed) // 2 :])
                while True:
                    await client.send(frame())
                    await anyio.sleep(every_s)

    async with await anyio.create_tcp_listener(local_host=host, local_port=port) as listener:
        task_status.started(listener.extra(SocketAttribute.local_port))
        await listener.serve(send)


async def _run(dialect: str, host: str, port: int) -> None:
    start = anyio.current_time()

    def frame() -> bytes:
        elapsed_s = anyio.current_time() - start
        power, energy_kwh = round(400 + 1500 * math.sin(elapsed_s / 30)), 1234 + elapsed_s / 9000
        if dialect == "dsmr":
            return dsmr_frame(power, energy_kwh)
        return sml_frame({(1, 8, 0): energy_kwh * 1000, (16, 7, 0): power})

    async with until_signal() as tasks:
        port = await tasks.start(serve, host, port, with_noise(frame), 1.0)
        announce(f"simulated meter on {host}:{port}")


def main(argv: Sequence[str] | None = None) -> int:
    """Serve until interrupted, and return the exit status."""
    parser = simulator_parser("meter", __doc__, PORT)
    parser.add_argument("--dialect", choices=("dsmr", "sml"), default="dsmr", help="(default: %(default)s)")
    args = parser.parse_args(argv)
    return run_simulator(partial(_run, args.dialect), args)


if __name__ == "__main__":
    sys.exit(main())
