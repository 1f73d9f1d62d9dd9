"""The battery agent: monitors the cells of each pack, and keeps its relay closed while there is no alarm."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import ClassVar, Final

import anyio

from kvagents.energy.battery.config import Pack, read_pack
from kvagents.energy.battery.monitor import Monitor
from kvagents.energy.kind import EnergyKind
from kvagents.energy.outputs import Conditions, Leases, Rests
from kvagents.energy.tracking import NOT_FOLLOWED
from kvagents.framework import READS, WRITES, Config, Inputs, Link, Plan, Use, checker_for, plan_bindings
from kvnode.client import ABSENT
from kvnode.core.path import Path, Pattern
from kvnode.model.kinds import kind as find_kind

EXAMPLE: Final = '{"at": "home.battery", "sensors": "home.pack", "cells": 16, "amp_hours": 200}'
CYCLE_S: Final = 0.25
LEASE_S: Final = 15.0
SAVE_EVERY_S: Final = 3600.0
SAVE_EVERY_PERCENT: Final = 1.0
UNITS: Final = {"current": "A", "cell": "V", "temperature": "°C"}
RELAY: Final = "set.relay"
KINDS: Final = {
    "power": "power",
    "limit.charge": "power",
    "limit.discharge": "power",
    "soc": "battery",
    "soc_error": "percent",
    "full_charge": None,
    "alarm": "text",
}


class Battery(EnergyKind[Pack, Monitor]):
    """Agent kind ``battery``."""

    kind: ClassVar[str] = "battery"
    summary: ClassVar[str] = "Battery packs: limits, state of charge, alarms and relay"
    schema: ClassVar[str] = "agent-battery"

    def plan(self, config: Config) -> Plan[Pack]:
        """Read the packs. Their outputs are volatile, except for the saved state."""
        plan = plan_bindings(config, checker_for(self.schema), read_pack, EXAMPLE)
        paths = (path for pack in plan.bindings.values() for path in _outputs(pack).values())
        return replace(plan, volatile=tuple(Pattern.exact(path).text for path in paths))

    def uses(self, path: Path, spec: Pack) -> Iterator[Use]:
        """Its sensors, its relay, and its own values."""
        yield Use(path, WRITES, spec.at, below=True)
        yield Use(path, WRITES, _outputs(spec)[RELAY], is_exclusive=True)
        yield from (Use(path, READS, sensor) for sensor in (spec.sensors, *spec.readings().values()))

    async def run(self, path: Path, spec: Pack, link: Link) -> None:
        """Monitor one pack. The relay's lease survives a quick restart; if it expires, the relay opens."""
        for name, kind in KINDS.items():
            link.feeds(_outputs(spec)[name], path, LEASE_S, kind=kind, unit=find_kind(kind).unit if kind else None)
        max_ages = self.max_ages(dict.fromkeys(spec.readings(), spec.max_age))
        async with link.inputs({**spec.readings(), "saved": spec.at / "saved", "unlock": spec.at / "unlock"}) as inputs:
            link.up()
            monitor = self.inherit(link) or Monitor(spec, inputs.image().value("saved"), link.wall().timestamp())
            monitor.configure(spec)
            try:
                await _watch(spec, monitor, inputs, link, max_ages, has_stand_ins=self.is_simulated)
            finally:
                if not self.hand_on(link, monitor):
                    link.tell(spec.at / "saved", monitor.saved(link.wall().timestamp()))


def _outputs(pack: Pack) -> dict[str, Path]:
    return {name: pack.at / Path.parse(name) for name in (*KINDS, RELAY)}


async def _watch(
    pack: Pack, monitor: Monitor, inputs: Inputs, link: Link, max_ages: Mapping[str, float], *, has_stand_ins: bool
) -> None:
    relay = Leases(link, LEASE_S)
    readings = Leases(link, LEASE_S)
    conditions = Conditions(link)
    paths = _outputs(pack)
    units = {name: UNITS[name.partition(".")[0]] for name in pack.readings()}
    saved_at, saved_soc = -math.inf, monitor.soc
    while True:
        now = anyio.current_time()
        image = inputs.image(max_ages, units)
        alarms = monitor.trips, monitor.is_tripped
        if image.value("unlock") is True:
            monitor.unlock()
            link.tell(pack.at / "unlock", ABSENT)
        values = monitor.step(image, now)
        await relay.set({paths[RELAY]: values.pop(RELAY)}, rests=Rests({paths[RELAY]: False}))
        await readings.set({paths[name]: value for name, value in values.items()})
        conditions.report("battery_alarm", monitor.alarm)
        is_judged = monitor.tracker.problem and not has_stand_ins and not link.is_held_back(paths[RELAY])
        conditions.report(NOT_FOLLOWED, f"{pack.at} {monitor.tracker.problem}" if is_judged else "")
        has_changed = (monitor.trips, monitor.is_tripped) != alarms or abs(
            monitor.soc - saved_soc
        ) >= SAVE_EVERY_PERCENT
        if has_changed or now >= saved_at + SAVE_EVERY_S:
            saved_at, saved_soc = now, monitor.soc
            link.tell(pack.at / "saved", monitor.saved(link.wall().timestamp()))
        await anyio.sleep_until(now + CYCLE_S)
