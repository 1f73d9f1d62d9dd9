"""A TCP connection to an agent. It neither blocks nor raises, so rules keep running whatever the network does."""

import errno
import select

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

    from kvsat.board.boot import Boot

    from .hardware import Hardware

DIAL_TIMEOUT_MS = 5000
IDLE_TIMEOUT_MS = 20000
REDIAL_MS = 1000
RADIO_REST_MS = 300000  # how long a board works without Wi-Fi after starting it has caused a reset
RADIO_RESTART_MS = 300000  # a Pico W can claim to be connected long after it has lost its network
IPPROTO_TCP = 6


class Dialer:
    """Tries the agents in turn. A connection starts with the board's name on a line, which selects the key."""

    baud = 0
    window = 2

    def __init__(self, port: "Hardware", identity: "dict[str, Any]", boot: "Boot") -> None:
        self.port = port
        self.identity = identity
        self.socket: Any = None
        self.data = b""  # not sent yet
        self.boot = boot
        self._joined = False  # true once joining has been tried
        self._restart_at = 0  # when to restart the radio, unless an agent is heard
        self._due = RADIO_REST_MS if boot.reason == "wifi" else 0  # when to dial, or to give up on a silent connection

    def receive(self, wait_ms: int) -> bytes | None:
        """Wait for input, and return it. None means that the connection has ended."""
        self.port.receive(0 if self.socket else wait_ms)
        now = self.port.now()
        try:
            if not self.socket:
                if now >= self._due:
                    self.open(now)
                return b""
            self.poll.modify(self.socket, select.POLLIN | (select.POLLOUT if self.data else 0))
            ready = self.poll.poll(wait_ms)
            if ready and ready[0][1] & select.POLLOUT:
                self.data = self.data[self.socket.send(self.data) :]
            if ready and ready[0][1] & ~select.POLLOUT:
                if data := self.socket.recv(256):
                    self._due = now + IDLE_TIMEOUT_MS
                    self._restart_at = now + RADIO_RESTART_MS
                    return bytes(data)
            elif now < self._due:
                return b""
        except OSError as error:
            if error.errno in (errno.EAGAIN, errno.EINPROGRESS) and now < self._due:
                return b""
        except Exception as error:  # an ESP32 raises RuntimeError for Wi-Fi errors that have no name
            self.port.log("network: " + repr(error))
        try:
            if self.socket:
                self.socket.close()
        except OSError:
            pass
        self.socket = None
        self._due = now + REDIAL_MS
        return None

    def open(self, now: int) -> None:
        """Start connecting to the next agent."""
        import socket  # a build without networking has none

        identity = self.identity
        self._due = now + DIAL_TIMEOUT_MS
        if identity.get("wifi") and not self.join(now):
            return
        host, port = identity["agents"].pop(0)
        identity["agents"].append((host, port))
        self.data = identity["name"].encode() + b"\n"
        self.socket = socket.socket()
        self.socket.setblocking(False)
        self.poll: Any = select.poll()
        self.poll.register(self.socket)
        if hasattr(socket, "TCP_NODELAY"):
            self.socket.setsockopt(IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.connect(socket.getaddrinfo(host, port)[0][-1])

    def join(self, now: int) -> bool:
        """Return whether Wi-Fi is up, and start or restart the radio if necessary.

        Starting the radio can hang, or overload a weak power supply. A note for the boot loader keeps that reset from
        counting as a crash, unless a new version is on trial. To spare the flash, other attempts to join have no note.
        """
        boot = self.boot
        is_starting = now >= self._restart_at
        restart = is_starting and self._joined
        if is_starting:
            self._restart_at = now + RADIO_RESTART_MS
        noted = is_starting and boot.state != "trial"
        self._joined = True
        if noted:
            boot.save(exit=("wifi", False))
        try:
            ssid, password = self.identity["wifi"]
            return self.port.join(ssid, password, restart)
        finally:
            if noted:
                del boot.saved["exit"]
                boot.save()

    def send(self, data: bytes) -> None:
        """Queue a frame. If there is no room it is dropped, and the link repeats it."""
        if self.socket and len(self.data) < 512:
            self.data += data
