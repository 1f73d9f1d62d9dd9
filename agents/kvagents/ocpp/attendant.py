"""Passes readings from a connected wallbox to the tree, and limits from the tree to it.

A limit is the first request. Everything optional comes after it, in tasks of its own.
"""

from __future__ import annotations

import math
from collections.abc import Awaitable, Mapping
from contextlib import suppress
from functools import partial
from typing import Any, Final

import anyio
from ocpp.v16 import call

from kvagents.framework import AWAY, Failed, Feed, Link, shown
from kvagents.framework.control import finite
from kvagents.framework.driving.drive import drive
from kvagents.framework.tree.reads import reading_at
from kvagents.ocpp.box import OWN_TAG, SAMPLE_S, Box
from kvagents.ocpp.config import LIVE_STALE_S, MAX_CURRENT, MIN_CURRENT, Charger
from kvagents.ocpp.limiter import Limiter
from kvagents.ocpp.messages import Load
from kvagents.ocpp.restart import Before, excess, known_before
from kvnode.client import KvError
from kvnode.data.clock import CLOCK, SYSTEM, until_next
from kvnode.data.errors import Severity
from kvnode.data.system.wakeup import Wakeup
from kvnode.model.quality import AWAITED
from kvnode.model.sources import Quality

BOOT_S: Final = 2.0
"""The wait for a BootNotification. A box that has only lost its connection sends none."""
COMMAND_S: Final = 1.0
"""The wait for the command in force. Without it, a paused car would start at each reconnection."""
LOOK_S: Final = 1.0
IDLE_EVERY_S: Final = 5.0
RENEW_S: Final = 60.0
RETRY_S: Final = 10.0
START_S: Final = 30.0
"""The time that a box gets to start a transaction."""
SWITCH_S: Final = 180.0
"""The time that a box gets to switch phases, which includes a pause for the car."""
RECALL_S: Final = 1.0
"""The wait for the box's former values in the tree, which delays its first limit."""
EVIDENCE_S: Final = 30.0
"""For this long after it has connected, a box's reports are searched for an excess during its absence."""
EXCESS_S: Final = 86_400.0
"""The time for which the warning about that stays open."""
TOTAL_REQUESTS: Final = 3
"""How often an idle box is asked for its total. The first answers of one with a wrong clock look like old ones."""
TOTALS: Final = ("energy", "soc")
"""The readings without an age limit."""
OWN_FALLBACK: Final = "fail_safe cannot cover a power cut, so set a fallback current in the wallbox itself"
NO_DATE: Final = "the clock has not been set, so a wallbox that knows the date offers only the safe current"


