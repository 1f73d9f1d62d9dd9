"""Scenarios: short texts that build a house, break it, and say what its people should see.

Each line is one step, and a line that begins with ``#`` is a comment. docs/how-to/test-a-house.md lists the steps.
"""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from copy import deepcopy
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any, Final, TypeVar, cast

import anyio

from kvagents.framework.kind import AgentKind
from kvnode.client import ABSENT, Client, EventItem, KvError, Put
from kvnode.client.points import visible
from kvnode.core.path import Path
from kvnode.data.text.times import parse_duration
from kvnode.data.text.yaml_text import native_documents
from kvnode.model.outcomes import Outcome

from . import (
    assurance_laws,
    cause_laws,
    change_laws,
    chatter_laws,
    derived_laws,
    device_laws,
    edit_laws,
    editing,
    ending_laws,
    explanation_laws,
    failover_laws,
    fitness_laws,
    mechanism_laws,
    merge_laws,
    owner_laws,
    ownership,
    people,
    reading_laws,
    restart_laws,
    silence_laws,
    trial_laws,
)
from .commanding import Servers
from .conditions import parse_condition
from .controller import Controller
from .devices import SimulatedDevice
from .explanations import told_by_logbook
from .house import NOON, House, run_house
from .journal import RESTORE, Command, Form, Journal, Rule, Sum, Version
from .laws import COMMAND_AGE_S, LAWS, Broken, Law, first_breaches
from .network import ROUTER
from .observe import active_rules, faults_of, hosts_of, look_at, open_errors, recorded
from .programs import Program, Site
from .wiring import Role

STEP_S: Final = 0.1
"""The time that passes after each step."""
PRESS_S: Final = 4.0
"""The length of a press. It is longer than the interval at which devices are polled."""
LOOK_EVERY_S: Final = 15.0
QUIET_S: Final = 25.0
"""The time for which a house is watched after it has recovered."""
CHECK: Final = "check laws"
CHECK_ASSURANCES: Final = "check assurances"
CHECK_OWNERS: Final = "check owners"
CHECK_ENDINGS: Final = "check endings"
CHECK_DEFAULTS: Final = "check defaults"
RULES: Final = "agent.rules.house"
DEFAULT_LAWS: Final = (*reading_laws.LAWS, *change_laws.LAWS, *chatter_laws.LAWS, *restart_laws.LAWS)
"""The laws of readings, late changes, chatter and restarts. They apply to all families of houses."""
MORE_LAWS: Final = (
    *cause_laws.LAWS,
    *failover_laws.LAWS,
    *fitness_laws.LAWS,
    *device_laws.LAWS,
    *silence_laws.LAWS,
    *merge_laws.LAWS,
    *mechanism_laws.LAWS,
    *derived_laws.LAWS,
    *trial_laws.LAWS,
    *edit_laws.LAWS,
    *owner_laws.LAWS,
    *ending_laws.LAWS,
    *assurance_laws.LAWS,
    *explanation_laws.LAWS,
    *DEFAULT_LAWS,
)

_PARTS: Final = {
    "NAME": r"(\S+)",
    "TEXT": r"(.+?)",
    "TIME": r"(\d[\d.]* ?[a-z]+)",
    "COUNT": r"(\d+)",
    "[": "(?:",
    "]": ")?",
}
Kinds = Mapping[str, Callable[[], AgentKind[Any]]]
_Step = TypeVar("_Step", bound=Callable[..., Awaitable[None]])
_STEPS: Final[list[tuple[re.Pattern[str], Callable[..., Awaitable[None]]]]] = []


class ScenarioError(AssertionError):
    """A step is not valid, or the house does not do what it expects. The message names the line."""


class LawsBroken(ScenarioError):
    """The step ``check laws`` has failed."""

    def __init__(self, broken: list[Broken], journal: Journal) -> None:
        super().__init__("\n".join(map(str, broken)))
        self.broken: Final = broken
        self.journal: Final = journal


class _Unmet(Exception):
    """An expectation is not met. The message says what was found."""


class _Unasked(_Unmet):
    """No question waits for an answer."""


