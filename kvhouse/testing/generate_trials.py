"""Random houses that go into a trial and out of it at any moment. Pure: a seed determines the text."""

from __future__ import annotations

import random
from collections.abc import Iterator

from .generate import Author
from .scenario import CHECK


def generate(seed: int) -> str:
    """Return a house on one host, whose outputs change their owner while things are in progress."""
    return "\n".join(_WithTrials(random.Random(f"trials {seed}")).lines()) + "\n"


class _WithTrials(Author):
    def __init__(self, rng: random.Random) -> None:
        super().__init__(rng)
        self._hosts = self._hosts[:1]
        del self._programs[1:]
        self._devices["box"] = "modbus"  # a trial does not start GPIO
        self._outputs: list[str] = []
        self._handed_over: set[str] | None = None
        """None while there is no trial."""

    def lines(self) -> Iterator[str]:
        """Yield the steps."""
        rng = self._rng
        yield from self._build()
        yield "run 16 s"
        for _ in range(rng.randint(5, 8)):
            yield from self._live(rng.randint(1, 3), (1, 4, 4, 9, 20))
            if rng.random() < 0.15:
                yield from self._fault()
            yield self._change_of_owner()
            yield f"run {rng.choice((1, 9, 9, 35))} s"
            yield "mend"
        if self._handed_over is not None:
            yield "trial ends"
        yield CHECK

    def _parts(self) -> list[str]:
        parts = (self._plain_lamp, self._heater, self._door, self._old_stairs, self._valve)
        lines = [line for part in self._rng.sample(parts, 2) for line in part()]
        self._outputs = [line.split()[1] for line in lines if line.startswith(("relay ", "action "))]
        return lines

    def _plain_lamp(self) -> Iterator[str]:
        yield self._contact("home.motion")
        yield self._relay("home.lamp")
        yield "rule home.lamp follows home.motion"
        self._deeds.append("try hold home.lamp ? for 60 s on @")

    def _old_stairs(self) -> Iterator[str]:
        yield self._wire("contact", "home.button")
        yield self._wire("relay", "home.stairs", device="bus")
        yield "rule home.stairs runs 30 s at home.button"
        self._deeds.extend(["press home.button"] * 3)

    def _valve(self) -> Iterator[str]:
        yield self._wire("relay", "home.valve", "{fail_safe: false}")
        self._deeds.extend(["try set home.valve true for 20 s on @", "try set home.valve true on @"])

    def _live(self, count: int, pauses_s: tuple[int, ...]) -> Iterator[str]:
        for line in super()._live(count, pauses_s):
            yield line
            is_old_controllers = self._handed_over is not None and "home.stairs" not in self._handed_over
            if line == "press home.button" and is_old_controllers:
                yield "turn home.stairs true"  # the wall switch stands for the old controller

    def _change_of_owner(self) -> str:
        if self._handed_over is None:
            self._handed_over = set()
            return "trial starts"
        if self._rng.random() < 0.2:
            self._handed_over = None
            return "trial ends"
        output = self._rng.choice(self._outputs)
        self._handed_over ^= {output}
        return f"hand over {output}" if output in self._handed_over else f"take back {output}"

    def _fault(self) -> list[str]:
        rng = self._rng
        agent = rng.choice([program for program in self._programs if "/" in program])
        host = self._hosts[0]
        return rng.choice(
            (
                [f"restart {agent}"],
                [f"kill {agent}", f"start {agent}"],
                [f"stop {agent}"],
                ["cut bus"],
                [f"power off {host}", f"power on {host}", "run 9 s"],
            )
        )
