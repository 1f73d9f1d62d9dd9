"""The link layer on a real MicroPython with a small heap, compiled as it is for a board."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import anyio
import msgpack
import pytest

import kvsat.wire
from kvnode.transport.address import parse_peer
from kvnode.transport.serial_line import SerialLine
from kvnode.transport.serial_port import read_key
from tests.harness.cable import Cable, Noise
from tests.serial.virtual_line import exchanges

MICROPYTHON = "micropython"
pytestmark = [pytest.mark.integration, pytest.mark.needs(MICROPYTHON)]


@pytest.fixture(scope="module")
def flash(tmp_path_factory: pytest.TempPathFactory) -> Path:
    from mpy_cross import mpy_cross as compiler  # not installed on every platform

    folder = tmp_path_factory.mktemp("flash")
    (folder / "kvsat/wire").mkdir(parents=True)
    places = dict.fromkeys(Path(kvsat.wire.__file__).parent.glob("*.py"), folder / "kvsat/wire")
    places |= {Path(__file__).with_name(name): folder for name in ("virtual_line.py", "echo_board.py")}
    for source, place in places.items():
        subprocess.check_call([compiler, "-s", source.name, "-o", str(place / f"{source.stem}.mpy"), str(source)])
    return folder


def test_both_interpreters_put_the_same_bytes_on_a_noisy_line(flash: Path) -> None:
    program = r"import virtual_line; print('\n'.join(virtual_line.exchanges()))"
    output = subprocess.check_output([MICROPYTHON, "-X", "heapsize=128K", "-c", program], cwd=flash, text=True)
    assert output.splitlines() == exchanges()
    assert all(line.startswith("150 150 ") for line in output.splitlines())


def test_a_host_talks_to_a_board_over_a_sealed_noisy_cable(flash: Path, tmp_path: Path) -> None:
    key = tmp_path / "key"
    key.write_text("5a" * 32)
    value = [None, True, -(2**40), 2**64 - 1, 21.5, 0.1, "°C", {"file": bytes(range(256)) * 2}]

    async def talk(line: SerialLine) -> None:
        assert await line.connect(60) is None
        for number in range(6):
            line.link.send(1, msgpack.packb([number, value]))
            while not line.events:
                line.write_frame()
                await line.sleep()
                line.read()
            assert msgpack.unpackb(line.events.popleft()[1]) == [number, value]

    with Cable(tmp_path, 115200, Noise(1e-4)) as cable:
        uart = SerialLine(parse_peer(f"serial:{cable.ports[1]}")).port  # sets the speed
        line = SerialLine(parse_peer(f"serial:{cable.ports[0]}?key={key}"))
        fd = os.open(cable.ports[1], os.O_RDWR | os.O_NOCTTY)
        command = [MICROPYTHON, "-X", "heapsize=64K", "-c", f"import echo_board; echo_board.main({read_key(str(key))})"]
        with subprocess.Popen(command, cwd=flash, stdin=fd, stdout=fd) as board:
            try:
                anyio.run(talk, line)
            finally:
                board.kill()
                os.close(fd)
                uart.close()
                line.port.close()
        assert cable.noise.faults
