"""The board's side of the satellite protocol; firmware/README.md lists the messages."""

import gc
import os
import sys
from binascii import unhexlify

from kvsat.wire.link import UP, Link
from kvsat.wire.pack import pack, unpack

from . import update
from .channels import RETRY_AFTER_MS
from .protocol import MSG_CONTROL, MSG_HELLO, MSG_LOG, MSG_PING, MSG_REPLY, MSG_SET, MSG_VALUE, MSG_WRITE, PROTOCOL

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

    from .boot import Boot
    from .channels import Channels

MAX_REQUEST_BYTES = 512
MAX_QUEUED_BYTES = 1024
FLUSH_MS = 1000  # how long a restart waits for a silent host to acknowledge


class Server:
    """Reports values and answers requests. The caller moves bytes to and from `link`."""

    def __init__(self, boot: "Boot", channels: "Channels", identity: dict[str, str], baud: int, window: int) -> None:
        key = unhexlify(identity["key"]) if identity.get("key") else None
        self.link = Link(os.urandom(16), baud, 0, key, window, MAX_REQUEST_BYTES, MAX_QUEUED_BYTES)
        self.boot = boot
        self.channels = channels
        self.name = identity["name"]
        self.config = update.digest("config." + boot.version[1])[:12]
        self.heard_at = 0
        self.restarting = ""  # the reason, once a restart has been decided

    def step(self, now: int) -> bool:
        """Do one round of work. Return True when it is time to restart."""
        link, channels, boot = self.link, self.channels, self.boot
        for kind, data in link.events():
            if kind == UP:
                app = update.digest(boot.version[0] + "/manifest")[:12]
                hello = [MSG_HELLO, PROTOCOL, self.name, sys.platform, app, self.config, boot.state, boot.reason]
                link.send(0, pack(hello + [now // 1000, boot.saved.get("rejected"), bool(self.restarting)]))
                channels.changed = bytearray(b"\x01" * len(channels.pins))
            elif kind >= 0:
                self.receive(data, now)
        silence = now - self.heard_at
        if 0 < channels.host_required <= silence:
            self.restarting = "no host"
        if now >= RETRY_AFTER_MS:
            self.retry()
        settled = channels.step(now, silence, bool(self.restarting))
        # Values wait in their channels rather than in the link's queue, so a slow line costs no memory.
        while (
            link.session and link.session.sender.queued < 12 and (index := bytes(channels.changed).find(b"\x01")) >= 0
        ):
            channels.changed[index] = 0
            if channels.values[index] is not None:
                link.send(0, pack([MSG_VALUE, index, channels.values[index]]))
        if link.session and channels.port.lines and not link.session.sender.queued:
            link.send(1, pack([MSG_LOG, "info", channels.port.lines.pop(0)]))
        if not (self.restarting and settled):
            return False
        return not link.session or link.session.sender.flushed() or silence > FLUSH_MS

    def retry(self) -> None:
        """Leave safe mode. Forget the suspended pins too, which `Channels` is about to open."""
        if self.boot.saved.get("suspended"):
            self.boot.save(suspended=[])
        if self.boot.state in ("safe", "bare") and not self.restarting:
            self.restarting = "retry"

    def receive(self, data: bytes, now: int) -> None:
        """Answer one request. A bad request gets an error and never stops the board."""
        number = 0
        try:
            message: Any = unpack(data)
            number = message[1] & 0xFFFF
            answer = [MSG_REPLY, number, None, self.call(message[0], message[2:])]
            self.heard_at = now
        except Exception as error:
            text = str(error) if isinstance(error, OSError) else repr(error)
            answer = [MSG_REPLY, number, text[:100], None]
        self.link.send(0, pack(answer))

    def call(self, kind: int, args: "list[Any]") -> object:
        """Carry out a request, and return its result."""
        boot = self.boot
        if kind == MSG_SET:
            self.channels.set(*args)
        elif kind == MSG_PING:
            gc.collect()
            return gc.mem_free() if hasattr(gc, "mem_free") else None
        elif kind == MSG_WRITE:
            update.write(boot, *args)
        elif kind != MSG_CONTROL:
            raise ValueError(kind)
        elif args[0] == "commit":
            boot.commit()
            self.channels.on_trial = False
        elif args[0] == "restart":
            boot.save(crashes=0, rejected=None)
            self.restarting = "restart"
        elif args[0] == "try":
            update.activate(boot, *args[1:])
            self.restarting = "update"
        elif args[0] == "scan":
            return self.channels.port.scan(*args[1:])[:32]
        elif args[0] in ("clear", "keep", "read"):
            return getattr(update, args[0])(boot, *args[1:])
        else:
            raise ValueError(args[0])
        return None
