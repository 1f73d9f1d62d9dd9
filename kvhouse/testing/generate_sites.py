"""Random houses with a remote host: a metered one, one with a view, or one behind a serial line. Pure."""

from __future__ import annotations

import random
from collections.abc import Iterator
from typing import Final

from .generate import Author

HOME: Final = "attic"
CABIN: Final = "cabin"
_SETTINGS: Final = ("metered", "with view {view}", f"by serial line to {HOME}")


def generate(seed: int) -> str:
    """Return a house with a cabin. The three settings take turns."""
    return "\n".join(_SiteAuthor(random.Random(seed), _SETTINGS[seed % len(_SETTINGS)]).lines()) + "\n"


class _SiteAuthor(Author):
    """The devices are at the cabin, and the phone is at home. The rules run at either."""

    def __init__(self, rng: random.Random, setting: str) -> None:
        super().__init__(rng)
        self._setting: Final = setting
        self._hosts = (HOME, CABIN)
        self._programs[:] = [f"node@{host}" for host in self._hosts]

    def _build(self) -> Iterator[str]:
        rules_host = self._rng.choice((HOME, CABIN, CABIN))
        view = ["home", *(f"agent.{kind}.{name}" for name, kind in self._devices.items())]
        if rules_host == CABIN:
            view.append("agent.rules.house")
        yield f"hosts {HOME}"
        yield f"site {CABIN} {self._setting.format(view=' '.join(view))}"
        for name, kind in self._devices.items():
            self._agents[name] = f"{kind}/{name}@{CABIN}"
            self._programs.append(self._agents[name])
            yield f"device {name} {kind} on {CABIN}"
        for part in self._rng.sample([self._lamp, self._heater, self._door, self._stairs, self._pump, self._meters], 2):
            yield from part()
        yield from self._alarm()
        self._programs.append(f"rules/house@{rules_host}")
        yield f"agent rules house on {rules_host}"

    def _alarm(self) -> Iterator[str]:
        yield f"device phone notify on {HOME}"
        yield "inbox home.notify on phone {errors: false}"
        yield self._wire("contact", "home.frost")
        yield "rule home.notify announces home.frost"
        self._deeds.append("press home.frost")
        self._mishaps.append(["recover", f"cut {CABIN}", "press home.frost", "run 30 s"])
        self._mishaps.append(["recover", "run 9 s", f"cut {CABIN}", f"send home.notify leak on {CABIN}", "run 30 s"])
