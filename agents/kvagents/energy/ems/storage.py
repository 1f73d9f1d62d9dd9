"""Driving a battery inverter: its safe states, its limiter chain, and its setpoints. Pure."""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from kvagents.energy.ems.estimate import Commands, DrawSpan, reading_age_s
from kvagents.energy.ems.expectations import Band, BatteryDecision, compare_battery, compare_released_battery
from kvagents.energy.ems.situation import Order, Situation, Timer, fault_of
from kvagents.energy.plan import Advice
from kvagents.energy.site import PHASES, Grid, Storage
from kvagents.framework.control import Image, Limit, clamp, limit

CONTESTED_S: Final = 60.0
RETRY_S: Final = 300.0
REACTION_S: Final = 3.0
READ_BACK_LAG_S: Final = 30.0
READ_BACK_TOLERANCE: Final = 0.02
"""A share of the rated power, to allow for rounding in the device."""
LOOP_GAIN: Final = 0.5
"""Correcting the whole error in each cycle would oscillate with a meter that lags."""
PV_RELIABLE: Final = 0.4
PV_MEMORY_S: Final = 600.0
TOP_UP_FROM: Final = 98.0
"""A counted state of charge stops short of 100 %, so the end of a full charge cannot be planned."""
FULL_FROM: Final = 99.0
"""Some batteries never report more."""
STANDING: Final = frozenset({"bms", "rating", "full", "reserve", "phases", "plan", "car"})
"""The rules that are passed as limits to an inverter with its own control loop."""


def split_phases(total: float, demands: Sequence[float], most: float) -> list[float]:
    """Split `total` over the phases, all in one direction, so that the remaining demands are as even as possible."""
    low, high = sorted((0.0, clamp(total, -most, most)))
    below, above = low - max(demands), high - min(demands)
    for _ in range(60):
        level = (below + above) / 2
        shares = [clamp(demand + level, low, high) for demand in demands]
        below, above = (level, above) if sum(shares) < total else (below, level)
    return shares


