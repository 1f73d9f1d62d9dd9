"""Serial connections on pseudo-terminals: the transport contract, and the messages for the usual mistakes."""

from __future__ import annotations

import errno
import fcntl
import logging
import os
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import anyio
import pytest

from kvnode.node.config.load import ConfigError, load
from kvnode.node.config.model import NodeConfig
from kvnode.node.diagnosis.doctor import examine_stopped
from kvnode.testing.processes import run_kv
from kvnode.transport.address import Address, LineSettings, parse_peer
from kvnode.transport.connection import DialFailed
from kvnode.transport.serial import SerialTransport
from kvnode.transport.serial_line import TEXT_LINES_PER_MINUTE, SerialLine
from kvnode.transport.serial_port import PortError, SerialPort, read_key
from tests.harness import transport_contract as contract
from tests.harness.cable import Cable

pytestmark = pytest.mark.anyio
one_backend = pytest.mark.parametrize("anyio_backend", ["asyncio"])

MEGABYTES = (
    contract.carries_frames_both_ways,
    contract.carries_a_large_frame,
    contract.bounds_its_queue,
    contract.a_waiting_sender_can_be_cancelled,
    contract.finish_delivers_what_is_queued,
)
# The remaining check expects the listener's address in an error, but a line has a different one at each end.
QUICK = [check for check in contract.CONTRACT if check not in (*MEGABYTES, contract.nobody_there)]


@pytest.fixture
def cable(tmp_path: Path) -> Iterator[Cable]:
    with Cable(tmp_path) as cable:
        yield cable


async def run_check(check: contract.Check, cable: Cable) -> None:
    class FromTheOtherEnd(SerialTransport):
        def dial(self, address: Address):
            return super().dial(replace(address, path=str(cable.ports[1])))

    with closing(FromTheOtherEnd(dial_timeout_s=60)) as transport:
        await check(transport, Address("serial", path=str(cable.ports[0]), line=LineSettings(baud=100_000_000)))


@pytest.mark.parametrize("check", QUICK, ids=lambda check: check.__name__)
async def test_contract(check: contract.Check, cable: Cable) -> None:
    await run_check(check, cable)


