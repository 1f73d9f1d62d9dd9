"""Starts the firmware, and runs its loop."""

import gc
import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

    from .boot import Boot


def run(boot: "Boot") -> str:
    """Run until a restart is due, and return the reason."""
    if hasattr(gc, "mem_free") and gc.mem_free() < 80000:
        gc.threshold(1024)  # type: ignore[attr-defined]  # frequent collections keep a small heap from fragmenting
    from .startup import start

    identity, channels = start(boot)
    port = channels.port
    try:
        del start
        _unload("startup")
        _unload("recovery")
        from .server import Server  # only now, so that the outputs are set first

        line: Any = port
        if identity.get("agents"):
            from kvsat.ports.tcp import Dialer

            line = Dialer(port, identity, boot)
        server = Server(boot, channels, identity, line.baud, line.window)
        link = server.link
        while True:
            data = line.receive(min(link.wait_ms(port.now()), 5))
            now = port.now()
            if data is None:
                link.close(now)
            link.feed(data or b"", now)
            if server.step(now):
                line.send(link.close(now))
                return server.restarting
            while frame := link.output(now):
                line.send(frame)
            boot.feed(now)
    finally:
        channels.close()


def _unload(name: str) -> None:
    """Forget a module of this package, so that its code is collected. MicroPython keeps all code on the heap."""
    del sys.modules["kvsat.board." + name]
    delattr(sys.modules["kvsat.board"], name)
