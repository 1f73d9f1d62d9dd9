"""The rule ``it`` in a house with the devices of `SOURCES`. All other names are plain values."""

from __future__ import annotations

from datetime import timedelta

from kvagents.framework.planning.stored_times import StoredTimes
from kvagents.rules.engine.engine import Engine
from kvagents.rules.model.facts import Facts
from kvagents.rules.model.running import LastEvaluation, Running
from kvagents.rules.model.state import State
from kvagents.rules.simulation.virtual import VirtualHouse
from kvnode.core.path import Path
from kvnode.model.sources import PartOf, Source
from tests.agents.rules.house import ROOT, House, at, plan

IT = ROOT / ("it",)
NOON = at("12:00")
SECOND = timedelta(seconds=1)
MINUTE = timedelta(minutes=1)
HOUR = timedelta(hours=1)
DAY = timedelta(days=1)
ABOUT = {
    "home.gate": {"type": "door", "entrance": True},
    "home.opener": {"entrance": True},
    "home.week": {"kind": "week", "unit": "°C"},
}


def home(name):
    return Path.parse(f"home.{name}")


def _source(name, kind, accepts="level"):
    device = PartOf(home("lamp"), "light") if name.startswith("lamp.") else None
    return Source(
        "toy/t", Path.parse(f"agent.toy.t.{name}"), kind=kind, set=home(f"{name}.set"), accepts=accepts, device=device
    )


SOURCES = {
    "home.gate": _source("gate", "cover"),
    "home.lock": _source("lock", "lock"),
    "home.valve": _source("valve", "switch"),
    "home.opener": _source("opener", "switch"),
    "home.lamp.switch": _source("lamp.switch", "light"),
    "home.lamp.brightness": _source("lamp.brightness", "brightness"),
    "home.lamp.colour_temp": _source("lamp.colour_temp", "colour_temp"),
    "home.chime": _source("chime", "button", "action"),
}


def rules_of(entries):
    found = plan({name: {"in": "home", **entry} for name, entry in entries.items()}, sources=SOURCES, about=ABOUT)
    assert not found.problems, found.problems
    return found.bindings


def rule_of(entry):
    return rules_of({"it": entry})[IT]


def running_of(entry, state=None):
    return Running(rule_of(entry), state, LastEvaluation(0, NOON), None, NOON)


def facts_of(**known):
    facts = Facts()
    for name, fact in known.items():
        facts.take(home(name), fact, NOON)
    return facts


def step_of(size, now, started=None):
    """A step of the clock to `now`. It first sets the clock if the run has `started` just before."""
    return StoredTimes(started or now - size - DAY).step(size, now)


class Home(House):
    """It starts at noon."""

    def __init__(self, entry, others=None, **values):
        VirtualHouse.__init__(self, NOON, {home(name): value for name, value in values.items()})
        self.begin(rules_of({"it": entry, **(others or {})}).values())

    @property
    def left(self):
        named = (parting for parting in self.engine.left.get(IT, ()) if parting.is_named and parting.value is not None)
        return [(str(parting.output), parting.value) for parting in named]

    @property
    def state(self):
        return self.engine.state(IT)

    @property
    def error(self):
        return self.engine.errors()[IT]

    def put(self, clock, **values):
        for name, value in values.items():
            self.set(clock, f"home.{name}", value)

    def lose(self, clock, name):
        self.set(clock, f"home.{name}", self.value(home(name)), problem="lost")

    def press(self, clock, name="key", value=True):
        self.until(clock)
        self.send(home(name), value)

    def did(self, until=None):
        """What rules did since the last look, as in ``12:05 valve=False``."""
        if until:
            self.until(until)
        lines = (line.replace(":00 home.", " ").replace(" home.", " ") for line in self.log())
        return [line.replace(" = ", "=").replace(" ! ", "!") for line in lines]

    def stored(self):
        return State.from_value(self.state.value())

    def edit(self, clock, entry, **how):
        self.did(clock)
        for act in self.engine.hand_on(IT, IT, self.now):
            self._carry_out(act)
        self.start(rule_of(entry), **how)

    def start(self, rule, seen=None, **how):
        state = State.from_value(self.last_state.value())
        self._rules[IT] = rule
        self.engine.add(rule, state, self.now, **how)
        self.engine.trigger_missed(IT, seen or {}, self.now)
        self.last_state = state
        self._step()

    def begin(self, rules, states=None):
        super().begin(rules, states)
        self.last_state = self.state

    def stop(self, clock, **how):
        """Stop the rule cleanly."""
        self.did(clock)
        self.last_state = self.state
        for act in self.engine.remove(IT, self.now, **how):
            self._carry_out(act)

    def boot(self, clock, *, awaits_time_server=False, watched_until=None, **how):
        """Start a new engine on the last state of the rule, as after a stop or a crash."""
        self.log()
        self.now = at(clock)
        self.engine = Engine()
        self.engine.facts.awaits_time_server = awaits_time_server
        self.engine.gaps.begin(watched_until and at(watched_until), self.now)
        for path, fact in self._values.items():
            self.engine.on_change(path, fact, self.now)
        self.start(self._rules[IT], **how)

    def merge(self, clock, other):
        self.did(clock)
        self.engine.merge(IT, other, self.now)
        self.last_state = self.state
        self._step()

    def step_clock(self, size):
        self.now += size
        self.engine.shift(size, self.now)
        self._step()
