"""Lets a board join its Wi-Fi and dial its agents while the cable is in, and says which step fails."""

from __future__ import annotations

import time
from collections.abc import Mapping
from typing import Any, Final, NamedTuple

from mpremote.transport import TransportError, TransportExecError

JOIN_S: Final = 25.0
POLL_S: Final = 0.25
JOIN_TRIES: Final = 3
"""A single attempt can fail on a sound network."""
_AWAITING_DHCP: Final = "2"
"""The status of a Pico W that has joined. It has no name."""
_REFUSED: Final = (104, 111)
"""ECONNRESET and ECONNREFUSED on a board. lwIP reports a closed port as the former."""
_HELPERS: Final = """
import json, network, socket
feed()
wlan = network.WLAN(network.STA_IF)
wlan.active(False)
wlan.active(True)
def join():
    feed()
    with open('identity.json') as file:
        wlan.connect(*json.load(file)['wifi'])
def status():
    feed()
    if wlan.isconnected():
        return 'joined'
    number = wlan.status()
    for name in dir(network):
        if name.startswith('STAT_') and getattr(network, name) == number:
            return name[5:]
    return str(number)
def networks():
    feed()
    wlan.disconnect()
    return [bytes(row[0]) for row in wlan.scan()]
def dial(host, port):
    feed()
    peer = socket.socket()
    try:
        peer.settimeout(5)
        peer.connect(socket.getaddrinfo(host, port)[0][-1])
        return 0
    except OSError as error:
        return error.args[0]
    finally:
        peer.close()
"""


class WifiResult(NamedTuple):
    """The steps that were taken, and the one that has failed, if any."""

    steps: tuple[str, ...] = ()
    failure: str | None = None


def check_wifi(board: Any, identity: Mapping[str, Any]) -> WifiResult:
    """Try the network in `identity`. `board` is in the raw REPL, with its files and a function ``feed``. Blocks."""
    ssid = identity["wifi"][0]
    try:
        board.exec(_HELPERS)
        status = _join(board)
        if status != "joined":
            return WifiResult(failure=_why_not_joined(board, ssid, status))
        return _dial_agents(board, ssid, identity["agents"])
    except TransportExecError as error:
        return WifiResult((f"Wi-Fi is untested: the board reports {error.error_output.strip().splitlines()[-1]}",))
    except (TransportError, OSError):
        return WifiResult(failure="the board stopped answering with its radio on; try a stronger power supply")


def _join(board: Any) -> str:
    """Return ``joined``, or the last status of the radio."""
    deadline = time.monotonic() + JOIN_S
    tries = 1
    board.exec("join()")
    while True:
        time.sleep(POLL_S)
        status: str = board.eval("status()")
        if status == "joined" or time.monotonic() >= deadline:
            return status
        if status in ("IDLE", "CONNECTING", "GOT_IP", _AWAITING_DHCP):
            continue
        if tries == JOIN_TRIES:
            return status
        tries += 1
        board.exec_raw("wlan.disconnect(); join()")  # an ESP32 may refuse, since it is trying again by itself


def _why_not_joined(board: Any, ssid: str, status: str) -> str:
    if status == "WRONG_PASSWORD":
        return f"{ssid} has refused the password; install again with the right one"
    if status == _AWAITING_DHCP:
        return f"the board has joined {ssid}, but got no address; check the router's DHCP server"
    if status.endswith(("SECURITY", "AUTHMODE_THRESHOLD")):
        return f"the board does not support the security of {ssid}; give its password, and allow WPA2"
    if status.startswith("NO_AP_FOUND") or _is_out_of_sight(board, ssid):
        return f"the network {ssid} was not found; check its name and range, and that it offers 2.4 GHz, not only 5 GHz"
    # After a handshake that has timed out, an ESP32 just keeps connecting.
    return f"the board cannot join {ssid}; check the password, and that the router allows WPA2 and new devices"


def _is_out_of_sight(board: Any, ssid: str) -> bool:
    try:
        return ssid.encode() not in board.eval("networks()")
    except TransportExecError:  # a busy radio cannot scan
        return False


def _dial_agents(board: Any, ssid: str, agents: list[tuple[str, int]]) -> WifiResult:
    """Dial each agent. They need not run yet, so a host that refuses the connection counts as reached."""
    steps = [f"joined {ssid}"]
    silent = []
    for host, port in agents:
        error = board.eval(f"dial({host!r}, {port})")
        if error == 0:
            steps.append(f"reached the agent at {host}:{port}")
        elif error in _REFUSED:
            steps.append(f"{host}:{port} refuses connections: start the agent, or if it runs, check the firewall")
        else:
            silent.append(f"{host}:{port}")
    if not silent:
        return WifiResult(tuple(steps))
    advice = f"check the address, the host's firewall, and that {ssid} is not a guest network"
    problem = f"the board gets no answer from {', '.join(silent)}; {advice}"
    if len(silent) < len(agents):  # a standby may be switched off
        return WifiResult((*steps, problem))
    return WifiResult(tuple(steps), problem)
