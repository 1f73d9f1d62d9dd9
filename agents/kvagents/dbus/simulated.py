"""A simulated GX device with a battery, a solar charger and an inverter, on a private dbus-daemon."""

from __future__ import annotations

import argparse
import itertools
import signal
import subprocess
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager
from tempfile import NamedTemporaryFile
from typing import Any, Final

import anyio
from dbus_fast import Message, Variant

from kvagents.dbus.access import VICTRON, Address
from kvagents.dbus.bus import connect
from kvagents.dbus.export import Export
from kvagents.framework.cli.simulator import announce

SETPOINT: Final = "/Hub4/L1/AcPowerSetpoint"
OVERRIDE: Final = "/Overrides/Setpoint"
_RANGES: Final = {"/Mode": range(1, 5), OVERRIDE: range(-32768, 32768), SETPOINT: range(-32768, 32768)}
_DEVICES: Final[Mapping[str, Mapping[str, Any]]] = {
    "settings": {"/Settings/CGwacs/Hub4Mode": 3, "/Settings/Services/AccessPointPassword": "simulated"},
    "battery.can0": {"/DeviceInstance": 512, "/ProductName": "Battery", "/Soc": 62.0, "/TimeToGo": None},
    "solarcharger.ttyS1": {"/DeviceInstance": 288, "/ProductName": "SmartSolar", "/Dc/0/Voltage": 52.4},
    "vebus.ttyS4": {"/DeviceInstance": 276, "/ProductName": "MultiPlus-II", "/Mode": 3, SETPOINT: 0},
}
_CONFIG: Final = """<busconfig>
  <listen>{listen}</listen> <auth>EXTERNAL</auth> <auth>ANONYMOUS</auth> <allow_anonymous/>
  <policy context="default"><allow own="*"/><allow send_destination="*"/><allow receive_sender="*"/></policy>
</busconfig>"""


@contextmanager
def private_daemon(listen: str) -> Iterator[subprocess.Popen[bytes]]:
    """Run a dbus-daemon that cannot start any service. Raises OSError."""
    with NamedTemporaryFile("w", suffix=".conf") as config:
        config.write(_CONFIG.format(listen=listen))
        config.flush()
        command = ["dbus-daemon", "--nofork", "--nosyslog", "--print-address", f"--config-file={config.name}"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as daemon:
            try:
                if not (daemon.stdout and daemon.stdout.readline()):
                    raise OSError(f"dbus-daemon cannot listen on {listen}")
                yield daemon
            finally:
                daemon.kill()


class Driver(Export):
    """A service that also accepts writes and assigns instance numbers."""

    def lose_device(self) -> None:
        """Say that the device is gone, but keep its last values, as many drivers of other makers do."""
        self.update({"/Connected": 0})

    def answer(self, call: Message) -> tuple[str, Any] | None:
        """SetValue insists on the item's type and range. An empty array releases an override."""
        if (call.member, call.path) == ("SetValue", OVERRIDE) and call.body[0] == Variant("ai", []):
            self.update({OVERRIDE: None})
            return "i", 0
        if call.member == "SetValue" and call.path in _RANGES:
            if call.body[0].signature != "i" or call.body[0].value not in _RANGES[call.path]:
                return "i", 2
            self.update({call.path: call.body[0].value})
            return "i", 0
        if (call.member, call.signature) == ("AddSetting", "ssvsvv"):
            path, (device_type, preferred) = f"{call.path}/{call.body[1]}", call.body[2].value.split(":")
            candidates = (f"{device_type}:{n}" for n in itertools.count(int(preferred)))
            self.update({path: self.values.get(path) or next(c for c in candidates if c not in self.values.values())})
            return "i", 0
        return super().answer(call)


@asynccontextmanager
async def simulated_gx(bus: str) -> AsyncIterator[dict[str, Driver]]:
    """Put the drivers on a running bus. Yields them by device type.

    As after a boot, a driver takes its name first, and its items are invalid until it has heard from its device.
    """
    async with AsyncExitStack() as stack:
        drivers = {}
        for name, values in _DEVICES.items():
            at_boot = {path: value if path == "/DeviceInstance" else None for path, value in values.items()}
            driver = Driver(await stack.enter_async_context(connect(Address.parse(bus))), at_boot)
            await driver.register(f"{VICTRON}.{name}")
            driver.update(values if name == "settings" else {**values, "/Connected": 1})
            drivers[name.partition(".")[0]] = driver
        yield drivers


async def _serve(bus: str) -> None:
    with anyio.open_signal_receiver(signal.SIGINT, signal.SIGTERM) as signals:
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT])  # inherited, so Ctrl-C does not stop the daemon first
        with private_daemon(bus):
            signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGINT])
            async with simulated_gx(bus):
                announce(f"simulated GX device on {bus}")
                await anext(signals)


def main() -> None:
    """Serve until interrupted."""
    parser = argparse.ArgumentParser(prog="kv agent simulate dbus", description=__doc__)
    parser.add_argument("--port", type=int, default=27596, help="port on 127.0.0.1 (default: %(default)s)")
    try:
        anyio.run(_serve, f"tcp:host=127.0.0.1,port={parser.parse_args().port}")
    except OSError as error:
        parser.exit(1, f"cannot start the bus: {error}\n")


if __name__ == "__main__":
    main()