def play(
    text: str, *, seed: int = 0, kinds: Kinds | None = None, devices: Sequence[type[SimulatedDevice]] = ()
) -> Journal:
    """Run a scenario, and return its record. Raises ScenarioError.

    `kinds` adds agent kinds that are not installed, and `devices` adds kinds of devices.
    """
    stripped = enumerate((line.strip() for line in text.splitlines()), 1)
    lines = [(number, line) for number, line in stripped if line and not line.startswith("#")]
    start = NOON
    if lines and lines[0][1].startswith("date "):
        number, line = lines.pop(0)
        try:
            start = _moment(line.removeprefix("date "))
        except ValueError as error:
            raise ScenarioError(f"line {number}: {line}: {error}") from None

    async def story(house: House) -> Journal:
        player = _Player(house, kinds or {}, devices, watches=any(line.startswith("check ") for _, line in lines))
        for number, line in lines:
            try:
                await player.take(line)
            except (_Unmet, KvError, LookupError, ValueError) as error:
                raise ScenarioError(f"line {number}, at {house.now:%H:%M:%S} UTC: {line}: {error}") from None
        return player.judged or player.journal

    return run_house(story, seed=seed, start=start)


def _step(form: str) -> Callable[[_Step], _Step]:
    """Register a method for the lines of this form. It gets the capitalized parts, or None for those left out."""
    pattern = re.sub("|".join(map(re.escape, _PARTS)), lambda part: _PARTS[part[0]], form)

    def register(method: _Step) -> _Step:
        _STEPS.append((re.compile(pattern), method))
        return method

    return register


def _value(text: str) -> Any:
    return next(native_documents(text), None)


def _moment(text: str) -> datetime:
    moment = datetime.fromisoformat(text)
    return moment if moment.tzinfo else moment.replace(tzinfo=UTC)


def _same(found: Any, wanted: Any, what: str = "it is") -> None:
    if found != wanted or isinstance(found, bool) != isinstance(wanted, bool):
        raise _Unmet(f"{what} {found!r}")


class _Listener(Program):
    """Collects the events at a path, on the first host."""

    def __init__(self, house: House, path: str) -> None:
        super().__init__(f"listener of {path}", next(iter(house.nodes.values())).place)
        self.events: Final[list[Any]] = []
        self._house, self._path = house, path

    async def main(self) -> None:
        while True:
            with suppress(KvError):
                async with self._house.client() as kv, kv.events(self._path) as items:
                    async for item in items:
                        if isinstance(item, EventItem):
                            self.events.append(item.value)
            await anyio.sleep(1)


