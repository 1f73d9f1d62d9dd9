"""Gets a limit into a wallbox, and makes it hold.

The first profile relies on no knowledge of the box: amperes, at stack level 0. Once the box has named its unit and its
highest level, profiles use those. A refused profile is followed by a plainer one.

An accepted profile may still have no effect, so each strike of the referee brings a stronger remedy:

1. Other profiles are cleared, and the running transaction gets one of its own.
2. Timed profiles give way to lasting ones.
3. The transaction is stopped, and nothing is offered until the car is unplugged.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from itertools import product
from typing import Final

import anyio
from ocpp.v16 import call
from ocpp.v16.enums import ChargingProfilePurposeType

from kvagents.framework import Failed
from kvagents.ocpp.box import Box
from kvagents.ocpp.judging import Referee
from kvagents.ocpp.messages import (
    STARTED,
    VOLTAGE,
    Load,
    default_use,
    lasting_profile,
    timed_profile,
    transaction_use,
)
from kvagents.ocpp.rpc import Payload
from kvnode.data.clock import SYSTEM

CLEAR_S: Final = 5.0
"""The wait for an answer to ClearChargingProfile, during which the box may have no limit."""


class Limiter:
    """The limit of one connected wallbox. Its methods raise :class:`Failed` if the box takes no profile."""

    def __init__(self, box: Box) -> None:
        self.current = box.charger.safe_current
        self.highest_offer = 0.0
        self.phases: int | None = None
        self.accepted: Payload | None = None
        """The last default profile, unless the box refused it."""
        self.referee: Final = Referee()
        self._box: Final = box
        self._units: tuple[str, ...] = ("A", "W")
        self._top_level: int | None = None
        self._lock: Final = anyio.Lock()

    async def set_current(self, current: float) -> None:
        """Offer this current until the time-out. A lower one binds the box even if it refuses."""
        async with self._lock:
            self.current = min(self.current, current)
            await self._offer(current, self.phases)
            self.current = current

    async def set_phases(self, phases: int) -> None:
        """The phases stay after the time-out, so that the contactor is not switched under load."""
        async with self._lock:
            await self._offer(self.current, phases)
            self.phases = phases

    async def renew(self) -> None:
        """Send the present limit again."""
        async with self._lock:
            await self._offer(self.current, self.phases)

    async def take_over(self) -> None:
        """Outrank the profiles that another system has left, or else clear them."""
        unit = await self._box.setting("ChargingScheduleAllowedChargingRateUnit")
        if unit:
            self._units = ("W",) if unit in ("power", "w") else ("A",)
        level = await self._box.setting("ChargeProfileMaxStackLevel")
        self._top_level = int(level) if level.isdecimal() and len(level) < 10 else None
        await self._clear("TxProfile")
        if self.accepted is None or self.accepted["stack_level"] != self._top_level:
            await self._clear("TxDefaultProfile")

    async def enforce(self, load: Load) -> None:
        """Judge a load, and apply the next remedy if it is too high."""
        box, memory = self._box, self._box.memory
        if not self.referee.is_strike(load.current, SYSTEM.steady()):
            return
        if memory.stopped:
            memory.stopped = f"{box.id} keeps no limit and does not stop; switch it off"
            await self._stop()
        elif self.referee.strikes == 1:
            memory.needs_transaction_profile = True
            memory.car_phases = load.phases
            await self._clear("TxProfile", "TxDefaultProfile")
        elif self.referee.strikes == 2:
            memory.ignores_timed_profiles = True
            await self.renew()
        else:
            memory.stopped = (
                f"{box.id} gave {load.current:.0f} A at a limit of {self.current:g} A, "
                "so it is stopped until the car is unplugged"
            )
            await self._stop()

    async def _stop(self) -> None:
        """A box that charges without a transaction may still obey a limit of zero."""
        self._box.needs_profile.set()
        await self._box.peer.demand(call.RemoteStopTransaction(self._box.memory.transaction or 0))

    async def _clear(self, *purposes: str) -> None:
        """This may remove our own profile, which is sent again at once. An installer's maximum is left alone."""
        async with self._lock:
            for purpose in purposes:
                clearing = call.ClearChargingProfile(charging_profile_purpose=ChargingProfilePurposeType(purpose))
                await self._box.peer.demand(clearing, CLEAR_S)
            await self._offer(self.current, self.phases)

    async def _offer(self, current: float, phases: int | None) -> None:
        box, memory = self._box, self._box.memory
        self.highest_offer = max(self.highest_offer, current)
        self.referee.limited(0 if memory.stopped else current, SYSTEM.steady())
        profiles = self._profiles(current, phases)
        self.accepted = None
        self.accepted = taken = await self._send(profiles, default_use)
        if memory.needs_transaction_profile and box.state in STARTED:
            taken = await self._send(profiles, partial(transaction_use, transaction=memory.transaction)) or taken
        if taken is None:
            raise Failed("rejected", f"{box.id} refuses the charging profile; turn on smart charging in the wallbox")

    def _profiles(self, current: float, phases: int | None) -> list[Payload]:
        """The ways to express a limit, the best first."""
        charger, memory = self._box.charger, self._box.memory
        profiles = []
        for unit in self._units:
            factor: float = 1 if unit == "A" else VOLTAGE * min(phases or charger.phases, memory.car_phases or 3)
            if memory.stopped:
                factor = 0
            limit, safe = current * factor, charger.safe_current * factor
            lasting = lasting_profile(limit, unit, phases=phases)
            timed = timed_profile(limit, safe, unit, self._box.earliest_time(), charger.timeout_s, phases=phases)
            if not charger.timeout_s:
                profiles.append(lasting)
            elif memory.ignores_timed_profiles or (memory.clock.behind_s and SYSTEM.is_set()):
                profiles += [lasting, timed]
            else:
                profiles += [timed, lasting]
        return profiles

    async def _send(self, profiles: list[Payload], use: Callable[[int], Payload]) -> Payload | None:
        """Return the first profile that the box accepts. Some refuse the highest level that they name."""
        box = self._box
        levels = (self._top_level, 0) if self._top_level else (0,)
        for profile, level in product(profiles, levels):
            whole = profile | use(level)
            reply = await box.peer.demand(call.SetChargingProfile(box.charger.connector, whole))
            if reply is None:
                raise Failed("timeout", f"{box.id} does not answer SetChargingProfile")
            if reply.get("status") == "Accepted":
                return whole
        return None