@one_backend
@pytest.mark.proof
@pytest.mark.timeout(1200)
@pytest.mark.parametrize("check", MEGABYTES, ids=lambda check: check.__name__)
async def test_contract_with_megabytes(check: contract.Check, cable: Cable, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(contract, "TIMEOUT_S", 1000)
    monkeypatch.setattr("kvnode.transport.connection.FLUSH_TIMEOUT_S", 100)
    await run_check(check, cable)


async def fails_with(peer: str, expected: str, before=lambda: None) -> None:
    """Dial until the error has these words: a short attempt may end before the other end was heard."""
    with closing(SerialTransport(dial_timeout_s=0.1)) as transport, anyio.fail_after(60):
        while True:
            before()
            with pytest.raises(DialFailed) as failure:
                async with transport.dial(parse_peer(peer)):
                    pass
            if expected in str(failure.value):
                return
            await anyio.sleep(0.01)


@one_backend
@pytest.mark.parametrize(
    ("options", "expected"),
    [("baud=9600", "the other end is at 115200 baud"), ("half=1", "half=1 on both"), ("key={}", "uses a key")],
)
async def test_mismatched_settings_are_named(cable: Cable, tmp_path: Path, options: str, expected: str) -> None:
    (tmp_path / "key").write_text("5a" * 32)
    other = parse_peer(f"serial:{cable.ports[1]}?{options.format(tmp_path / 'key')}")
    async with contract.served(SerialTransport(), other, contract.echo):
        await fails_with(f"serial:{cable.ports[0]}", expected)


@one_backend
async def test_silence_and_a_login_prompt_are_named(cable: Cable) -> None:
    peer = f"serial:{cable.ports[0]}"
    await fails_with(peer, f"{peer}: nothing arrives")
    await fails_with(peer, "turn off the console", lambda: cable.inject(0, b"attic login:\r\n"))


@one_backend
async def test_text_is_logged_without_escapes_and_cannot_flood(cable: Cable, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO)
    line = SerialLine(parse_peer(f"serial:{cable.ports[0]}"))
    with closing(line.port):
        line.link.feed(b"\x1b[2Jbooting\n" * 1000, 0)
        line.read()
    assert caplog.records[0].text == r"\x1b[2Jbooting"
    assert len(caplog.records) == TEXT_LINES_PER_MINUTE + 1


@one_backend
async def test_the_doctor_names_port_mistakes(cable: Cable, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def deny(path, *args, real=os.open, **more):  # file modes do not stop root
        if path == str(cable.ports[1]):
            raise PermissionError(errno.EACCES, "Permission denied")
        return real(path, *args, **more)

    monkeypatch.setattr(os, "open", deny)
    (tmp_path / "file").touch()
    expected = {
        "ttyA": ("in use", "fuser"),
        "ttyB": ("no permission", "dialout"),
        "absent": ("no such port", "plug"),
        "file": ("not a serial port", "by-id"),
    }
    peers = tuple(f"serial:{tmp_path / name}" for name in expected)
    with closing(SerialPort(str(cable.ports[0]), LineSettings())):
        findings = await examine_stopped(NodeConfig("a", store="memory", listen="127.0.0.1:0", peers=peers))
    for peer, (cause, advice) in zip(peers, expected.values(), strict=True):
        (finding,) = [finding for finding in findings if peer in finding.what]
        assert cause in finding.what
        assert advice in finding.way_out


def test_half_duplex_asks_the_kernel_to_drive_the_direction_pin(cable: Cable, monkeypatch: pytest.MonkeyPatch) -> None:
    from serial import serialposix as kernel

    flags = []

    def ioctl(fd, request, argument):
        if request == kernel.TIOCSRS485:
            flags.append(argument[0])

    monkeypatch.setattr(fcntl, "ioctl", ioctl)
    for half in (False, True):
        SerialPort(str(cable.ports[0]), LineSettings(half_duplex=half)).close()
    assert flags == [kernel.SER_RS485_ENABLED | kernel.SER_RS485_RTS_ON_SEND]


def test_a_key_file_may_be_saved_by_any_editor(tmp_path: Path) -> None:
    file, keys = tmp_path / "key", set()
    for encoding, ending in [("ascii", ""), ("ascii", " \n\n"), ("utf-8-sig", "\r\n"), ("utf-16", "\r\n")]:
        file.write_bytes(("5a" * 32 + ending).encode(encoding))
        keys.add(read_key(str(file)))
    assert len(keys) == 1
    file.write_text("secret\n")
    with pytest.raises(PortError, match="shorter than 32"):
        read_key(str(file))


def peers_of(*peers: str) -> tuple[Address, ...]:
    return load(env={}, flags={"name": "a", "store": "memory", "peers": peers}).config.peer_addresses


def test_addresses() -> None:
    assert peers_of("serial:///dev/x?baud=9600&half=1&key=/K", "serial:/dev/y?flow=rtscts", "serial:27590") == (
        Address("serial", path="/dev/x", line=LineSettings(9600, "/K", half_duplex=True)),
        Address("serial", path="/dev/y", line=LineSettings(rtscts=True)),
        Address("tcp", "serial", 27590),
    )


@pytest.mark.parametrize(
    ("peers", "expected"),
    [
        ("/dev/x", "serial:/dev/PORT"),
        ("serial:/dev/x?baud=fast", "baud must be a number"),
        ("serial:/dev/x?baudrate=9600", "use baud=N"),
        ("serial:/dev/x?key=5a5a", "path of a file"),
        ("serial:/dev/x?half=1&flow=rtscts", "cannot be combined"),
        ("serial:/dev/x serial:/dev/x?baud=9600", "each serial port once"),
    ],
)
def test_wrong_addresses_are_explained(peers: str, expected: str) -> None:
    with pytest.raises(ConfigError, match=expected):
        peers_of(*peers.split())


@pytest.mark.integration
def test_an_installed_node_may_open_serial_ports() -> None:
    options = "--system --dry-run --name shed --peer serial:/dev/ttyUSB0 --view home.shed"
    plan = run_kv("node", "install", *options.split()).stdout
    assert "DeviceAllow=char-ttyUSB rw" in plan
    assert "PrivateDevices" not in plan
    assert 'view: ["home.shed"]' in plan