class _Player:
    """Takes the steps. If it `watches`, it looks at the house at intervals, for the laws."""

    def __init__(self, house: House, kinds: Kinds, devices: Sequence[type[SimulatedDevice]], *, watches: bool) -> None:
        self.journal: Final = Journal(house.channels)
        self.judged: Journal | None = None
        self._house: Final = house
        self._kinds: Final = kinds
        self._devices: Final = {device.kind: device for device in devices}
        self._watches: Final = watches
        self._listeners: Final[dict[str, _Listener]] = {}
        self._servers: Final = Servers(house)

    async def take(self, line: str) -> None:
        await self._dispatch(line)
        self._note_faults()
        await anyio.sleep(STEP_S)

    async def _dispatch(self, line: str) -> None:
        for pattern, method in _STEPS:
            if found := pattern.fullmatch(line):
                await method(self, *found.groups())
                return
        raise ValueError("this is not a step")

    def _note_faults(self) -> None:
        self.journal.has_router = ROUTER in self._house.network.witnesses
        busy_hosts, self.journal.replaceable = hosts_of(self._house)
        self.journal.note_faults(faults_of(self._house), anyio.current_time(), busy_hosts)

    def _note_command(self, kv: Client, form: Form, path: str, value: Any = None, seconds: float = 0.0) -> None:
        self.journal.commands.append(Command(self._house.age_s, form, path, value, seconds, kv.node))

    # -- building ----------------------------------------------------------------------------------------------

    @_step("hosts TEXT")
    async def _hosts(self, names: str) -> None:
        for name in names.split():
            await self._house.add_host(name)

    @_step("site NAME[ (metered)][ by serial line to NAME][ with view TEXT]")
    async def _site(self, name: str, metered: str | None, hub: str | None, view: str | None) -> None:
        await self._house.add_host(name, Site(bool(metered), tuple((view or "").split()), hub))

    @_step("router")
    async def _router(self) -> None:
        self._house.add_router()

    @_step("address")
    async def _address(self) -> None:
        await self._house.add_address()

    @_step("device NAME NAME on NAME")
    async def _device(self, name: str, kind: str, host: str) -> None:
        await self._house.add_device(name, self._devices.get(kind, kind), host, self._kinds.get(kind))
        self.journal.kinds[name] = kind

    @_step("(relay|action|setpoint|contact|sensor|counter|alarm|inbox|blind|tilt|door|pulse|group) NAME on NAME[ TEXT]")
    async def _wire(self, role: str, path: str, device: str, attributes: str | None) -> None:
        await self._house.wire(cast("Role", role), path, device, _value(attributes or "{}"))

    @_step("agent NAME NAME on TEXT")
    async def _agent(self, kind: str, name: str, hosts: str) -> None:
        for host in hosts.split():
            await self._house.add_agent(self._kinds.get(kind, kind), name, host)
        if kind == "rules":
            self.journal.rules_began_at = self._house.age_s

    @_step("entry NAME TEXT")
    async def _entry(self, path: str, value: str) -> None:
        for name, device in self._house.devices.items():
            value = re.sub(rf"\${re.escape(name)}\b", device.place.address, value)
        await self._house.load({path: _value(value)})

    @_step("rule NAME follows NAME")
    async def _follows(self, output: str, source: str) -> None:
        entry = {"while": "input", "stale": "keep", "do": {output: True}, "else": {output: False}}
        await self._add_rule(Rule("follows", output, source), entry)

    @_step("rule NAME dims with NAME")
    async def _dims(self, output: str, source: str) -> None:
        level = f"{output}.brightness"
        entry = {"while": "input", "stale": "keep", "do": {level: 20}, "else": {output: False, level: 60}}
        await self._add_rule(Rule("follows", output, source), entry)

    @_step("rule NAME unlocks in TIME")
    async def _unlocks(self, output: str, delay: str) -> None:
        seconds = parse_duration(delay)
        at = f"{self._house.now + timedelta(seconds=seconds):%H:%M:%S}"
        entry = {"at": at, "zone": "UTC", "late": "10 s", "do": {output: False}}
        await self._add_rule(Rule("unlocks", output, output, self._house.age_s + seconds - 1), entry)

    @_step("rule NAME copies NAME")
    async def _copies(self, output: str, source: str) -> None:
        await self._add_rule(Rule("copies", output, source), {"when": "input", "do": {output: {"expr": "value"}}})

    @_step("rule NAME is locked while NAME")
    async def _locked(self, output: str, source: str) -> None:
        entry = {"while": "input", "level": "safety", "do": {output: False}}
        await self._add_rule(Rule("locked", output, source), entry)

    @_step("rule NAME fires at NAME")
    async def _fires(self, output: str, source: str) -> None:
        await self._add_rule(Rule("fires", output, source), {"when": "input", "if": "value", "do": {output: True}})

    @_step("rule NAME announces NAME")
    async def _announces(self, inbox: str, source: str) -> None:
        entry = {"when": "input", "if": "value", "do": {"event": {inbox: f"{source} was pressed"}}}
        await self._add_rule(Rule("announces", inbox, source), entry)

    @_step("rule NAME runs TIME at NAME")
    async def _runs(self, output: str, length: str, source: str) -> None:
        entry = {"when": "input", "if": "value", "do": [{output: True}, length, {output: False}]}
        await self._add_rule(Rule("runs", output, source, parse_duration(length)), entry)

    @_step("rule NAME (closes|lowers|pulses|switches|glows) while NAME")
    async def _moves(self, output: str, form: str, source: str) -> None:
        await self._add_rule(Rule(form, output, source), mechanism_laws.rule_entry(form, output))

    @_step("rule NAME is set to NAME while TEXT[, else TEXT][, rank COUNT]")
    async def _sets(self, output: str, value: str, source: str, otherwise: str | None, rank: str | None) -> None:
        rule = Rule("sets", output, source, 0.0, _value(value), _value(otherwise or ""), int(rank or 0))
        entry = {"while": "input", "stale": "keep", "rank": rule.rank, "do": {output: rule.value}}
        if otherwise is not None:
            entry["else"] = {RESTORE: output} if otherwise == RESTORE else {output: rule.otherwise}
        await self._add_rule(rule, entry)

    @_step("rule NAME becomes NAME (while|when) TEXT[, else NAME][, (safety)]")
    async def _becomes(
        self, output: str, value: str, form: str, text: str, otherwise: str | None, safety: str | None
    ) -> None:
        self._house.channel(output)
        rule = parse_condition(output, _value(value), form, text, _value(otherwise or ""), is_safety=bool(safety))
        name = f"condition{len(self.journal.conditions) + 1}"
        self.journal.conditions.append(rule._replace(name=name))
        await self._house.load({f"{RULES}.{name}": rule.entry()})

    @_step("add up NAME over TIME as NAME")
    async def _add_up(self, meter: str, period: str, path: str) -> None:
        self._house.channel(meter)
        self.journal.sums.append(Sum(path, meter, parse_duration(period), self._house.age_s))
        entry = {"compute": {path: f"change_over({meter}, {period})"}}
        await self._house.load({f"{RULES}.sum{len(self.journal.sums)}": entry})

    async def _add_rule(self, rule: Rule, entry: dict[str, Any]) -> None:
        self._house.channel(rule.output)
        self._house.channel(rule.input)
        self.journal.rules.append(rule)
        names = {} if rule.form == "unlocks" else {"use": {"input": rule.input}}
        await self._house.load({f"{RULES}.rule{len(self.journal.rules)}": names | entry})

    @_step("derive NAME from TEXT")
    async def _derive(self, path: str, names: str) -> None:
        sources = [self._house.channel(name) for name in names.split()]
        self.journal.derived[path] = names.split()
        await self._house.load(derived_laws.entries(path, sources, is_group=path in self._house.channels))

    @_step("controller NAME TEXT on NAME")
    async def _controller(self, path: str, value: str, host: str) -> None:
        name, turn = f"number{len(self._house.programs)}", self._house.channel(path).attributes["turn"]
        await self._house.load(
            {f"agent.controller.{name}": {"src": f"{path}.set", "turn": turn, "value": _value(value)}}, host
        )
        await self._house.add_agent(Controller, name, host)

    @_step("NAME rests at TEXT")
    async def _rests(self, path: str, value: str) -> None:
        self.journal.rests[self._house.channel(path).path] = _value(value)

    @_step("NAME loses its rule[ (unfinished)]")
    async def _loses_rule(self, path: str, unfinished: str | None) -> None:
        if unfinished:
            self.journal.unfinished.add(path)
        self.journal.orphaned_at[self._house.channel(path).path] = self._house.age_s

    @_step("latency TIME")
    async def _latency(self, delay: str) -> None:
        self._house.network.latency_s = parse_duration(delay)

    @_step("listen to NAME")
    async def _listen(self, path: str) -> None:
        self._listeners[path] = _Listener(self._house, path)
        await self._house.add(self._listeners[path])

    # -- living ------------------------------------------------------------------------------------------------

    @_step("run TIME")
    async def _run(self, length: str) -> None:
        await self._run_until(anyio.current_time() + parse_duration(length))

    @_step("run until TIME")
    async def _run_to(self, age: str) -> None:
        await self._run_until(parse_duration(age))

    async def _run_until(self, end: float) -> None:
        while self._watches and anyio.current_time() + LOOK_EVERY_S < end:
            await anyio.sleep(LOOK_EVERY_S)
            await self._look()
        await anyio.sleep_until(end)
        if self._watches:
            await self._look()

    def _awake_hosts(self) -> list[str]:
        running = [host for host, node in self._house.nodes.items() if node.is_running]
        return [host for host in running if host not in self._house.network.asleep]

    @_step("look")
    async def _look(self) -> None:
        """Look from each running host in turn."""
        if hosts := self._awake_hosts():
            with suppress(KvError):
                host = hosts[len(self.journal.looks) % len(hosts)]
                computed = [*self.journal.derived, *(total.path for total in self.journal.sums)]
                self.journal.looks.append(await look_at(self._house, host, computed))

    @_step("turn NAME TEXT")
    async def _turn(self, path: str, value: str) -> None:
        await self._house.turn(path, _value(value))
        if self._watches and self._house.channel(path).role == "alarm":
            await self._note_takers(path)

    async def _note_takers(self, path: str) -> None:
        """Note the hosts whose tree has got an alarm's report."""
        await anyio.sleep(1)
        for host in self._awake_hosts():
            with suppress(KvError):
                if (await look_at(self._house, host)).values.get(path) == self._house.channel(path).value:
                    self.journal.taken.append((self._house.age_s, path, host))

    @_step("press NAME")
    async def _press(self, path: str) -> None:
        await self._house.turn(path, True)
        await anyio.sleep(PRESS_S)
        await self._house.turn(path, False)

    @_step("pulse NAME COUNT times")
    async def _pulse(self, path: str, count: str) -> None:
        await self._house.turn(path, self._house.channel(path).value + int(count))

    @_step("bounce NAME COUNT times every TIME")
    async def _bounce(self, path: str, count: str, interval: str) -> None:
        await self._house.bounce(path, int(count), parse_duration(interval))

    @_step("unrelated TEXT")
    async def _unrelated(self, line: str) -> None:
        self.journal.unrelated_edits.append(self._house.age_s)
        await self._dispatch(line)

    @_step("try TEXT")
    async def _try(self, line: str) -> None:
        with suppress(KvError, _Unasked):
            await self._dispatch(line)

    @_step("meanwhile TEXT")
    async def _meanwhile(self, line: str) -> None:
        self._house.start_soon(partial(self._try, line))

    @_step("set NAME TEXT[ for TIME][ on NAME]")
    async def _set(self, path: str, text: str, lease: str | None, host: str | None) -> None:
        value, ttl = _value(text), parse_duration(lease) if lease else None
        async with self._house.client(host) as kv:
            self._note_command(kv, "lease" if ttl else "set", path, value, ttl or 0)
            command = self.journal.commands[-1]
            result = await kv.command(self._house.present_path(path), value, ttl=ttl)
            self.journal.answers.append((command, str(result.outcome)))
            self.journal.answered_at[command.time] = self._house.age_s

    @_step("(tap|publish) NAME TEXT")
    async def _command_through_server(self, verb: str, path: str, text: str) -> None:
        command = self._servers.tap if verb == "tap" else self._servers.publish
        await command(self._house.present_path(path), _value(text))

    @_step("hold NAME TEXT for TIME[ on NAME]")
    async def _hold(self, path: str, text: str, length: str, host: str | None) -> None:
        value, seconds = _value(text), parse_duration(length)
        async with self._house.client(host) as kv:
            self._note_command(kv, "hold", path, value, seconds)
            hold = self.journal.commands[-1]
            if (await kv.hold(self._house.present_path(path), value, seconds)).outcome is Outcome.DONE:
                self.journal.acknowledged_holds.append(hold)
                self.journal.answered_at[hold.time] = self._house.age_s

    @_step("release NAME[ on NAME]")
    async def _release(self, path: str, host: str | None) -> None:
        async with self._house.client(host) as kv:
            self._note_command(kv, "release", path)
            await kv.release(self._house.present_path(path))

    @_step("delete NAME")
    async def _delete(self, path: str) -> None:
        self.journal.edits.append((self._house.age_s, await self._house.edit({path: ABSENT})))

    @_step("change NAME TEXT")
    async def _change(self, path: str, attributes: str) -> None:
        entry = self._house.entries[Path.parse(path)] | _value(attributes)
        if "paused" in entry:
            left = _moment(str(entry["paused"])) - self._house.now
            self.journal.pauses_end.append(self._house.age_s + left.total_seconds())
        self.journal.edits.append((self._house.age_s, await self._house.edit({path: entry})))

    @_step("rename NAME to NAME[ TEXT]")
    async def _rename(self, old: str, new: str, entry: str | None) -> None:
        await editing.rename_rule(self._house, old, new, _value(entry or ""))

    @_step("replace NAME")
    async def _replace(self, path: str) -> None:
        time = self._house.age_s
        self.journal.edits.append((time, await self._house.replace(path)))
        self.journal.replaced[time] = self._house.channel(f"former.{path}")

    @_step("replace all plugs")
    async def _replace_all(self) -> None:
        await editing.replace_plugs(self._house)

    @_step("rename all rules")
    async def _rename_all(self) -> None:
        await editing.rename_rules(self._house)

    @_step("rename all rooms")
    async def _rename_rooms(self) -> None:
        await editing.rename_rooms(self._house)

    @_step("edit all controllers")
    async def _edit_controllers(self) -> None:
        await editing.edit_controllers(self._house)

    @_step("raise all ranks")
    async def _raise_ranks(self) -> None:
        await editing.raise_ranks(self._house)

    @_step("version NAME sets NAME to NAME while NAME > COUNT, then NAME[ after TIME]")
    async def _version(
        self, name: str, output: str, value: str, source: str, limit: str, end: str, length: str | None
    ) -> None:
        seconds = parse_duration(length) if length else 0.0
        version = Version(self._house.age_s, name, output, source, int(limit), _value(value), _value(end), seconds)
        await editing.write_version(self._house, self.journal, version)

    @_step("trial (starts|ends)")
    async def _trial(self, verb: str) -> None:
        await ownership.switch_trial(self._house, self.journal, is_on=verb == "starts")

    @_step("(hand over|take back) NAME")
    async def _pass_output(self, verb: str, path: str) -> None:
        await ownership.pass_output(self._house, self.journal, path, is_taken_back=verb == "take back")

    @_step("send NAME TEXT[ on NAME]")
    async def _send(self, path: str, value: str, host: str | None) -> None:
        async with self._house.client(host) as kv:
            self.journal.events.append(Command(self._house.age_s, "send", path, _value(value), host=kv.node))
            await kv.send(self._house.present_path(path), _value(value))

    @_step("phone NAME (joins|leaves)")
    async def _move_phone(self, address: str, verb: str) -> None:
        self._house.move_phone(address, is_home=verb == "joins")

    @_step("answer TEXT[ on NAME]")
    async def _answer(self, action: str, host: str | None) -> None:
        async with self._house.client(host) as kv:
            if not await people.answer(kv, action):
                raise _Unasked("no open question has this button")

    # -- faults ------------------------------------------------------------------------------------------------

    @_step("cut NAME[ from NAME][ (loudly)]")
    async def _cut(self, one: str, other: str | None, loudly: str | None) -> None:
        self._house.cut(one, other, loudly=bool(loudly))

    @_step("unplug NAME")
    async def _unplug(self, host: str) -> None:
        self._house.network.unplugged.add(self._house.place(host).name)

    @_step("split off TEXT[, sharing NAME]")
    async def _split(self, names: str, shared: str | None) -> None:
        house, side = self._house, names.split()
        for one in side:
            for other in sorted(house.places.keys() - house.network.chips - {*side, shared or ""}):
                house.cut(one, other)

    @_step("new card in NAME")
    async def _new_card(self, host: str) -> None:
        self._house.power_off(host)
        self._note_faults()
        self.journal.cards.append((self._house.age_s, host))
        await self._house.replace_card(host)

    @_step("heal[ NAME]")
    async def _heal(self, name: str | None) -> None:
        self._house.network.heal(*([self._house.place(name).name] if name else []))

    @_step("slow NAME by TIME")
    async def _slow(self, name: str, delay: str) -> None:
        slow = self._house.program(name) if "/" in name else self._house.place(name)
        self._house.network.delay_s[slow.name] = parse_duration(delay)

    @_step("narrow NAME to COUNT bytes/s")
    async def _narrow(self, host: str, rate: str) -> None:
        self._house.network.bytes_per_s[self._house.place(host).name] = int(rate)

    @_step("NAME loses COUNT % of its packets")
    async def _lose_packets(self, host: str, percent: str) -> None:
        if int(percent) >= 100:
            raise ValueError("to lose all of them, unplug the host")
        self._house.network.loss[self._house.place(host).name] = int(percent) / 100

    @_step("store COUNT kB[ on NAME]")
    async def _store(self, size: str, host: str | None) -> None:
        async with self._house.client(host) as kv:
            await kv.batch([Put(f"bulk.{number}", f"{self._house.age_s:1000}") for number in range(int(size))])

    @_step("NAME (refuses|garbles|sleeps)")
    async def _misbehave(self, name: str, how: str) -> None:
        setattr(self._house.device(name), how, True)

    @_step("NAME wakes")
    async def _wake_device(self, name: str) -> None:
        self._house.device(name).wake()

    @_step("NAME (loses|lags|stutters|jams)")
    async def _have_habit(self, name: str, habit: str) -> None:
        self._house.device(name).habit = habit

    @_step("(stop|kill|start|restart) NAME")
    async def _control(self, verb: str, name: str) -> None:
        program = self._house.program(name)
        self._house.wake(program.place.name)
        if verb == "kill":
            program.kill()
        elif verb != "start":
            await self._stop_in_order(program.stop)
        self._note_faults()
        if verb in ("start", "restart"):
            await self._house.start(name)

    async def _stop_in_order(self, stop: Callable[[], Awaitable[None]]) -> None:
        requested_at = self._house.age_s
        await stop()
        self._note_faults()
        self.journal.stops.append((requested_at, self._house.age_s))

    @_step("NAME redials after TIME")
    async def _redial(self, name: str, pause: str) -> None:
        self._house.device(name).redial_s = parse_duration(pause)

    @_step("shut down NAME")
    async def _shut_down(self, host: str) -> None:
        await self._stop_in_order(partial(self._house.shut_down, host))

    @_step("power (off|on) TEXT")
    async def _power(self, state: str, names: str) -> None:
        for name in names.split():
            if state == "off":
                self._house.power_off(name)
            else:
                await self._house.power_on(name)

    @_step("(suspend|wake) NAME")
    async def _sleep(self, verb: str, host: str) -> None:
        if verb == "suspend":
            self._house.suspend(host)
        else:
            self._house.wake(host)

    @_step("disk of NAME is (full|free)")
    async def _disk(self, host: str, state: str) -> None:
        self._house.fill_disk(host, is_full=state == "full")

    @_step("clock of NAME is TIME (ahead|behind)")
    async def _clock_error(self, host: str, error: str, way: str) -> None:
        self._house.place(host).clock_error_s = parse_duration(error) * (1 if way == "ahead" else -1)

    @_step("clock of NAME is NAME")
    async def _clock(self, host: str, shown: str) -> None:
        now = self._house.now
        self._house.place(host).clock_error_s = ((now if shown == "right" else _moment(shown)) - now).total_seconds()

    @_step("time server of NAME is (away|back)")
    async def _time_server(self, host: str, state: str) -> None:
        self._house.place(host).has_time_server = state == "back"

    @_step("mend")
    async def _mend(self) -> None:
        await self._house.mend()

    @_step("recover")
    async def _recover(self) -> None:
        await self._house.mend()
        self._note_faults()
        await self._run_until(max((fault.recovered for fault in self.journal.faults), default=0))

    # -- expectations ------------------------------------------------------------------------------------------

    @_step("within TIME (expect .+)")
    async def _within(self, length: str, line: str) -> None:
        end = anyio.current_time() + parse_duration(length)
        while anyio.current_time() < end:
            with suppress(_Unmet, KvError):
                await self._dispatch(line)
                return
            await anyio.sleep(min(1, end - anyio.current_time()))
        await self._dispatch(line)

    @_step("for TIME (expect .+)")
    async def _throughout(self, length: str, line: str) -> None:
        end = anyio.current_time() + parse_duration(length)
        while anyio.current_time() < end:
            await self._dispatch(line)
            await anyio.sleep(min(1, end - anyio.current_time()))
        await self._dispatch(line)

    @_step("expect real NAME = TEXT")
    async def _expect_real(self, path: str, value: str) -> None:
        _same(self._house.channel(path).value, _value(value))

    @_step("expect COUNT writes? to NAME")
    async def _expect_writes(self, count: str, path: str) -> None:
        writes = [f"{move.value} after {move.time:.1f} s" for move in self._house.channel(path).writes]
        if len(writes) != int(count):
            raise _Unmet(f"the writes are: {', '.join(writes) or 'none'}")

    @_step("expect events at NAME = TEXT")
    async def _expect_events(self, path: str, values: str) -> None:
        if path not in self._listeners:
            raise LookupError(f"this needs an earlier line: listen to {path}")
        _same(self._listeners[path].events, _value(values), "they are")

    @_step("expect no errors[ but NAME][ on NAME]")
    async def _expect_no_errors(self, code: str | None, host: str | None) -> None:
        errors = (await look_at(self._house, host or next(iter(self._house.nodes)))).errors
        _same({path: text for path, text in errors.items() if text.partition(":")[0] != code}, {}, "open are")

    @_step("expect error NAME at NAME[ on NAME]")
    async def _expect_error(self, code: str, top: str, host: str | None) -> None:
        async with self._house.client(host) as kv:
            codes = {path: record.code for path, record in (await open_errors(kv)).items()}
        if not any(found == code and f"{path}.".startswith(f"{top}.") for path, found in codes.items()):
            raise _Unmet(f"open are {codes}")

    @_step("expect NAME leads")
    async def _expect_lead(self, host: str) -> None:
        _same((await look_at(self._house, host)).lead, host, "the lead is")

    @_step("expect outcome of NAME is NAME[ on NAME]")
    async def _expect_outcome(self, path: str, outcome: str, host: str | None) -> None:
        _same(await self._outcome(path, host), outcome)

    async def _outcome(self, path: str, host: str | None = None) -> str:
        async with self._house.client(host) as kv:
            result = (await kv.point(path)).result
        return "none" if result is None else str(result.outcome)

    @_step("expect NAME is NAME[ on NAME]")
    async def _expect_quality(self, path: str, quality: str, host: str | None) -> None:
        async with self._house.client(host) as kv:
            verdict = (await kv.point(path)).verdict
        if verdict.quality != quality:
            raise _Unmet(f"it is {verdict.quality}" + (f": {verdict.reason}" if verdict.reason else ""))

    @_step("expect NAME (=|has) TEXT[ on NAME]")
    async def _expect_value(self, path: str, how: str, text: str, host: str | None) -> None:
        async with self._house.client(host) as kv:
            reading = await visible(kv, Path.parse(path))
        if reading is None:
            raise _Unmet("it has no value")
        found, wanted = reading.value, _value(text)
        is_partial = how == "has" and isinstance(found, dict) and isinstance(wanted, dict)
        _same({key: found.get(key) for key in wanted} if is_partial else found, wanted)

    @_step(CHECK_ASSURANCES)
    async def _check_assurances(self) -> None:
        self._check_only(assurance_laws.LAWS)

    @_step(CHECK_OWNERS)
    async def _check_owners(self) -> None:
        self._check_only((*owner_laws.LAWS, *assurance_laws.LAWS, *DEFAULT_LAWS))

    @_step(CHECK_ENDINGS)
    async def _check_endings(self) -> None:
        self._check_only((*ending_laws.LAWS, *DEFAULT_LAWS))

    @_step(CHECK_DEFAULTS)
    async def _check_defaults(self) -> None:
        self._check_only((*DEFAULT_LAWS, *edit_laws.LAWS, *assurance_laws.LAWS))

    def _note_hosts(self) -> None:
        for name, kind in self.journal.kinds.items():
            self.journal.hosts_of[name] = self._house.hosts_running(f"{kind}/{name}")
        self.journal.rule_hosts = self._house.hosts_running("rules/house")

    def _check_only(self, laws: Iterable[Law]) -> None:
        self._note_hosts()
        self.journal.end = anyio.current_time()
        self._judge(laws)

    def _judge(self, laws: Iterable[Law]) -> None:
        # The end of the run cuts the power of all devices, which is not part of their history.
        self.judged = replace(self.journal, channels=deepcopy(self.journal.channels))
        if broken := first_breaches(self.judged, laws):
            raise LawsBroken(broken, self.judged)

    @_step(CHECK)
    async def _check(self) -> None:
        journal = self.journal
        await self._recover()
        ends = [  # a fault can delay the start of a hold
            command.time + command.seconds + (COMMAND_AGE_S if journal.troubles(command.time, command.time) else 0)
            for command in journal.commands
            if command.seconds
        ]
        ends += [anyio.current_time() + rule.seconds for rule in journal.rules]
        ends += [anyio.current_time() + versions[-1].seconds for versions in journal.versions.values()]
        await self._run_until(max([anyio.current_time(), *ends]) + QUIET_S)
        for path, channel in journal.channels.items():
            if channel.role in ("relay", "action", "setpoint") and "turn" not in channel.attributes:
                journal.outcomes[path] = await self._outcome(path)
        self._note_hosts()
        if any(name.startswith("series/") for name in self._house.programs):
            journal.recorded = await recorded(self._house)
            journal.logbook = await told_by_logbook(self._house)
        journal.last_looks = [await look_at(self._house, host) for host in self._house.nodes]
        journal.active_rules = await active_rules(self._house)
        journal.dials, journal.end = dict(self._house.network.dials), anyio.current_time()
        self._judge((*LAWS, *MORE_LAWS))
