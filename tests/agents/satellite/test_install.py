"""``kv satellite install`` on a board with a radio, and beside a running watchdog."""

from __future__ import annotations

import pytest

from kvagents.satellite import image, install, wifi_check
from kvagents.satellite.simulated import SimulatedBoard
from kvnode.testing.processes import free_port

pytestmark = pytest.mark.integration

# The statuses of a Pico W. The module also replaces `socket`, so nothing is dialled.
NETWORK = """
import sys
sys.modules["socket"] = sys.modules[__name__]
STA_IF = STAT_IDLE = 0
STAT_CONNECTING, STAT_GOT_IP, STAT_CONNECT_FAIL, STAT_NO_AP_FOUND, STAT_WRONG_PASSWORD = 1, 3, -1, -2, -3
class WLAN:
    def __init__(self, interface): self.state = 0
    def active(self, is_on): pass
    def connect(self, ssid, password): self.state = ATTEMPTS.pop(0) if ATTEMPTS else sys.exit()
    def disconnect(self): self.state = 0
    def status(self): return self.state
    def isconnected(self): return self.state == 3
    def scan(self): return [(b"HomeNet",)]
def getaddrinfo(*address): return [[address]]
class socket:
    def settimeout(self, seconds): pass
    def close(self): pass
    def connect(self, address):
        if ERRNO: raise OSError(ERRNO)
"""


def proof(*values):
    return pytest.param(*values, marks=pytest.mark.proof)


@pytest.mark.parametrize(
    ("ssid", "attempts", "errno", "code", "text"),
    [
        ("HomeNet", [-1, 3], 0, 0, "reached the agent"),
        ("HomeNet", [-3] * 3, 0, 3, "refused the password"),
        ("Fast", [-2] * 3, 0, 3, "2.4 GHz"),
        ("HomeNet", [3], 110, 3, "the host's firewall"),
        proof("HomeNet", [3], 104, 0, "start the agent"),
        proof("HomeNet", [1], 0, 3, "check the password"),
        proof("Fast", [1], 0, 3, "2.4 GHz"),
        proof("HomeNet", [2], 0, 3, "DHCP"),
        proof("HomeNet", [], 0, 3, "power supply"),
    ],
)
def test_install_names_the_wifi_step_that_fails(tmp_path, kv_here, monkeypatch, ssid, attempts, errno, code, text):
    monkeypatch.setenv("KV_WIFI_PASSWORD", "sesame-sesame")
    monkeypatch.setattr(wifi_check, "POLL_S", 0)
    if len(attempts) == 1:
        monkeypatch.setattr(wifi_check, "JOIN_S", 0)
    secrets = tmp_path / "secrets.yaml"
    board = SimulatedBoard(tmp_path / "flash", tmp_path / "tty")
    board.native_usb = True
    (board.folder / "network.py").write_text(f"ATTEMPTS = {attempts}\nERRNO = {errno}{NETWORK}")
    with board:
        options = (f"--wifi={ssid}", f"--agent=127.0.0.1:{free_port()}", f"--secrets={secrets}")
        done = kv_here("satellite", "install", str(board.port), "house.shed", *options)
    assert done.code == code, done
    assert text in (done.err if code else done.out)
    assert "sesame" not in done.out + done.err
    assert "house.shed" in secrets.read_text(), "the board is paired anyway, for a network that is elsewhere"


@pytest.mark.needs("micropython")
def test_nothing_is_compiled_once_the_board_has_been_interrupted(tmp_path, monkeypatch):
    transport = install.SerialTransport

    def open_without_compiler(*arguments, **options):
        monkeypatch.delattr(image, "subprocess")
        return transport(*arguments, **options)

    with SimulatedBoard(tmp_path / "flash", tmp_path / "tty", "micropython") as board:
        image.module.cache_clear()
        monkeypatch.setattr(install, "SerialTransport", open_without_compiler)
        install.install(str(board.port), {"name": "house.shed"}, lambda name, percent: None)
    assert (board.folder / "kvboot.mpy").exists()
