"""Random houses in which agents run on every host, and hosts come and go. Pure: a seed determines the text."""

from __future__ import annotations

import random
from collections.abc import Iterator

from .generate import HOSTS, Author


def generate(seed: int) -> str:
    """Return a house like those of :func:`.generate.generate`, with standbys, and mostly with a router."""
    return "\n".join(_WithStandbys(random.Random(f"standbys {seed}")).lines()) + "\n"


class _WithStandbys(Author):
    def __init__(self, rng: random.Random) -> None:
        super().__init__(rng)
        self._hosts = HOSTS[: rng.choice((2, 2, 3))]
        self._programs[:] = [f"node@{host}" for host in self._hosts]
        self._devices["box"] = rng.choice(("gpio", "modbus", "knx"))
        self._has_router = rng.random() < 0.8

    def _build(self) -> Iterator[str]:
        for line in super()._build():
            yield f"agent rules house on {' '.join(self._hosts)}" if line.startswith("agent rules ") else line
            if line.startswith("hosts ") and self._has_router:
                yield "router"
        for name, kind in self._devices.items():
            others = [host for host in self._hosts if not self._agents[name].endswith(f"@{host}")]
            if kind != "gpio":
                self._programs.extend(f"{kind}/{name}@{host}" for host in others)
                yield f"agent {kind} {name} on {' '.join(others)}"

    def _fault(self) -> list[str]:
        rng = self._rng
        host, pause = rng.choice(self._hosts), f"run {rng.choice((2, 4, 9, 40, 90))} s"
        others = [name for name, kind in self._devices.items() if kind != "gpio"] + ["router"] * self._has_router
        side = " ".join([host, *rng.sample(others, rng.randint(1, len(others)))])
        reboot = ["power off router", pause, "power on router"] if self._has_router else [f"unplug {host}"]
        return rng.choice(
            (
                [f"unplug {host}"],
                [f"unplug {host}", pause],
                [f"power off {host}", pause],
                [f"suspend {host}", pause],
                [f"split off {side}", pause],
                [f"power off {host}", pause, f"new card in {host}"],
                reboot,
                super()._fault(),
                super()._fault(),
            )
        )