class Attendant:
    """Serves one wallbox for as long as its connection lasts."""

    def __init__(self, charger: Charger, box: Box, link: Link) -> None:
        self._charger: Final = charger
        self._box: Final = box
        self._link: Final = link
        self._limiter: Final = Limiter(box)
        self._feeds: Final = {part: Feed(link, charger.input(part)) for part in ("state", "connected", "power")}
        self._offered: Final = Wakeup()
        self._conditions: Final[dict[str, str]] = {}
        self._can_switch_phases = True
        """False if the box says that it cannot. Many boxes that can do not say so."""
        self._phases_kept_at = SYSTEM.steady()
        self._reported_at = SYSTEM.steady()
        self._total_requests_left = TOTAL_REQUESTS

    async def run(self) -> None:
        """Run until cancelled."""
        charger, link = self._charger, self._link
        for part in TOTALS:  # the car may have charged while the box was away
            link.reporter.doubt(charger.path / (part,), Quality.UNKNOWN, AWAITED)
        before = await self._recall()
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(self._report_excess, before)
            tasks.start_soon(self._report)
            await self._box.booted.wait(BOOT_S)
            link.up()
            link.works(charger.path)
            if charger.phases_output is not None:
                tasks.start_soon(partial(drive, link, charger.phases_output, self._switch, resume=True))
            tasks.start_soon(partial(drive, link, charger.output, self._apply, resume=True))
            await self._offered.wait(COMMAND_S)
            self._box.needs_profile.clear()
            await self._attempt(self._limiter.renew())
            tasks.start_soon(self._renew)
            tasks.start_soon(self._enforce)
            await self._take_over()
            if charger.remote_start:
                tasks.start_soon(self._start)
            tasks.start_soon(self._poll)
            while True:
                await self._box.subscribe()
                await self._box.booted.wait()
                await self._take_over()

    async def _recall(self) -> Before | None:
        """Read what the tree last said of the box. Return None for a new box, and without a node."""
        with anyio.move_on_after(RECALL_S), suppress(KvError, *AWAY):
            state = await reading_at(self._link.kv, self._charger.dest / "state")
            limit = await reading_at(self._link.kv, self._charger.dest / "limit")
            energy = await reading_at(self._link.kv, self._charger.dest / "energy")
            if state is not None:
                return known_before(state, limit, energy, safe_current=self._charger.safe_current, now=SYSTEM.now())
        return None

    async def _report_excess(self, before: Before | None) -> None:
        """Warn of a box that has exceeded its limit after a restart, for a day or until it restarts without that."""
        box = self._box
        memory = box.memory
        connected_at = SYSTEM.steady()
        deed = ""
        while before is not None and (connected_s := SYSTEM.steady() - connected_at) < EVIDENCE_S:
            offered = self._limiter.highest_offer
            seen = excess(before, box.evidence, offered=offered, connected_s=connected_s, phases=self._charger.phases)
            if seen and seen != deed:
                deed = seen
                memory.excess = f"{box.id} {deed} at a limit of {before.limit:g} A after a restart; {OWN_FALLBACK}"
                memory.excess_until = SYSTEM.steady() + EXCESS_S
            self._condition("restart", memory.excess, Severity.WARNING)
            await anyio.sleep(LOOK_S)
        if memory.excess and (deed or not box.evidence.has_booted):
            self._condition("restart", memory.excess, Severity.WARNING)
            await SYSTEM.sleep(memory.excess_until - SYSTEM.steady())
        memory.excess = ""
        self._condition("restart", "")

    async def _report(self) -> None:
        """Write readings as they come. A box sends none while it does not charge, so zeros are written then."""
        box = self._box
        while True:
            box.changed.clear()
            news, box.news = box.news, {}
            if box.state not in ("", "Charging"):
                news = {part: 0 for part in self._feeds if part.startswith(("power", "current"))} | news
            for part, value in news.items():
                if part not in self._feeds:
                    self._feeds[part] = Feed(self._link, self._charger.input(part))
                self._feeds[part].tell(value)
                self._link.reporter.trust(self._charger.path / (part,))
            self._check_totals(news)
            if box.faults:
                faults = " and ".join(sorted(set(filter(None, box.faults.values()))))
                self._condition("fault", faults and f"{box.id} reports the fault {faults}")
            await box.changed.wait(IDLE_EVERY_S)

    def _check_totals(self, news: Mapping[str, Any]) -> None:
        """Distrust the readings without an age limit if the box charges in silence, or the car has left."""
        reporter = self._link.reporter
        path = self._charger.path
        if self._box.state == "Charging":
            self._total_requests_left = TOTAL_REQUESTS
        elif "energy" in news:
            self._total_requests_left = 0
        if news or self._box.state != "Charging":
            self._reported_at = SYSTEM.steady()
        elif SYSTEM.steady() - self._reported_at > LIVE_STALE_S:
            for part in TOTALS:
                reporter.doubt(path / (part,), Quality.LOST, f"{self._box.id} is charging, but sends no readings")
        if news.get("connected") is False:
            reporter.doubt(path / ("soc",), Quality.MISSING, "no car is plugged in")

    async def _renew(self) -> None:
        """Renew the profile well before the box ends it."""
        box = self._box
        while True:
            self._condition(CLOCK, "" if SYSTEM.is_set() else NO_DATE, Severity.WARNING, CLOCK)
            every_s = self._charger.timeout_s / 3 or RENEW_S
            await SYSTEM.wait(box.needs_profile, every_s if self._limiter.accepted else min(every_s, RETRY_S))
            box.needs_profile.clear()
            await self._attempt(self._limiter.renew())
            await box.set_clock()

    async def _enforce(self) -> None:
        """Compare the load with the limit."""
        box, limiter = self._box, self._limiter
        while True:
            load, box.load = box.load, None
            if load is not None:
                await self._attempt(limiter.enforce(load))
                self._check_phases(load)
            if box.memory.stopped:
                self._condition("obedience", box.memory.stopped)
            elif not limiter.referee.strikes:
                self._condition("obedience", "")
            elif load is not None:
                self._condition("obedience", f"{box.id} gives {load.current:.0f} A at a limit of {limiter.current:g} A")
            await anyio.sleep(until_next(LOOK_S))

    def _check_phases(self, load: Load) -> None:
        if load.phases <= (self._limiter.phases or load.phases):
            self._phases_kept_at = SYSTEM.steady()
            self._condition("phase_switch", "")
        elif SYSTEM.steady() - self._phases_kept_at > SWITCH_S:
            self._condition("phase_switch", f"{self._box.id} does not switch to one phase; remove switch_phases")

    async def _poll(self) -> None:
        """Ask for the reports that the box does not send by itself."""
        box = self._box
        while True:
            silent_s = SYSTEM.steady() - box.measured_at if box.state in ("", "Charging") else 0
            missing = "current or power, so its limit cannot be checked" if box.state else "state"
            warning = f"{box.id} does not report its {missing}"
            self._condition("readings", warning if silent_s > LIVE_STALE_S else "", Severity.WARNING)
            is_idle = box.state not in ("", "Charging")
            if is_idle and self._total_requests_left:
                self._total_requests_left -= 1
            elif box.state and silent_s < SAMPLE_S + LOOK_S:
                await anyio.sleep(until_next(LOOK_S))
                continue
            if not box.state:
                await box.trigger("StatusNotification")
            await box.trigger("MeterValues")
            await anyio.sleep(SAMPLE_S)

    async def _take_over(self) -> None:
        self._box.booted.clear()
        await self._attempt(self._limiter.take_over())
        if self._charger.phases_output is not None:
            self._can_switch_phases = await self._box.setting("ConnectorSwitch3to1PhaseSupported") != "false"

    async def _start(self) -> None:
        """Start a transaction for a box that waits for a card, but never without a limit."""
        box, asked_at = self._box, -math.inf
        while True:
            if box.state != "Preparing" or box.memory.stopped:
                asked_at = -math.inf
                self._condition("start", "")
            elif self._limiter.accepted and SYSTEM.steady() - asked_at > START_S:
                is_first, asked_at = asked_at == -math.inf, SYSTEM.steady()
                is_accepted = await box.accepts(call.RemoteStartTransaction(OWN_TAG, self._charger.connector))
                if box.state == "Preparing" and not (is_accepted and is_first):
                    self._condition("start", f"{box.id} does not start; allow remote starts in the wallbox")
            await anyio.sleep(until_next(LOOK_S))

    async def _apply(self, value: Any) -> float:
        current = finite(value)
        if current is None or not 0 <= current <= MAX_CURRENT:
            raise Failed("bad_value", f"expected a current from 0 to {MAX_CURRENT} A, not {shown(value)}")
        current = round(current, 1) if current >= MIN_CURRENT else 0
        await self._limiter.set_current(current)
        self._offered.set()
        if current and self._box.memory.stopped:
            raise Failed("wallbox", self._box.memory.stopped)
        return current

    async def _switch(self, value: Any) -> int:
        if isinstance(value, bool) or value not in (1, 3):
            raise Failed("bad_value", f"expected 1 or 3 phases, not {shown(value)}")
        if not self._can_switch_phases:
            raise Failed("rejected", f"{self._box.id} says that it cannot switch phases; remove switch_phases")
        await self._limiter.set_phases(int(value))
        return int(value)

    async def _attempt(self, step: Awaitable[None]) -> None:
        """Await a step of the limiter, and report whether the box would return to the safe current by itself."""
        box = self._box
        try:
            await step
        except Failed as error:
            self._condition("safe_current", error.message)
            return
        profile = self._limiter.accepted
        if profile is None:
            return
        is_lasting = profile["charging_profile_kind"] == "Relative" and self._charger.timeout_s
        cause = "has a wrong clock" if box.memory.clock.behind_s else "takes no timed profile"
        warning = f"{box.id} {cause}, so it keeps its last limit if the agent is gone"
        self._condition("safe_current", warning if is_lasting else "", Severity.WARNING)

    def _condition(self, name: str, message: str, severity: Severity = Severity.ERROR, code: str = "wallbox") -> None:
        if self._conditions.get(name) == message:
            return
        self._conditions[name] = message
        if message:
            self._link.failed(self._charger.path / name, code, message, severity)
        else:
            self._link.works(self._charger.path / name)
