"""The faults that a house must outlive, as steps of a scenario. Pure."""

from __future__ import annotations

from typing import Final, NamedTuple

from kvnode.data.clock import SERVER_WAIT_S

ABSENCE_S: Final = 180
"""The time for which a device is away. It outlasts a command, and makes a rule give up its sensor."""
LONG_S: Final = 1200
"""The length of a long power cut. It exceeds the time for which a rule makes up for a step."""


class Fault(NamedTuple):
    """Steps, each with its time after the input that opens the gap. The last one heals the house.

    They name the ``{lead}``, its ``{standby}``, the first ``{device}``, and its agent, the ``{driver}``. A step with
    ``{sensors}`` concerns a device of its own, to which the story's inputs are then wired.
    """

    steps: tuple[tuple[float, str], ...]
    has_standby: bool = False
    desk: str = "{lead}"
    """The host at which people give that input."""
    is_deaf: bool = False
    """True if no host that hears the devices may be the lead during that input."""
    is_blind: bool = False
    """True if a host that has missed that input runs the house alone."""
    bus: str | None = None
    """The only kind of device that can have it."""
    is_edit: bool = False
    """True if it only edits the rules. Each device must then get the very writes of its twin."""
    site: str = ""
    """The setting of a host ``{cabin}``, to which the devices and their rules are moved. Phones stay with the lead."""

    def has_step(self, words: str) -> bool:
        """Return True if one of its steps has these words."""
        return any(words in line for _, line in self.steps)


def _restart(verb: str, program: str) -> Fault:
    return Fault(((15, f"{verb} {program}"), (20, f"start {program}")))


def _edit(step: str) -> Fault:
    """Edit just before an input, during the reaction to it, and during a delay."""
    return Fault(tuple((time, step) for time in (-0.2, 0.1, 2, 15, 45)), is_edit=True)


def _absence(device: str, length_s: int) -> Fault:
    return Fault(((15, f"cut {device}"), (15 + length_s, f"heal {device}")))


def _handover(slow: str, away: str) -> Fault:
    """Move the lead once the readings are old. Real agents start at different speeds, so one is `slow`."""
    there = ((75, f"slow {slow}@{{standby}} by 200 ms"), (75, away))
    back = ((90, "mend"), (92, "entry @.lead.chosen {lead}"), (105, "look"))
    return Fault((*there, *back), has_standby=True, bus="mqtt")


def _power_cut(length_s: int, clock: str = "right") -> Fault:
    boot_s = 15 + length_s
    return Fault(
        (
            (15, "power off {lead}"),
            (boot_s, f"clock of {{lead}} is {clock}"),
            (boot_s, "power on {lead}"),
            (boot_s + 20, "clock of {lead} is right"),
        )
    )


_SITES: Final = {"metered": "metered", "view": "metered with view {view}", "serial": "by serial line to {lead}"}
_AT_A_SITE: Final = {
    "cut": ((15, "power off {cabin}"), (40, "power on {cabin}")),
    "line-lost": ((-10, "cut {cabin}"), (45, "heal")),
    "line-lost-and-cut": ((-10, "cut {cabin}"), (15, "power off {cabin}"), (40, "power on {cabin}"), (60, "heal")),
}

FAULTS: Final = {
    "rules-killed": _restart("kill", "rules/house"),
    "rules-stopped": _restart("stop", "rules/house"),
    "renamed": _edit("rename all rules"),
    "reranked": _edit("raise all ranks"),
    "rooms-renamed": Fault(((15, "rename all rooms"), (30, "look"))),
    "rooms-renamed-in-a-stop": Fault(((15, "stop rules/house"), (17, "rename all rooms"), (30, "start rules/house"))),
    "plugs-replaced": Fault(((15, "replace all plugs"), (30, "look"))),
    "plugs-replaced-in-a-stop": Fault(((15, "stop {driver}"), (17, "replace all plugs"), (20, "start {driver}"))),
    "controllers-edited": Fault(tuple((time, "edit all controllers") for time in (2, 15, 45))),
    "renamed-in-a-stop": Fault(((15, "stop rules/house"), (17, "rename all rules"), (20, "start rules/house"))),
    "renamed-as-the-lead-dies": Fault(
        ((15, "rename all rules"), (15, "power off {lead}"), (40, "power on {lead}")), has_standby=True
    ),
    "upgrade": Fault(((15, "{device} redials after 20 s"), (45, "shut down {lead}"), (52, "mend"), (66, "look"))),
    "driver-killed": _restart("kill", "{driver}"),
    "node-killed": _restart("kill", "node@{lead}"),
    "cut-short": _power_cut(25),
    "cut-1970": _power_cut(25, "1970-01-01"),
    "cut-long": _power_cut(LONG_S),
    "cut-long-old-clock": _power_cut(LONG_S, f"{LONG_S} s behind"),
    "cut-no-time-server": Fault(
        (
            (15, "time server of {lead} is away"),
            (15, "power off {lead}"),
            (25, "power on {lead}"),
            (25 + SERVER_WAIT_S + 5, "time server of {lead} is back"),
        )
    ),
    "cut-sleeping-contacts": Fault(
        (
            (15, "{device} sleeps"),
            (15, "power off {lead}"),
            (25, "power on {lead}"),
            (15 + ABSENCE_S, "{device} wakes"),
        ),
        bus="mqtt",
    ),
    "device-lost": _absence("{device}", ABSENCE_S),
    "device-lost-long": _absence("{device}", LONG_S),
    "sensors-lost": _absence("{sensors}", ABSENCE_S),
    "blackout": Fault(((15, "power off {lead} {standby}"), (40, "power on {lead} {standby}")), has_standby=True),
    "lead-dies": Fault(((15, "power off {lead}"), (40, "power on {lead}")), has_standby=True),
    "handed-over": _handover("rules/house", "entry @.lead.chosen {standby}"),
    "lead-restarted": _handover("{driver}", "shut down {lead}"),
    "two-leads": Fault(((15, "split off {standby}, sharing router"), (60, "heal")), has_standby=True),
    "two-leads-across-an-input": Fault(
        ((-18, "split off {standby}, sharing router"), (7, "heal")), has_standby=True, desk="{standby}"
    ),
    "split-across-an-input": Fault(
        ((-18, "split off {standby} router"), (7, "heal")), has_standby=True, desk="{standby}", is_deaf=True
    ),
    "standby-first": Fault(
        ((-10, "power off {standby}"), (15, "power off {lead}"), (20, "power on {standby}"), (60, "power on {lead}")),
        has_standby=True,
        is_blind=True,
    ),
    **{
        f"{setting}-{name}": Fault(steps, desk="{cabin}", site=site)
        for setting, site in _SITES.items()
        for name, steps in _AT_A_SITE.items()
    },
}
