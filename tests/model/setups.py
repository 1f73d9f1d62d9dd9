"""The small houses that the search explores: one device, a few rules that set it, and a safety rule."""

from __future__ import annotations

from typing import Any, NamedTuple

STEP_S = 150
"""The quiet time after each event. By then, a command has expired and a door has arrived."""
FOR_S = 820
LINGER_S = 980
HOUR_S = 3600
RUN_S = 4270
HOLD_S = 4880
HANDS_S = 5620
HOURS = 16
"""Rules that follow the clock act at each full hour, up to this one."""
OUTPUT = "home.thing"


class Device(NamedTuple):
    """A kind of output, and the values that each party gives it."""

    kind: str
    at_first: Any
    safe: Any
    by_hand: tuple[Any, ...]
    by_rules: tuple[tuple[Any, Any], ...]
    """The first and the second value of the rules a, b and c."""
    after_power_cut: Any = None
    """None if it keeps its value."""
    has_level: bool = False
    """True for a dimmer, which takes a number at its brightness."""
    is_entrance: bool = False
    fail_safe: Any = None
    restore: bool = False
    contacts: int = 0
    """The number of contacts, for a door that a relay moves."""

    def part_for(self, value: Any) -> str:
        return "brightness" if self.has_level and not isinstance(value, bool) else ""

    def path_for(self, value: Any) -> str:
        return f"{OUTPUT}.{self.part_for(value)}".rstrip(".")

    @property
    def is_pulse(self) -> bool:
        return self.is_entrance and self.kind == "switch"


_ON_OFF = ((True, False), (False, True), (True, False))
_SETPOINT = Device("setpoint", 21, 5, (25,), ((8, 9), (17, 18), (12, 13)), after_power_cut=20)
_LAMP = Device("light", False, False, (True, False), _ON_OFF, after_power_cut=False)
_DOOR = Device("cover", 0, 0, (100, 0), ((100, 0), (0, 100), (100, 0)), is_entrance=True)
DEVICES = {
    "setpoint": _SETPOINT,
    "valve": _SETPOINT._replace(fail_safe=3),
    "restored": _SETPOINT._replace(restore=True),
    "lamp": _LAMP,
    "dimmer": _LAMP._replace(has_level=True, by_hand=(False, 40), by_rules=((60, False), (False, True), (20, 80))),
    "levels": _LAMP._replace(has_level=True, by_hand=(False, 40), by_rules=((60, False), (20, 80), (True, False))),
    "door": _DOOR,
    "one_contact": _DOOR._replace(contacts=1),
    "two_contacts": _DOOR._replace(contacts=2),
    "gate": Device("switch", False, False, (False,), ((True, False),) * 3, is_entrance=True),
    "lock": Device("lock", True, True, (True, False), ((False, True), (True, False), (False, True))),
}

STATE_FORMS = ("else", "bare", "borrow", "hands", "for", "linger", "during")
"""State rules. ``bare`` has no ``else``, and that of ``borrow`` is ``restore``. The others name an attribute."""
TRIGGER_FORMS = ("when", "run", "flash", "at", "week")
"""``run`` sets its second value after a delay, and ``flash`` restores the device then."""
CLOCK_FORMS = ("during", "at", "week")


class Rule(NamedTuple):
    """A rule whose input has the same name as itself."""

    name: str
    form: str
    rank: int
    first: Any
    second: Any

    @property
    def is_state(self) -> bool:
        return self.form in STATE_FORMS

    @property
    def borrows(self) -> bool:
        return self.form in ("borrow", "flash")

    def entry(self, device: Device) -> dict[str, Any]:
        """Return the rule as a house file has it."""
        source = f"home.{self.name}"
        begin = {device.path_for(self.first): self.first}
        end = {"restore": OUTPUT} if self.borrows else {device.path_for(self.second): self.second}
        state = {"while": source, "do": begin, "else": end}
        run = {"when": source, "do": [begin, f"{RUN_S} s", end]}
        odd_hours = [f"{hour:02}:00..{hour + 1:02}:00" for hour in range(1, HOURS, 2)]
        entries = {
            "else": state,
            "borrow": state,
            "bare": {"while": source, "do": begin},
            "hands": state | {"hands": HANDS_S},
            "for": state | {"for": FOR_S},
            "linger": state | {"linger": LINGER_S},
            "during": {"during": odd_hours, "do": begin, "else": end},
            "when": {"when": source, "do": begin},
            "run": run,
            "flash": run,
            "at": {"at": "every 1 h", "do": begin},
            "week": {"when": source, "do": {"if": "value == 1", "then": begin, "else": end}},
        }
        return entries[self.form] | ({"rank": self.rank} if self.rank else {})


class Setup(NamedTuple):
    """A device with its rules."""

    device: Device
    rules: tuple[Rule, ...]

    @classmethod
    def parse(cls, text: str) -> Setup:
        """Read a text such as ``setpoint:borrow+1,else``, where ``+1`` is a rank."""
        name, _, forms = text.partition(":")
        device = DEVICES[name]
        rules = []
        for letter, item, values in zip("abc", forms.split(","), device.by_rules, strict=False):
            form, _, rank = item.partition("+")
            rules.append(Rule(letter, form, int(rank or 0), *values))
        return cls(device, tuple(rules))

    def entries(self) -> dict[str, Any]:
        """Return all rules by their names."""
        safety = {"while": "home.danger", "level": "safety", "do": {OUTPUT: self.device.safe}}
        return {rule.name: rule.entry(self.device) for rule in self.rules} | {"danger": safety}

    def events(self) -> list[Event]:
        """Return all that can happen."""
        events = [Event("input", rule.name) for rule in self.rules if rule.form not in CLOCK_FORMS]
        verbs = ["set", "hold", "wall", "group"] if self.device.kind == "light" else ["set", "hold", "wall"]
        events += [Event(verb, value) for verb in verbs for value in self.device.by_hand]
        events += map(Event, ("wait", "release", "danger", "power", "agent", "crash", "blackout"))
        events.append(Event("pause", "a"))
        if self.rules[0].form in ("else", "bare", "borrow"):
            events.append(Event("lose", "a"))
        if self.device.kind == "cover":
            events.append(Event("obstacle"))
        if self.device.kind == "light":
            events += [Event("unheard", value) for value in self.device.by_hand]
        return events


class Event(NamedTuple):
    """Something that happens.

    These toggle: a rule's ``input``, the safety rule's ``danger``, the device's ``power``, its ``agent``, a door's
    ``obstacle``, a rule's ``pause``, and whether its sensor is lost (``lose``). ``crash`` restarts the rules, and
    ``blackout`` everything. ``unheard`` is a ``set`` that the radio loses, and ``wait`` lets the next timer run out.
    """

    verb: str
    value: Any = None

    @classmethod
    def parse(cls, text: str) -> Event:
        """Read what :meth:`__str__` returns."""
        if len(text) == 1:
            return cls("input", text)
        verb, _, value = text.partition("=")
        words = {"": None, "True": True, "False": False}
        return cls(verb, int(value) if value.isdigit() else words.get(value, value))

    def __str__(self) -> str:
        if self.verb == "input":
            return self.value
        return self.verb if self.value is None else f"{self.verb}={self.value}"
