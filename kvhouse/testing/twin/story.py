"""Splits a scenario into its house and its inputs, and writes it again with a fault. Pure."""

from __future__ import annotations

import re
from typing import Final, NamedTuple, Self

from kvnode.data.text.times import parse_duration

from .faults import Fault
from .law import SETTLE_S, SLACK_S, Period

STANDBY: Final = "standby"
FIRST_BEAT_S: Final = 60.0
"""The house has been built by then."""
LEAD_IN_S: Final = 30.0
"""The time before the gap, in which a fault across an input begins."""
SHORT_FAULT_S: Final = 60.0
"""All faults up to this length share one twin."""
_PEOPLE: Final = ("set ", "hold ", "release ", "send ")
_INPUT: Final = re.compile(r"(set|hold|release|send|turn|press) .*|pulse .* times")
_WAIT: Final = re.compile(r"(?:run|within) (\d[\d.]* ?[a-z]+)")
_DEVICE: Final = re.compile(r"device (\S+) (\S+) on \S+")
_MAY_REST: Final = "# may rest:"


class Beat(NamedTuple):
    """Inputs that come together, and the time until the next ones."""

    lines: tuple[str, ...]
    gap_s: float


class Trial(NamedTuple):
    """The scenarios of two houses that get the same inputs at the same times."""

    twin: str
    faulty: str
    period: Period


class Story(NamedTuple):
    """The `building` steps of a house on the host `lead`, and its inputs. Its own faults and checks are left out."""

    lead: str
    building: list[str]
    beats: list[Beat]
    may_rest: frozenset[str]
    """The outputs that a fault may leave off, since a rule that is stopped undoes what its run has begun."""

    @classmethod
    def parse(cls, text: str) -> Self:
        """Read a scenario. Its house is complete with its last agent. Raises ValueError."""
        lines = [line.strip() for line in text.splitlines()]
        hosts = [host for line in lines if line.startswith("hosts ") for host in line.split()[1:]]
        agents = [number for number, line in enumerate(lines, 1) if line.startswith("agent ")]
        if len(hosts) != 1 or not agents or not any(map(_DEVICE.fullmatch, lines)):
            raise ValueError("a twin needs a scenario with one host, a device and the agent rules/house")
        beats = [Beat((), 1.0)]
        for line in lines[agents[-1] :]:
            step = line.removeprefix("try ").removesuffix(f" on {hosts[0]}")
            if wait := _WAIT.match(step):
                beats[-1] = beats[-1]._replace(gap_s=beats[-1].gap_s + parse_duration(wait[1]))
            elif _INPUT.fullmatch(step) and beats[-1].gap_s:
                beats.append(Beat((step,), 0.0))
            elif _INPUT.fullmatch(step):
                beats[-1] = Beat((*beats[-1].lines, step), 0.0)
        resting = (line.removeprefix(_MAY_REST).split() for line in lines if line.startswith(_MAY_REST))
        return cls(hosts[0], lines[: agents[-1]], beats, frozenset().union(*resting))

    def trial(self, fault: Fault, gap: int) -> Trial:
        """Place a fault in the gap after a beat. That gap is stretched to hold it, in the twin too."""
        heals_s = fault.steps[-1][0]
        watch_s = SETTLE_S + SLACK_S + 10
        least_s = {len(self.beats) - 1: watch_s, gap - 1: LEAD_IN_S, gap: max(heals_s, SHORT_FAULT_S) + watch_s}
        times = [FIRST_BEAT_S]
        for number, beat in enumerate(self.beats):
            times.append(times[-1] + max(beat.gap_s, least_s.get(number, 0.0)))
        sound = self._inputs(times, gap, self.lead)
        faulty = self._inputs(times, gap, self._named(fault.desk))
        faulty += [(times[gap] + after_s, self._named(line)) for after_s, line in fault.steps]
        return Trial(
            _scenario(self.building, sound, times[-1]) + "\nexpect no errors",
            _scenario(self._with_standby() if fault.has_standby else self.building, faulty, times[-1]),
            Period(times[gap] + fault.steps[0][0], times[gap] + heals_s, times[-1]),
        )

    def _inputs(self, times: list[float], gap: int, desk: str) -> list[tuple[float, str]]:
        inputs = []
        for number, beat in enumerate(self.beats):
            host = desk if number == gap else self.lead
            for line in beat.lines:
                inputs.append((times[number], f"try {line} on {host}" if line.startswith(_PEOPLE) else line))
        return inputs

    def _named(self, line: str) -> str:
        name, kind = next(filter(None, map(_DEVICE.fullmatch, self.building))).groups()
        return line.format(lead=self.lead, standby=STANDBY, driver=f"{kind}/{name}")

    def _with_standby(self) -> list[str]:
        lines = []
        standbys = []
        for line in self.building:
            device = _DEVICE.fullmatch(line)
            if line.startswith("hosts "):
                lines += [f"{line} {STANDBY}", "router", "address"]
            elif line not in ("router", "address"):
                lines.append(line)
            if line.startswith("agent "):
                standbys.append(f"{line.removesuffix(self.lead)}{STANDBY}")
            elif device is not None and device[2] != "gpio":
                standbys.append(f"agent {device[2]} {device[1]} on {STANDBY}")
        return [*lines, *standbys]


def _scenario(building: list[str], steps: list[tuple[float, str]], end: float) -> str:
    lines = list(building)
    for time, line in sorted(steps, key=lambda step: step[0]):
        lines += [f"run until {time:.1f} s", line]
    return "\n".join([*lines, f"run until {end:.1f} s"])
