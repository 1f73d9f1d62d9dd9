"""Decides when a host probes its witnesses, and runs the probes."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Set
from typing import Final

import anyio

from kvnode.data.system.wakeup import Wakeup

from .election import SUSPECT_S, Election
from .heartbeat import HEARTBEAT_S
from .reachability import BURST, RETURN_S
from .witnesses import Surroundings

DOWN_S: Final = 25.0
"""A host that is silent for this long is reported, and the agents that stop with it count as lost."""
IDLE_PROBE_S: Final = 300.0
"""The interval of probes on a standby, while all is well."""
MAX_WITNESSES: Final = 16


class Prober:
    """Probes the witnesses for an `election`. `on_result` gets True when a witness has come back."""

    def __init__(
        self,
        election: Election,
        network: Surroundings,
        now: Callable[[], float],
        on_result: Callable[[bool], None],
        *,
        is_metered: bool = False,
    ) -> None:
        self._election: Final = election
        self._reachability: Final = election.reachability
        self._network: Final = network
        self._now: Final = now
        self._on_result: Final = on_result
        self._is_metered: Final = is_metered
        self._hosts: frozenset[str] = frozenset()
        self._devices: Mapping[str, frozenset[str]] = {}
        self._probed_at = -math.inf
        self._wake: Final = Wakeup()

    def step(self, hosts: Set[str], devices: Mapping[str, frozenset[str]], now: float) -> None:
        """Start the probes if they are due, given the other `hosts` and the `devices` of each agent."""
        is_changed = hosts != self._hosts or devices != self._devices
        self._hosts = frozenset(hosts)
        self._devices = devices
        if is_changed or now >= self._probed_at + self._interval_s(now):
            self._wake.set()

    def hurry(self) -> None:
        """Probe at once."""
        self._wake.set()

    def _interval_s(self, now: float) -> float:
        election = self._election
        reachability = self._reachability
        silences = [election.silence_s(host, now) for host in election.rivals()]
        is_rival_suspected = any(SUSPECT_S <= silence_s < DOWN_S for silence_s in silences)
        if is_rival_suspected or election.needs_probes(now):
            return HEARTBEAT_S
        is_host_down_or_nearly = any(election.silence_s(host, now) >= DOWN_S - RETURN_S for host in self._hosts)
        if is_host_down_or_nearly:
            return HEARTBEAT_S if election.is_isolated(now) else RETURN_S
        if self._is_metered:  # its router may be at the other end of the line
            return IDLE_PROBE_S
        if election.heartbeat.leads or not reachability.names:
            return RETURN_S
        has_network_fault = election.is_any_device_lost or reachability.has_failures or reachability.is_lossy
        return RETURN_S if has_network_fault else IDLE_PROBE_S

    async def run(self) -> None:
        """Probe whenever that is due, until cancelled."""
        while True:
            await self._wake.wait()
            self._wake.clear()
            self._probed_at = self._now()
            witnesses = self._witnesses()
            answering = self._reachability.answering
            async with anyio.create_task_group() as tasks:
                for witness in witnesses:
                    tasks.start_soon(self._probe, witness)
                if nearest := next((witness for witness in witnesses if witness in answering), None):
                    tasks.start_soon(self._measure_loss, nearest)

    def _witnesses(self) -> list[str]:
        """Return the witnesses to probe, the routers first."""
        now = self._now()
        devices = sorted({device for own in self._devices.values() for device in own})
        listed = self._network.witnesses(devices, self._reachability.names) if self._hosts else ()
        distinct = list(dict.fromkeys(listed))[:MAX_WITNESSES]
        return self._reachability.to_probe(distinct, now, are_all_heard=self._are_all_rivals_heard(now))

    async def _probe(self, witness: str) -> None:
        has_answered = await self._network.answers(witness)
        is_routine = has_answered and witness in self._reachability.answering and self._is_calm()
        is_back = self._reachability.probed(witness, has_answered, self._now())
        if not is_routine:
            self._on_result(is_back)

    async def _measure_loss(self, witness: str) -> None:
        self._reachability.measured(await self._network.count_answers(witness, BURST), self._now())

    def _is_calm(self) -> bool:
        """Return True if no decision waits for an answer."""
        return not self._election.is_any_device_lost and self._are_all_rivals_heard(self._now())

    def _are_all_rivals_heard(self, now: float) -> bool:
        return all(self._election.silence_s(host, now) < SUSPECT_S for host in self._election.rivals())
