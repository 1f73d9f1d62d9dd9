"""The ems agent: copies the inputs, lets the controller decide, and writes the result."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping
from contextlib import AsyncExitStack
from functools import partial
from typing import Any, ClassVar, Final, NamedTuple

import anyio

from kvagents.energy.ems.controller import Decision, SiteController
from kvagents.energy.ems.ledger import Ledger
from kvagents.energy.ems.loads import Need
from kvagents.energy.ems.memory import NEED
from kvagents.energy.ems.quarters import ENERGIES, PRICES, THROTTLED
from kvagents.energy.ems.report import decision_words
from kvagents.energy.ems.safe_states import SITE
from kvagents.energy.ems.situation import BootClock
from kvagents.energy.kind import EnergyKind
from kvagents.energy.outputs import NO_RESTS, Conditions, DeviceLeases, Rests
from kvagents.energy.site import SCHEMA, Car, Load, Site, SiteDevice, read_site
from kvagents.energy.times import QUARTER_S
from kvagents.energy.tracking import NOT_FOLLOWED
from kvagents.framework import READS, WRITES, Config, Link, Plan, Problem, Turn, Use
from kvagents.framework.control import Image
from kvagents.framework.past.energy.meters import SITE_METERS
from kvagents.framework.past.energy.settings import SETTINGS
from kvagents.framework.toolbox.binding_state import BindingState
from kvnode.client import ABSENT
from kvnode.core.path import Path, Pattern
from kvnode.data.clock import CLOCK, SYSTEM
from kvnode.model.sources import Source, source_of

QUARTER_STALE_S: Final = QUARTER_S + 120


class _Handover(NamedTuple):
    controller: SiteController
    site: Site
    leases: DeviceLeases

    def leases_for(self, site: Site) -> frozenset[Path]:
        """Leave out those of a part with new paths, which run out. After a rename, they still reach the same device."""
        before = {part.name: _setpoints(part) for part in self.site.parts}
        moved = [
            part.name for part in site.parts if part.name in before and before[part.name].isdisjoint(_setpoints(part))
        ]
        return self.leases.held.difference(*(self.leases.devices[name].held for name in moved))


def _setpoints(part: SiteDevice) -> set[Path]:
    return {part.paths[signal] for signal in part.writes}


class Ems(EnergyKind[Site, _Handover]):
    """Agent kind ``ems``. The whole site is one binding."""

    kind: ClassVar[str] = "ems"
    summary: ClassVar[str] = "Energy management: batteries, charging points and loads"
    schema: ClassVar[str] = SCHEMA
    simulator_target = "--node"
    reads: ClassVar[tuple[str, ...]] = ("@.sources.#", "@.locale", str(SETTINGS))

    def plan(self, config: Config) -> Plan[Site]:
        """Read the site. Inputs that are updated too rarely are reported, but do not stop it."""
        site, problems = read_site(config)
        if site is None:
            return Plan({}, tuple(problems))
        volatile = [site.dest / "why", *(part.paths[signal] for part in site.parts for signal in part.writes)]
        problems = [] if self.is_simulated else list(_slow_inputs(site, config))
        return Plan({config.root: site}, tuple(problems), tuple(Pattern.exact(path).text for path in volatile))

    def uses(self, path: Path, spec: Site) -> Iterator[Use]:
        """The signals of the site's parts, the prices, and its own values."""
        yield Use(path, WRITES, spec.dest, below=True)
        yield from (Use(path, READS, price) for price in spec.prices.values() if isinstance(price, Path))
        yield from (Use(path, READS, Path.parse(price)) for price in spec.price_units)
        for part in spec.parts:
            for signal, target in part.paths.items():
                if signal in part.writes:
                    yield Use(path, WRITES, target, is_exclusive=True)
                else:
                    yield Use(path, READS, target, unit={"power": "W", "soc": "%"}.get(signal))

    def kept_by_name(self, path: Path, spec: Site) -> dict[Path, tuple[Path, str]]:
        """The progress of cars and loads."""
        kept = {}
        for car in spec.all(Car):
            kept[path / Path.parse(car.name)] = car.paths["set.current"], "the energy that it has charged so far"
        for load in spec.all(Load):
            kept[path / Path.parse(load.name)] = load.paths["set.on"], "its run, which an open request starts again"
        return kept

    async def run(self, path: Path, spec: Site, link: Link) -> None:
        """Control the site until cancelled, then release its devices. A change of its trial starts it afresh."""
        while True:
            await self._control(spec, link)

    async def _control(self, spec: Site, link: Link) -> None:
        switches = {load.key("switch"): load.switch for load in spec.all(Load)}
        max_ages = self.max_ages(spec.max_ages())
        units = spec.units()
        async with link.inputs(spec.inputs() | switches) as inputs, anyio.create_task_group() as tasks:
            link.up()
            link.outputs.declare_manual(spec.dest / "mode")
            controller, leases = self._begin(spec, inputs.image(max_ages, units), link)
            outputs = _Outputs(spec, link, leases)
            ledger = Ledger(spec, controller.accounts, link)
            tasks.start_soon(ledger.run)
            async with AsyncExitStack() as stack:
                stack.enter_context(link.explaining(outputs.reasons.get))
                stack.push_async_callback(self._end, _Handover(controller, spec, outputs.leases), link)
                for part in (*spec.all(Car), *spec.all(Load)):
                    stored = inputs.image().last(part.key("need")) or ABSENT
                    state = BindingState(link, spec.dest / ("need", part.name), stored, NEED)
                    state.on_facts = partial(_take_need, controller, part.name, link)
                    outputs.needs[part.name] = stack.enter_context(state.merging())
                clock = BootClock.AWAITED if SYSTEM.awaits_server() else BootClock.ACCEPTED
                while controller.on_trial == _on_trial(spec, link):
                    next_cycle = anyio.current_time() + spec.cycle_s
                    image = inputs.image(max_ages, units)
                    if link.kv.is_connected:
                        clock = _boot_clock(clock)
                        decision = controller.step(image, SYSTEM.steady(), link.wall().timestamp(), clock)
                        await outputs.write(decision, image)
                        ledger.write_transitions()
                    await anyio.sleep_until(next_cycle)
            tasks.cancel_scope.cancel()

    def _begin(self, site: Site, image: Image, link: Link) -> tuple[SiteController, frozenset[Path]]:
        wall = link.wall().timestamp()
        on_trial = _on_trial(site, link)
        earlier = self.inherit(link)
        leases = frozenset() if earlier is None else earlier.leases_for(site)
        if earlier is not None and earlier.controller.on_trial == on_trial:
            earlier.controller.configure(site, image, wall)
            return earlier.controller, leases
        return SiteController(site, image, wall, on_trial, has_stand_ins=self.is_simulated), leases

    async def _end(self, handover: _Handover, link: Link) -> None:
        if not self.hand_on(link, handover):
            await handover.leases.end()


