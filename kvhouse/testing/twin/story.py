"""Splits a scenario into its house and its inputs, and writes it again with a fault. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection
from datetime import datetime, timedelta
from itertools import accumulate, zip_longest
from typing import Final, NamedTuple, Self

from kvnode.data.text.times import parse_duration

from .faults import Fault
from .law import RECOVERY_S, SLACK_S, Exceptions, Period

STANDBY: Final = "standby"
CABIN: Final = "cabin"
SENSORS: Final = "sensors"
FIRST_BEAT_S: Final = 60.0
"""The house has been built by then."""
LEAD_IN_S: Final = 20.0
"""The time before a gap, in which a fault across an input begins."""
SHORT_FAULT_S: Final = 60.0
"""All faults up to this length share one twin."""
WATCH_S: Final = RECOVERY_S + SLACK_S + 5
CHECK_S: Final = 6.0
"""A check separates two inputs by this long, so that a polled device is read in between."""
_EXCEPTIONS: Final = ("# may rest:", "# may close late:", "# computed:", "# timed:", "# may come twice:")
_PEOPLE: Final = ("set ", "hold ", "release ", "send ", "answer ")
_INPUT: Final = re.compile(r"(set|hold|release|send|answer|phone|turn|press) .*|pulse .* times")
_WAIT: Final = re.compile(r"(?:run|within) (\d[\d.]* ?[a-z]+)")
_SENSOR: Final = re.compile(r"((?:contact|sensor) \S+ on )\S+")
_CONTROLLER: Final = re.compile(r"agent (ems|schedule|battery|heat|pid) ")
_DEVICE: Final = re.compile(r"device (\S+) (\S+) on \S+")


class Beat(NamedTuple):
    """Inputs that come together, and the time until the next ones."""

    lines: tuple[str, ...]
    gap_s: float

    @property
    def replaced(self) -> set[str]:
        """The paths that get several values at once."""
        paths = [line.split()[1] for line in self.lines]
        return {path for path in paths if paths.count(path) > 1}


class Trial(NamedTuple):
    """The scenarios of two houses that get the same inputs at the same times."""

    twin: str
    faulty: str
    periods: list[Period]


class Story(NamedTuple):
    """The `building` steps of a house on the host `lead`, and its inputs. Its own faults and checks are left out."""

    lead: str
    building: list[str]
    beats: list[Beat]
    exceptions: Exceptions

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
            elif step.startswith("expect "):
                beats[-1] = beats[-1]._replace(gap_s=max(beats[-1].gap_s, CHECK_S))
            elif _INPUT.fullmatch(step) and beats[-1].gap_s:
                beats.append(Beat((step,), 0.0))
            elif _INPUT.fullmatch(step):
                beats[-1] = Beat((*beats[-1].lines, step), 0.0)
        exceptions = Exceptions(*(_named_after(label, lines) for label in _EXCEPTIONS))
        return cls(hosts[0], [_prepared(line) for line in lines[: agents[-1]]], beats, exceptions)

    def beside(self, other: Story) -> Story:
        """Return a story in which both happen in one house, beat by beat. Their dates must not differ."""
        lines = dict.fromkeys([*self.building, *other.building])
        building = sorted(lines, key=lambda line: (not line.startswith("date "), line.startswith("agent ")))
        pairs = zip_longest(self.beats, other.beats, fillvalue=Beat((), 0.0))
        beats = [Beat((*own.lines, *its.lines), max(own.gap_s, its.gap_s)) for own, its in pairs]
        exceptions = Exceptions(*map(frozenset.union, self.exceptions, other.exceptions))
        return Story(self.lead, building, beats, exceptions)

    def trial(self, fault: Fault, gaps: Collection[int] | None = None) -> Trial:
        """Place a fault in the gaps after these beats, or after all. They are stretched to hold it, in the twin too."""
        gaps = self._gaps() if gaps is None else sorted(gaps)
        if not self._can_have(fault):
            return Trial("", "", [])
        begins_s, _ = fault.steps[0]
        heals_s, _ = fault.steps[-1]
        least_s = {gap - 1: LEAD_IN_S for gap in gaps} | {len(self.beats) - 1: WATCH_S}
        least_s |= dict.fromkeys(gaps, max(heals_s, SHORT_FAULT_S) + WATCH_S)
        lengths = (max(beat.gap_s, least_s.get(number, 0.0)) for number, beat in enumerate(self.beats))
        times = list(accumulate(lengths, initial=FIRST_BEAT_S))
        if fault.is_deaf:
            gaps = [gap for gap in gaps if not any(map(self._is_press, self.beats[gap].lines))]
        if fault.is_blind:
            gaps = [gap for gap in gaps if not self.beats[gap].replaced]
        with_devices = self._replace(lead=CABIN) if fault.site else self
        faulty = with_devices._inputs(
            times, gaps, self._named(fault.desk), heals_s + RECOVERY_S if fault.is_deaf else 0.0
        )
        periods = []
        for gap, next_gap in zip_longest(gaps, gaps[1:]):
            faulty += [(times[gap] + after_s, self._named(line)) for after_s, line in fault.steps]
            end = times[-1] if next_gap is None else times[next_gap] + max(begins_s, 0)
            faulty.append((times[gap] + max(heals_s, SHORT_FAULT_S) + WATCH_S - 1, "look"))
            if fault.has_step("{sensors}"):  # to see when their agent has found them again
                faulty += [(times[gap] + heals_s + after_s, "look") for after_s in range(int(RECOVERY_S))]
            periods.append(
                Period(
                    begin=times[gap] + begins_s,
                    healed=times[gap] + heals_s,
                    end=end,
                    is_blind=fault.is_blind,
                    lacks_sensors=fault.has_step("cut {"),
                    lacks_time_server=fault.has_step("time server"),
                    is_edit=fault.is_edit,
                    has_new_plugs=fault.has_step("replace all plugs"),
                    has_two_leads=self._has_two_leads(fault),
                )
            )
        return Trial(
            _scenario(self.building, self._inputs(times, (), self.lead), times[-1]) + "\nexpect no errors but unused",
            _scenario(self._building_for(fault), faulty, times[-1]),
            periods,
        )

    def _can_have(self, fault: Fault) -> bool:
        _, kind = self._first_device()
        if fault.has_step("{sensors}") and not any(map(_SENSOR.match, self.building)):
            return False
        if fault.has_step("controllers") and not any(map(_CONTROLLER.match, self.building)):
            return False
        return fault.bus in (None, kind) and not (kind == "gpio" and fault.has_step("cut {"))

    def _has_two_leads(self, fault: Fault) -> bool:
        """Return True if each side of a split has a witness: the router, or a device that an agent connects to."""
        _, kind = self._first_device()
        return fault.has_step("sharing router") or (fault.has_step("split off") and kind not in ("mqtt", "gpio"))

    def _building_for(self, fault: Fault) -> list[str]:
        if fault.site:
            return self._at_site(fault.site)
        if fault.has_standby:
            return self._with_standby()
        if not fault.has_step("{sensors}"):
            return self.building
        lines = []
        for line in self.building:
            lines.append(_SENSOR.sub(rf"\1{SENSORS}", line) if _SENSOR.match(line) else line)
            if line.startswith("hosts "):
                lines.append(f"device {SENSORS} {self._first_device()[1]} on {self.lead}")
        return lines

    def _gaps(self) -> list[int]:
        """The time before the first input counts as a gap if the scenario waits there."""
        begins_with_input = len(self.beats) > 1 and self.beats[0].gap_s <= CHECK_S
        return list(range(1 if begins_with_input else 0, len(self.beats)))

    def _inputs(
        self, times: list[float], gaps: Collection[int], desk: str, deaf_s: float = 0.0
    ) -> list[tuple[float, str]]:
        """Return the inputs with their times. In these gaps, people are at `desk`, and devices away for `deaf_s`.

        A split may drop a door's command, or a value that is replaced at once. The story would then be another. So
        both are given at the lead, and the door's command only once its device is back.
        """
        inputs = []
        for number, beat in enumerate(self.beats):
            for line in beat.lines:
                time = times[number]
                if not line.startswith(_PEOPLE):
                    inputs.append((time, line))
                    continue
                path = line.split()[1]
                host = self.lead
                if number in gaps and self._is_door(path):
                    time += deaf_s
                elif number in gaps and path not in beat.replaced:
                    host = desk
                inputs.append((time, f"meanwhile {line} on {host}"))
        return inputs

    def _is_press(self, line: str) -> bool:
        """Return True for a button or a wall switch. The story would be another if nobody heard it."""
        verb, path, *_ = line.split()
        is_wall_switch = verb == "turn" and any(step.startswith(f"relay {path} ") for step in self.building)
        is_button = any(f"{path} " in step and "kind: button" in step for step in self.building)
        return verb == "press" or is_wall_switch or is_button

    def _is_door(self, path: str) -> bool:
        door = re.compile(rf"(action|door|pulse) {re.escape(path)} |{re.escape(path)} .*type: door")
        return any(map(door.search, self.building))

    def _first_device(self) -> tuple[str, str]:
        """Return its name and its kind."""
        device = next(filter(None, map(_DEVICE.fullmatch, self.building)))
        return device[1], device[2]

    def _named(self, line: str) -> str:
        name, kind = self._first_device()
        return line.format(
            lead=self.lead, standby=STANDBY, cabin=CABIN, device=name, driver=f"{kind}/{name}", sensors=SENSORS
        )

    def _at_site(self, site: str) -> list[str]:
        """Move all but the phones to a remote host. Its view names only its agents, and the tops of their values."""
        lines = []
        view = {"home"}
        for line in self.building:
            match line.split():
                case ["device", name, kind, "on", _] | ["agent", kind, name, "on", _] if kind != "notify":
                    lines.append(f"{line.removesuffix(self.lead)}{CABIN}")
                    view.add(f"agent.{kind}.{name}")
                case ["address"]:
                    pass  # the devices dial the remote host
                case [_, path, "on", *_]:
                    lines.append(line)
                    view.add(path.partition(".")[0])
                    if "serial" in site:  # a set at the lead is a command only after the declaration has arrived
                        lines.append("run 1 s")
                case _:
                    lines.append(line)
        setting = site.format(lead=self.lead, view=" ".join(sorted(view)))
        lines.insert(lines.index(f"hosts {self.lead}") + 1, f"site {CABIN} {setting}")
        return lines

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


def _named_after(label: str, lines: list[str]) -> frozenset[str]:
    return frozenset(path for line in lines if line.startswith(label) for path in line.removeprefix(label).split())


def _prepared(line: str) -> str:
    """Let the first beat come at the scenario's date, and keep the house's own errors off its phones."""
    if re.fullmatch(r"inbox \S+ on \S+", line):
        return f"{line} {{errors: false}}"
    if not line.startswith("date "):
        return line
    start = datetime.fromisoformat(line.removeprefix("date ")) - timedelta(seconds=FIRST_BEAT_S)
    return f"date {start.isoformat()}"


def _scenario(building: list[str], steps: list[tuple[float, str]], end: float) -> str:
    """Write a scenario in which the agents start once the first values have been read, whatever the house's layout."""
    lines = list(building)
    first_agent = next(number for number, line in enumerate(lines) if line.startswith("agent "))
    lines.insert(first_agent, f"run {CHECK_S:.0f} s")
    for time, line in sorted(steps, key=lambda step: step[0]):
        lines += [f"run until {time:.1f} s", line]
    return "\n".join([*lines, f"run until {end:.1f} s"])