class StorageControl:
    """Controls one battery."""

    def __init__(self, part: Storage, grid: Grid) -> None:
        self.part = part
        self._grid = grid
        self._paths: Final = {name.removeprefix("set."): part.paths[name] for name in part.writes}
        self._paths["grid"] = grid.paths["set"]
        self._has_started = False
        self._last: float | None = None
        self._commands: Final = Commands(REACTION_S)
        self._pv_peak = 0.0
        self._sent: Final[deque[tuple[float, Mapping[str, float]]]] = deque()
        self._contested_timer = Timer()
        self._retry_at = -math.inf

    def edited(self, part: Storage, grid: Grid) -> StorageControl:
        """Return the control after an edit. With other wiring, it begins as after a restart."""
        if (part.paths, part.control, grid.paths) != (self.part.paths, self.part.control, self._grid.paths):
            return StorageControl(part, grid)
        self.part = part
        self._grid = grid
        return self

    def power(self, image: Image) -> float | None:
        """The measured power."""
        return image.number(self.part.key("power"), -10 * self.part.max_power, 10 * self.part.max_power)

    def span(self, image: Image, now: float) -> DrawSpan:
        """The power, with the changes that its reading may not show yet. Call it once in each cycle."""
        power = self.power(image) or 0.0
        age_s = reading_age_s(image, self.part.key("power"))
        return self._commands.span(power, age_s, power if self._last is None else self._last, now)

    def headroom(self, image: Image, direction: float) -> float:
        """The available discharge power, or charge power if `direction` is negative."""
        wish = math.copysign(self.part.max_power, direction)
        return abs(limit(wish, [self._bms(image), *self._soc_limits(image)]).value)

    def charge_room(self, image: Image) -> float:
        """The charge power that it could take on top of the present one.

        The ``battery`` agent's count waits at 99 % for the end of the charge, however much is still missing.
        """
        is_counted = self.part.key("full_charge") in image
        if (self._soc(image) or 0) >= (100 if is_counted else FULL_FROM):
            return 0.0
        return max(self.headroom(image, -1) + (self.power(image) or 0), 0)

    def decide(self, now: Situation, share: float, spared: float) -> Order:
        """Choose setpoints. `share` is its fraction of all battery power; `spared` is car power it must not supply."""
        last, self._last = self._last, None
        self._pv_peak = max(now.pv, self._pv_peak * math.exp(-now.dt_s / PV_MEMORY_S))
        return self._safe_state(now) or self._drive(now, share, spared, last)

    def _safe_state(self, now: Situation) -> Order | None:
        """The order for a battery that must not be driven; None if it may be."""
        part = self.part
        image = now.image
        blind = now.blind or (fault_of(part, "soc", image) if self._soc(image) is None else "")
        self._has_started |= not blind
        fault = self._bms_fault(image)
        order = None
        if fault and (self._has_started or image.last(part.key("alarm"))):
            standstill = self._setpoints(now, wanted=0, value=0, low=0, high=0)
            order = self._order(now, "blocked", fault, standstill, problem=True)
            order = self._compared(order, now, BatteryDecision(0, Band(0, 0)))
        elif now.mode == "off":
            order = self._release(now, "mode off", problem=False)
        elif blind or now.demand is None:
            order = self._release(now, blind, problem=True)
        elif self._is_contested(now):
            order = Order(part, "released", "another controller writes to the inverter", problem=True)
        return order

    def _drive(self, now: Situation, share: float, spared: float, last: float | None) -> Order:
        assert now.demand is not None
        wanted = wish = now.demand * share
        if last is None:
            last = self.power(now.image) or 0.0
        if self.part.control != "limits":  # an inverter that throttles PV by itself leaves no export to follow
            wish -= now.hidden.battery_step * share
        if self.part.control == "power":
            wish = last + LOOP_GAIN * (wish - last)
        advice, advice_reason = self._advice(now)
        planned = Limit("plan", low=advice.low * share, high=advice.high * share)
        limits = [*self._limits(now, wanted, share, last), planned]
        if spared:
            limits.append(Limit("car", high=max(wanted - spared * share, 0)))
        result = limit(wish, limits)
        standing = limit(0, (one for one in limits if one.rule in STANDING))
        self._last = value = result.value
        low, high = min(standing.low, value, 0), max(standing.high, value, 0)
        setpoints = self._setpoints(now, wanted=wanted, value=value, low=low, high=high)
        rule = result.rule
        if rule == "plan":  # if another rule restricts the plan, report that rule
            rule = limit(clamp(wish, advice.low * share, advice.high * share), limits).rule or rule
        reason = advice_reason if rule in (None, "plan") else f"limited by {rule}"
        rules = [self._explained(one, now.image) for one in limits]
        order = self._order(
            now, "driving", reason, setpoints, power=round(value), wanted=round(wanted), rule=rule, rules=rules
        )
        grid_target = None if "power" in setpoints else setpoints.get("grid", 0)
        is_forced = advice.action in ("charge", "sell")
        return self._compared(order, now, BatteryDecision(value, Band(low, high), grid_target, is_forced))

    def _compared(self, order: Order, now: Situation, decision: BatteryDecision) -> Order:
        """Add the comparison with the reading, unless another controller seems to be the cause of a deviation."""
        reading = self.power(now.image)
        if reading is None or self._is_overwritten(now.image):
            return order
        return replace(order, comparison=compare_battery(self.part, now, decision, reading))

    def _advice(self, now: Situation) -> tuple[Advice, str]:
        """The plan's advice and its reason, corrected for what the plan could not know."""
        advice, reason = now.advice, now.advice_reason
        is_nearly_full = (self._soc(now.image) or 0) >= TOP_UP_FROM
        if now.mode == "auto" and is_nearly_full and now.image.flag(self.part.key("full_charge")):
            advice, reason = Advice("charge", high=-self.part.max_power / 10), "finishing a full charge"
        if now.clipped < advice.low:
            advice, reason = advice._replace(low=now.clipped), "storing what would be clipped"
        if now.is_dimmed and advice.high < 0:
            advice, reason = advice._replace(high=0), "the grid operator dims the connection"
        return advice, reason

    def _soc(self, image: Image) -> float | None:
        return image.number(self.part.key("soc"), 0, 100)

    def _bms_fault(self, image: Image) -> str:
        part = self.part
        if alarm := image.last(part.key("alarm")):
            return f"battery alarm: {alarm}"
        unknown = [name for name in ("limit.charge", "limit.discharge") if image.number(part.key(name), 0) is None]
        return fault_of(part, unknown[0], image) if unknown and part.bms else ""

    def _bms(self, image: Image) -> Limit:
        if self._bms_fault(image):
            return Limit("bms", low=0, high=0)
        if not self.part.bms:
            return Limit("bms")
        return Limit("bms", -image.value(self.part.key("limit.charge")), image.value(self.part.key("limit.discharge")))

    def _soc_limits(self, image: Image) -> list[Limit]:
        part = self.part
        soc = self._soc(image)
        if soc is None:
            return [Limit("full", low=0, high=0)]
        # At 100 % the BMS ends the charge; it needs the tail current for balancing.
        is_full = part.full < 100 and soc >= part.full and not image.flag(part.key("full_charge"))
        return [
            Limit("full", low=0 if is_full else -math.inf),
            Limit("reserve", high=0 if soc <= part.reserve else math.inf),
        ]

    def _limits(self, now: Situation, wanted: float, share: float, last: float) -> list[Limit]:
        part = self.part
        bms = self._bms(now.image)
        through = now.pv if part.dc_pv else 0
        all_phases = part.phase_max * part.phases
        limits = [
            bms,
            Limit("rating", -part.max_power, part.max_power),
            Limit("phases", -all_phases - through, max(all_phases - through, 0)),
            Limit("import limit", low=wanted - now.import_limit * share),
            Limit("feed-in limit", high=wanted + now.feed_limit * share),
            *self._soc_limits(now.image),
        ]
        if part.dc_pv:  # under a cloud the battery has to stand in for PV until the next cycle
            at_risk = max(now.pv - PV_RELIABLE * self._pv_peak, 0)
            limits.append(Limit("pv drop", high=max(min(bms.interval()[1], part.max_power) - at_risk, 0)))
        if part.control == "power":
            limits.append(Limit("ramp", last - part.ramp * now.dt_s, last + part.ramp * now.dt_s))
        return limits

    def _setpoints(self, now: Situation, wanted: float, value: float, low: float, high: float) -> dict[str, float]:
        part = self.part
        if part.control == "power":
            return self._power_setpoints(now, value + (now.pv if part.dc_pv else 0))
        setpoints = {"charge": -low, "discharge": high}
        if part.control == "grid" and now.demand is not None:
            setpoints["grid"] = now.demand - value
        elif value != clamp(wanted, low, high):
            setpoints["power"] = value
        return setpoints

    def _power_setpoints(self, now: Situation, power: float) -> dict[str, float]:
        power = min(power, self.part.phase_max * self.part.phases)  # PV on the DC bus can exceed it by itself
        if self.part.phases == 1:
            return {"power": power}
        before = self._sent[-1][1] if self._sent else {}
        grids = {phase: now.image.number(self._grid.key(f"power.{phase}")) for phase in PHASES}
        demands = [LOOP_GAIN * grid + before.get(phase, 0) for phase, grid in grids.items() if grid is not None]
        shares = split_phases(power, demands if len(demands) == len(PHASES) else [0, 0, 0], self.part.phase_max)
        return {"power": power, **dict(zip(PHASES, shares, strict=True))}

    def _release(self, now: Situation, reason: str, *, problem: bool) -> Order:
        """Return control to the inverter. It may have no link to the BMS, so limits below its rating still apply."""
        part = self.part
        setpoints = {}
        band = None
        most = min(part.max_power, part.phase_max * part.phases)
        allowed = limit(0, [self._bms(now.image), Limit("rating", -most, most)])
        charge, discharge = -allowed.low, allowed.high
        if part.control == "power" and self._has_started:
            setpoints = self._power_setpoints(now, 0)
            band = Band(-now.pv if part.dc_pv else 0, 0)
        elif part.control != "power" and not self._bms_fault(now.image) and min(charge, discharge) < part.max_power:
            setpoints = {"charge": charge, "discharge": discharge}
            band = Band(-charge, discharge)
        order = self._order(now, "released", reason, setpoints, problem=problem)
        reading = self.power(now.image)
        if band is None or reading is None:
            return order
        return replace(order, comparison=compare_released_battery(part, now, band, reading))

    def _order(
        self,
        now: Situation,
        state: str,
        reason: str,
        setpoints: Mapping[str, float],
        *,
        problem: bool = False,
        **details: Any,
    ) -> Order:
        self._sent.append((now.now, setpoints))
        while self._sent[0][0] < now.now - READ_BACK_LAG_S:
            self._sent.popleft()
        watts = {self._paths[name]: int(value) for name, value in setpoints.items()}
        rests = dict.fromkeys(setpoints, 0) | self._resting_limits(now.image)
        named = {self._paths[name]: rest for name, rest in rests.items()}
        return Order(self.part, state, reason, watts, details, problem, rests=named)

    def _resting_limits(self, image: Image) -> dict[str, int]:
        """The limits of the BMS, rounded down to tenths of the rating, since an output stores each new rest value."""
        rating = self.part.max_power
        allowed = limit(0, [self._bms(image), Limit("rating", -rating, rating)])
        limits = {"charge": -allowed.low, "discharge": allowed.high}
        return {name: int(math.floor(10 * watts / rating) * rating / 10) for name, watts in limits.items()}

    def _is_contested(self, now: Situation) -> bool:
        """Return True while backing off because another controller has been overwriting the setpoints."""
        if now.now < self._retry_at:
            return True
        if self._contested_timer.held_s(self._is_overwritten(now.image), now.now) >= CONTESTED_S:
            self._retry_at = now.now + RETRY_S
            self._contested_timer = Timer()
        return now.now < self._retry_at

    def _is_overwritten(self, image: Image) -> bool:
        return image.flag(self.part.key("set.contested")) or self._holds_foreign_setpoint(image)

    def _holds_foreign_setpoint(self, image: Image) -> bool:
        """Return True if a read-back matches none of the recent setpoints."""
        if not self._sent:
            return False
        tolerance = READ_BACK_TOLERANCE * self.part.max_power
        _, latest = self._sent[-1]
        for name in latest:
            held = image.number(self.part.key(f"state.{name}"))
            recent = [sent[name] for _, sent in self._sent if name in sent]
            if held is not None and all(abs(value - held) > tolerance for value in recent):
                return True
        return False

    def _explained(self, one: Limit, image: Image) -> dict[str, Any]:
        low, high = (round(end) if math.isfinite(end) else None for end in one.interval())
        row: dict[str, Any] = {"rule": one.rule, "low": low, "high": high}
        meter = (self._grid, "power")
        soc = (self.part, "soc")
        sources = {
            "bms": (self.part, "limit.charge"),
            "import limit": meter,
            "feed-in limit": meter,
            "full": soc,
            "reserve": soc,
        }
        if one.rule in sources:
            part, signal = sources[one.rule]
            if (age_s := image.age_s(part.key(signal))) is not None:
                row |= {"from": str(part.paths[signal]).removesuffix(".charge"), "age": round(age_s)}
        return row