def _boot_clock(before: BootClock) -> BootClock:
    if before is not BootClock.AWAITED:
        return BootClock.ACCEPTED
    if SYSTEM.awaits_server():
        return BootClock.AWAITED
    return BootClock.UNCONFIRMED if SYSTEM.lacks_source() else BootClock.ACCEPTED


def _on_trial(site: Site, link: Link) -> frozenset[str]:
    held = (part for part in site.parts if any(link.is_held_back(part.paths[signal]) for signal in part.writes))
    return frozenset(part.name for part in held)


def _take_need(controller: SiteController, name: str, link: Link, merged: object) -> None:
    controller.take_need(name, Need.from_value(merged, link.wall().timestamp()))


def _slow_inputs(site: Site, config: Config) -> Iterator[Problem]:
    for part in site.parts:
        for signal, max_age_s in part.max_age.items():
            source = Source.from_value(config.tree.get(source_of(part.paths[signal])))
            if (
                source is not None
                and (source.stale_after_s or math.inf) > max_age_s
                and not signal.startswith(("power.", "current."))
            ):
                message = (
                    f"{part.paths[signal]} must be written every {max_age_s:g} s, which its source does not promise: "
                    f"set heartbeat to {max_age_s / 3:g} and stale_after to {max_age_s:g} at {source.config}, "
                    f"or this max_age to null if the source reports every change"
                )
                yield Problem(config.root / Path.parse(part.name), message, "max_age")


class _Outputs:
    def __init__(self, site: Site, link: Link, inherited: frozenset[Path]) -> None:
        self._site: Final = site
        self._link: Final = link
        names = [part.name for part in site.parts]
        self.leases: Final = DeviceLeases(link, names, inherited)
        self._saved: Mapping[str, Any] = {}
        self.reasons: Final[dict[Path, str]] = {}
        """The reason for each setpoint."""
        self.needs: Final[dict[str, BindingState]] = {}
        self._conditions: Final = Conditions(link)
        self._conditions.keep_only(("safe_state", "balance", "missed", NOT_FOLLOWED, CLOCK), names)
        units = {**dict.fromkeys(ENERGIES, "kWh"), **dict.fromkeys(PRICES), THROTTLED: "%"}
        for name, unit in units.items():
            link.feeds(site.dest / ("quarter", name), link.path, QUARTER_STALE_S, unit=unit)
        link.tell(site.dest / SITE_METERS, site.meters().value())

    async def write(self, decision: Decision, image: Image) -> None:
        site = self._site
        orders = {order.part.name: order for order in decision.orders}
        for name, state in self.needs.items():
            need = decision.needs.get(name)
            state.save(need.value() if need else ABSENT)
        if decision.saved != self._saved:
            self._saved = decision.saved
            self._link.tell(site.dest / "saved", decision.saved)
        for part in site.parts:
            order = orders.get(part.name)
            turn = Turn.from_value(image.last(part.key("turn")))
            rests = Rests(order.rests) if order else NO_RESTS
            await self.leases.devices[part.name].set(order.setpoints if order else {}, turn, rests)
            reason = ""
            if order is not None:
                reason = f"{part.name} {decision_words(decision.why['parts'][part.name])}: {order.reason}"
            self.reasons.update((part.paths[signal], reason) for signal in part.writes)
            self._conditions.report("safe_state", decision.safe_states.get(part.name, ""), part.name)
            self._conditions.report(NOT_FOLLOWED, decision.not_followed.get(part.name, ""), part.name)
        self._conditions.report("safe_state", decision.safe_states[SITE])
        self._conditions.report("balance", decision.imbalance)
        for name in self.needs:
            message = f"the deadline of {name} has passed more than a day ago, so it waits for the next one"
            self._conditions.report("missed", message if name in decision.given_up else "", name)
        self._conditions.report(CLOCK, "" if SYSTEM.is_set() else "the clock has not been set, so the accounts wait")
        for name, total in decision.quarter.items():
            self._link.tell(site.dest / ("quarter", name), ABSENT if total is None else total)
        await self.leases.reports.set({site.dest / "why": decision.why})
        await self.leases.end_cycle()
