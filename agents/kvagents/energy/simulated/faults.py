"""Fault injection for simulated sensors. Pure."""

from __future__ import annotations

import math
import re
from collections import deque
from collections.abc import Collection, Iterable, Mapping
from typing import Any, Final, NamedTuple, Self

from kvnode.client import ABSENT
from kvnode.data.text.times import parse_duration

KINDS: Final = ("frozen", "stuck", "dropped", "inverted")
_FORM: Final = re.compile(r"home\.(?P<name>[\w.]+)=(?P<kind>[^@]+)(@(?P<start>[^+]+)(\+(?P<length>.+))?)?")


class Fault(NamedTuple):
    """A ``frozen`` sensor falls silent, a ``stuck`` one repeats itself, a ``dropped`` one vanishes, an ``inverted`` one
    has the wrong sign. A number as `kind` is reported instead of the truth. Times count from the start of the run.
    """

    name: str
    kind: str | float
    start_s: float = 0.0
    end_s: float = math.inf

    @classmethod
    def parse(cls, text: str, sensors: Collection[str]) -> Self:
        """Read ``PATH=KIND@START+LENGTH``. Raises ValueError."""
        found = _FORM.fullmatch(text.strip())
        if found is None:
            raise ValueError(f"expected a fault such as home.grid.power=frozen@2d+10min, not {text!r}")
        if found["name"] not in sensors:
            raise ValueError(f"no sensor home.{found['name']}; there are home.{', home.'.join(sensors)}")
        try:
            kind = found["kind"] if found["kind"] in KINDS else float(found["kind"])
        except ValueError:
            raise ValueError(f"unknown fault {found['kind']!r}; use {', '.join(KINDS)}, nan or a number") from None
        start_s = parse_duration(found["start"] or 0)
        return cls(
            found["name"], kind, start_s, start_s + parse_duration(found["length"]) if found["length"] else math.inf
        )


class ReadTiming(NamedTuple):
    """A device is read every `period_s`, and each reading arrives `late_s` later."""

    period_s: float
    late_s: float = 0.0


class Sensors:
    """Applies faults and delays to the plant's readings. `timings` names devices, such as ``grid``."""

    def __init__(self, faults: Iterable[Fault] = (), timings: Mapping[str, ReadTiming] | None = None) -> None:
        self._timings: Final = timings or {}
        self._read_at: Final = dict.fromkeys(self._timings, -math.inf)
        self._under_way: Final = {device: deque[tuple[float, dict[str, Any]]]() for device in self._timings}
        self.faults: Final = list(faults)
        self._last: dict[str, Any] = {}

    def report(self, truth: Mapping[str, Any], elapsed_s: float) -> dict[str, Any]:
        """The values to write; ABSENT deletes an entry."""
        reported = dict(truth)
        for name, kind, start_s, end_s in self.faults:
            if not start_s <= elapsed_s < end_s:
                continue
            if kind == "frozen":
                reported.pop(name, None)
            else:
                faulty = {"stuck": self._last.get(name, truth[name]), "dropped": ABSENT, "inverted": -truth[name]}
                reported[name] = faulty[kind] if isinstance(kind, str) else kind
        self._last = reported
        return self._delayed(reported, elapsed_s)

    def _delayed(self, readings: Mapping[str, Any], elapsed_s: float) -> dict[str, Any]:
        arrived = {name: value for name, value in readings.items() if name.partition(".")[0] not in self._timings}
        for device, (period_s, late_s) in self._timings.items():
            under_way = self._under_way[device]
            if elapsed_s >= self._read_at[device] + period_s:
                self._read_at[device] = elapsed_s
                own = {name: value for name, value in readings.items() if name.partition(".")[0] == device}
                under_way.append((elapsed_s + late_s, own))
            while under_way and under_way[0][0] <= elapsed_s:
                arrived |= under_way.popleft()[1]
        return arrived
