"""``kv agent simulate modbus --port 1502``: a meter with a relay, without hardware. Its values drift."""

from __future__ import annotations

import math
import sys
from collections.abc import Callable, Mapping, Sequence
from typing import Final

from kvagents.framework.cli.simulator import announce, run_simulator, simulator_parser
from kvagents.framework.running.process import until_signal
from kvagents.modbus.registers import Register, Table
from kvagents.modbus.serve import NoSuchAddress, listening
from kvnode.data.clock import SYSTEM

VOLTAGE: Final = Register(1, Table.INPUT, 0, "f32")
POWER: Final = Register(1, Table.INPUT, 2, "s32")
ENERGY: Final = Register(1, Table.INPUT, 4, "u32")
LIMIT: Final = Register(1, Table.HOLDING, 0)
RELAY: Final = Register(1, Table.COIL, 0, "bit")


class Meter:
    """The state of the simulated meter. It draws power while its relay is on."""

    def __init__(self, wall: Callable[[], float] = SYSTEM.wall) -> None:
        self._wall: Final = wall
        self.held: Final[dict[tuple[Table, int], int]] = {(Table.HOLDING, 0): 16, (Table.COIL, 0): 0}
        """The writable values: a current limit in amperes, and the relay."""

    def read(self, table: Table, address: int, count: int) -> Sequence[int]:
        """Read registers or bits."""
        known = self._now() if table is Table.INPUT else self.held
        if table.has_bits:
            return [known.get((table, place), 0) for place in range(address, address + count)]
        try:
            return [known[table, place] for place in range(address, address + count)]
        except KeyError:
            raise NoSuchAddress from None

    async def write(self, table: Table, address: int, values: Sequence[int]) -> None:
        """Write registers or bits."""
        places = [(table, address + index) for index in range(len(values))]
        if any(place not in self.held for place in places):
            raise NoSuchAddress
        self.held.update(zip(places, values, strict=True))

    def _now(self) -> Mapping[tuple[Table, int], int]:
        now = self._wall()
        voltage = round(230 + 3 * math.sin(now / 20), 1)
        power = self.held[Table.COIL, 0] * round(1500 + 200 * math.sin(now / 7))
        found: dict[tuple[Table, int], int] = {}
        for register, value in ((VOLTAGE, voltage), (POWER, power), (ENERGY, int(now) % 100_000_000)):
            for index, word in enumerate(register.encode(value)):
                found[Table.INPUT, register.address + index] = word
        return found


def main(argv: Sequence[str] | None = None) -> int:
    """Serve until interrupted, and return the exit status."""
    return run_simulator(_run, simulator_parser("modbus", "A simulated meter.", 1502).parse_args(argv))


async def _run(host: str, port: int) -> None:
    async with listening(host, port) as units:
        with units.serving(1, Meter()):
            async with until_signal():
                announce(f"simulated meter on {host}:{port}, unit 1")


if __name__ == "__main__":
    sys.exit(main())
