"""Installs the firmware through MicroPython's raw REPL, and stores the board's key."""

from __future__ import annotations

import hashlib
import io
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, redirect_stdout, suppress
from pathlib import Path, PurePosixPath
from typing import Any, Final, NamedTuple

from mpremote.transport import TransportError, TransportExecError
from mpremote.transport_serial import SerialTransport

from kvagents.framework import Failed
from kvagents.satellite.image import installation
from kvagents.satellite.wifi_check import WifiResult, check_wifi
from kvnode.data.system.private_files import rewrite
from kvnode.data.system.small_files import read_text
from kvnode.data.text.yaml_text import with_entry
from kvnode.transport.address import LineSettings
from kvnode.transport.serial_port import PortError, SerialPort

PORTS: Final = {"esp32": "esp32", "rp2": "rp2", "linux": "unix", "darwin": "unix"}
MPY_VERSION: Final = 6
REMOVAL_S: Final = 60
"""How long a board may take to delete both copies of earlier firmware."""
_OURS: Final = ("main.py", "a", "b", "kvboot.py", "kvboot.mpy")
# Earlier firmware may have left the watchdog running, and nothing can stop it.
_HELPERS: Final = """
feed = machine.WDT(timeout=8000).feed
def remove(path):
    feed()
    if os.stat(path)[0] & 0x4000:
        for name in os.listdir(path):
            remove(path + '/' + name)
        os.rmdir(path)
    else:
        os.remove(path)
def digest(path):
    feed()
    with open(path, 'rb') as file:
        return hashlib.sha256(file.read()).digest()
"""

Progress = Callable[[str, int], None]


class Installed(NamedTuple):
    """The board's platform, and how it has fared on its network."""

    platform: str
    wifi: WifiResult


def install(port: str, identity: Mapping[str, Any], progress: Progress, *, force: bool = False) -> Installed:
    """Install on the board at `port`, try its Wi-Fi, and restart it. Blocks; `progress` gets a percentage."""
    try:
        SerialPort(port, LineSettings()).close()  # for its explanations of why a port does not open
        # Compile now, into the cache. Once earlier firmware is interrupted, its watchdog leaves only eight seconds.
        installation(identity, compiled=True)
        with redirect_stdout(io.StringIO()), _opened(port) as board:
            try:
                board.enter_raw_repl(timeout_overall=3)
            except TransportError:  # opening the port resets many boards, and they miss the first Ctrl-C
                board.enter_raw_repl()
            board.exec("import hashlib, machine, os, sys")
            platform = _check(board, identity, force)
            compiled = board.eval("getattr(sys.implementation, '_mpy', 0) & 255") == MPY_VERSION
            _copy(board, installation({**identity, "port": platform}, compiled=compiled), progress)
            wifi = WifiResult()
            if identity.get("wifi"):
                progress("trying Wi-Fi", 100)
                wifi = check_wifi(board, identity)
            with suppress(TransportError, OSError):  # then it has reset already, or the watchdog will do so
                board.exec_raw_no_follow("import time; time.sleep_ms(100); machine.reset()")
            return Installed(platform, wifi)
    except PortError as error:
        raise Failed("offline", f"{port}: {error}") from None
    except TransportExecError as error:
        raise Failed("install", f"{port}: the board reports {error.error_output.strip().splitlines()[-1]}") from None
    except TransportError:
        raise Failed("offline", f"{port}: MicroPython does not answer; flash it first, or reset the board") from None
    except OSError as error:
        raise Failed("install", f"{port}: the installation failed ({error}); run it again") from None


@contextmanager
def _opened(port: str) -> Iterator[Any]:
    board = SerialTransport(port, timeout=10)
    try:
        yield board
    finally:
        try:
            board.close()
        except OSError:  # a Pico's port goes away at the reset
            board.serial.close()


def _check(board: Any, identity: Mapping[str, Any], force: bool) -> str:
    platform, present = board.eval("sys.platform"), set(board.eval("os.listdir()"))
    if "identity.json" in present:
        board.exec("machine.WDT(timeout=8000).feed()")
    if platform not in PORTS:
        raise Failed("install", f"{platform} boards are not supported; use an ESP32 or an RP2040")
    if (taken := present & set(_OURS)) and not (force or "identity.json" in present):
        raise Failed("install", f"the board already has {', '.join(sorted(taken))}; add --force to overwrite")
    if identity.get("wifi") and board.exec_raw("from network import WLAN")[1]:
        raise Failed("install", "this board has no Wi-Fi")
    return PORTS[platform]


def _copy(board: Any, files: Mapping[str, bytes], progress: Progress) -> None:
    board.exec(_HELPERS)
    _, error = board.exec_raw(f"for name in {_OURS!r}:\n    if name in os.listdir(): remove(name)", REMOVAL_S)
    if error:
        raise TransportExecError(b"", error.decode())
    for folder in sorted({folder for name in files for folder in PurePosixPath(name).parents[:-1]}):
        board.fs_mkdir(str(folder))
    for done, (name, data) in enumerate(files.items()):
        progress(name, 100 * done // len(files))
        board.fs_writefile(name, data, chunk_size=1024)
        if board.eval(f"digest({name!r})") != hashlib.sha256(data).digest():
            raise Failed("install", f"{name} was damaged on its way to the board; try another cable")


def store_key(file: Path, name: str, key: str | None) -> None:
    """Set or remove a board's key in a secrets file, and keep the file's other entries, comments and owner."""
    text = read_text(file) if file.exists() else ""
    changed = with_entry(text, name, {"key": key} if key else None)
    if changed is not None:
        file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        rewrite(file, changed.encode())
