"""Connects an agent's persons to their sources and to the tree."""

from __future__ import annotations

import socket
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Final

import anyio
import msgspec

from kvagents.framework import Failed, Feed, Inputs, Known, Link, Question, WatchItem, value_at
from kvagents.framework.toolbox.binding_state import BindingState, binding_state
from kvagents.framework.toolbox.memory import Entry, Memory
from kvagents.framework.toolbox.topics import message_path
from kvagents.inv.model import Inventory
from kvagents.inv.presence import lan, owntracks
from kvagents.inv.presence.owntracks import Whereabouts
from kvagents.inv.presence.person import Person, Sign, at_home, decide
from kvagents.inv.presence.phones import SWEPT_AT_ONCE, Found, Phone, Search
from kvnode.client import Change, EventItem, KvError
from kvnode.core.path import Path, PathError
from kvnode.data.system.wakeup import Wakeup
from kvnode.model.sources import Quality

STATES: Final = Path(("@", "presence"))
ROUND_S: Final = 5.0
"""The longest time between two looks for phones."""
REPLY_S: Final = 1.0
"""The time that a neighbour gets to answer."""
CHECK_S: Final = 30.0
"""How often sources are checked for their age."""
PATIENCE_S: Final = 45.0
"""A source that is lost for longer opens an error."""
CATCH_UP_S: Final = 5.0
NAMES_S: Final = 3.0
MAX_LISTED: Final = 300

Directory = Callable[[], Awaitable[tuple[Inventory, Mapping[str, Any]]]]
"""Returns the inventory, and the entries below ``inv.seen``."""


@dataclass
class Stored:
    """A person's entry below ``@.presence``."""

    owntracks: Whereabouts = field(default_factory=Whereabouts)
    phones: dict[str, Found] = field(default_factory=dict)


def _newer_report(name: str, own: Entry, other: Entry) -> Any:
    own_report = _stored(own).owntracks
    is_own_newer = owntracks.newer(own_report, _stored(other).owntracks) is own_report
    return own[name] if is_own_newer else other[name]


MEMORY: Final = Memory(facts={"owntracks": _newer_report}, decisions=("phones",))


class Household:
    """The running persons of one agent. They share the search for phones."""

    def __init__(self) -> None:
        self._members: Final[list[_Member]] = []
        self._joined: Final = Wakeup()

    async def run(self, person: Person, link: Link) -> None:
        """Keep one person's value current, until cancelled."""
        paths = {str(path): path for path in person.values}
        async with binding_state(link, STATES / link.path[2:], MEMORY) as state, link.inputs(paths) as inputs:
            member = _Member(person, link, state, inputs)
            self._members.append(member)
            self._joined.set()
            try:
                await member.run()
            finally:
                self._members.remove(member)

    async def search(self, directory: Directory, link: Link, interval_s: float) -> None:
        """Look for the phones of all persons, until cancelled. Without any, it sends nothing."""
        place, search = link.path / ("network",), Search()
        worked_at = anyio.current_time()
        while True:
            self._joined.clear()
            phones = [phone for member in self._members for phone in member.phones]
            if not phones:
                link.works(place)
                await self._joined.wait()
                worked_at = anyio.current_time()
                continue
            try:
                lan.probe(search.probes(lan.look(anyio.current_time()), phones, anyio.current_time()))
                await anyio.sleep(REPLY_S)
                inventory, seen = await directory()
                now = anyio.current_time()
                look = lan.look(now)
                for phone in phones:
                    phone.take(look, inventory, seen, now)
            except Failed as error:
                for phone in phones:
                    phone.sign = phone.sign.then(None, anyio.current_time(), error.message)
                raise
            finally:
                for member in self._members:
                    member.wake()
            if not look.outage:
                worked_at = now
                link.works(place)
            elif now - worked_at > PATIENCE_S:
                link.failed(place, "network", f"phones cannot be found, because {look.outage}")
            await self._joined.wait(min(interval_s, ROUND_S) - REPLY_S)

    async def take_report(self, question: Question) -> AsyncIterator[bool]:
        """Take a message that OwnTracks has posted to the page. Yield whether it belongs to a person."""
        user, device = str(question.get("user", "")), str(question.get("device", "")) or "phone"
        names = (user.casefold(), f"{user}/{device}".casefold())
        members = [member for member in self._members if user and member.person.owntracks.casefold() in names]
        for member in members:
            owner = member.person.owntracks.partition("/")[0]
            try:
                topic = message_path(f"owntracks/{owner}/{device}")
            except PathError as error:
                raise Failed("bad_request", f"the device's name: {error}") from None
            if question.user != owner and not await question.permitted([topic], write=True):
                raise Failed("denied", f"you may not report for {owner}: that takes the right to write {topic}")
            member.take_report(question.get("message"))
        yield bool(members)


async def scan(question: Question) -> AsyncIterator[dict[str, str]]:
    """Sweep the networks once, and yield each device with the name that the resolver has for it."""
    addresses = lan.look(anyio.current_time()).all_addresses()
    devices: dict[str, dict[str, str]] = {}
    for start in range(0, len(addresses) or 1, SWEPT_AT_ONCE):
        lan.probe(addresses[start : start + SWEPT_AT_ONCE])
        await anyio.sleep(2 * REPLY_S)
        look = lan.look(anyio.current_time())
        for one in look.neighbours:
            if one.mac and one.answers is not False and look.is_local(one.address) and one.address not in look.routers:
                devices[one.mac] = {"mac": one.mac, "address": one.address}
    listed = list(devices.values())[:MAX_LISTED]
    with anyio.move_on_after(NAMES_S):
        async with anyio.create_task_group() as tasks:
            for device in listed:
                tasks.start_soon(_add_name, device)
    for device in listed:
        yield device


async def _add_name(device: dict[str, str]) -> None:
    with suppress(OSError):
        name, _ = await anyio.getnameinfo((device["address"], 0), socket.NI_NAMEREQD)
        device["name"] = name.partition(".")[0]


class _Member:
    """One running person."""

    def __init__(self, person: Person, link: Link, state: BindingState, inputs: Inputs) -> None:
        self.person: Final = person
        self.wake: Final = inputs.wake
        self._link: Final = link
        self._state: Final = state
        self._inputs: Final = inputs
        stored = _stored(state.value)
        state.on_facts = self._take_facts
        self.phones: Final = [Phone(given, stored.phones.get(given), anyio.current_time()) for given in person.phones]
        self._whereabouts = stored.owntracks
        self._tracked = Sign()
        self._values: Final = {name: Sign() for name in inputs.now()}
        self._feed: Final = Feed(link, person.input, durable=True)
        self._feed.ask = self.wake
        self._position: Final = [Feed(link, input) for input in person.position]
        self._doubt: tuple[Quality, str] | None = None

    async def run(self) -> None:
        link = self._link
        value = await value_at(link.kv, self.person.input.dest)
        last = value if isinstance(value, bool) else None
        with ExitStack() as stack:
            stack.callback(link.reporter.trust, link.path)
            async with anyio.create_task_group() as tasks:
                if self.person.owntracks:
                    stack.callback(link.subscribe(self.person.topic, self._hear, below=True, is_reading=True))
                    tasks.start_soon(self._catch_up)
                link.up()
                while True:
                    last = await self._round(last)

    async def _round(self, last: bool | None) -> bool | None:
        """Report the person, wait for news, and return the last known verdict."""
        now, signs = anyio.current_time(), self._signs()
        verdict = decide(self.person, signs, last, now)
        phones = {phone.given: phone.found for phone in self.phones if phone.found is not None}
        self._state.save(msgspec.to_builtins(Stored(self._whereabouts, phones), builtin_types=(datetime,)))
        if verdict.is_home is not None:
            last = verdict.is_home
            await self._feed.take(last)
            self._set_doubt(None)
        else:
            self._set_doubt((Quality.MISSING if last is None else Quality.UNKNOWN, verdict.reason))
        is_set_up = last is not None or bool(self._whereabouts.other_region)
        faults = [sign for sign in signs if sign.is_fault and is_set_up]
        if overdue := [sign for sign in faults if now - sign.since >= PATIENCE_S]:
            self._link.failed(self._link.path / ("source",), "source", f"{self.person.input.dest}: {overdue[0].reason}")
        else:
            self._link.works(self._link.path / ("source",))
        times = (verdict.until, now + CHECK_S, *(sign.since + PATIENCE_S for sign in faults))
        with anyio.CancelScope(deadline=min(time for time in times if time > now)):
            await self._inputs.changed()
        return last

    def _take_facts(self, value: Any) -> None:
        """Take what the app has told another host. Whether the person is at home is then decided again."""
        self._whereabouts = owntracks.newer(self._whereabouts, _stored(value).owntracks)
        self.wake()

    def _set_doubt(self, doubt: tuple[Quality, str] | None) -> None:
        if doubt is None:
            self._link.reporter.trust(self._link.path)
        elif doubt != self._doubt:
            self._link.reporter.doubt(self._link.path, *doubt)
        self._doubt = doubt

    def _signs(self) -> list[Sign]:
        person, now = self.person, anyio.current_time()
        for name, known in self._inputs.now().items():
            self._values[name] = _sign_of(name, known, self._values[name], now)
        signs = [*(phone.sign for phone in self.phones), *self._values.values()]
        if not person.owntracks:
            return signs
        reason = owntracks.doubt(self._whereabouts, person.region, person.silence_s, self._link.wall())
        inside = None if reason else self._whereabouts.inside
        self._tracked = self._tracked.then(inside, now, reason, is_fault=bool(reason))
        return [*signs, self._tracked]

    # -- OwnTracks ---------------------------------------------------------------------------------------------

    def take_report(self, payload: Any, age_s: float = 0.0) -> None:
        """Apply a message of the app. A retained or remembered one may have been applied before."""
        message, now = owntracks.parse(payload), self._link.wall()
        self._whereabouts = owntracks.after(self._whereabouts, message, self.person.region, now, max(age_s, 0.0))
        if age_s < CHECK_S and (position := owntracks.position(message)) is not None:
            for feed, degrees in zip(self._position, position, strict=False):
                feed.tell(degrees)
        self.wake()

    def _hear(self, item: WatchItem) -> None:
        if isinstance(item, EventItem):
            self.take_report(item.value, item.age)
        elif isinstance(item, Change) and not item.deleted:
            self.take_report(item.value, (self._link.wall() - item.time).total_seconds())

    async def _catch_up(self) -> None:
        """Take the messages that the node has kept while no instance was listening."""
        with anyio.move_on_after(CATCH_UP_S), suppress(KvError):
            async with self._link.kv.events(self.person.topic, back=self.person.silence_s) as events:
                async for event in events:
                    self._hear(event)


def _stored(value: Any) -> Stored:
    try:
        return msgspec.convert(value, Stored)
    except msgspec.ValidationError:
        return Stored()


def _sign_of(name: str, known: Known, before: Sign, now: float) -> Sign:
    if not known.is_fresh:
        is_fault = not known.is_explained and known.source is None
        return before.then(None, now, f"{name} is {known.freshness}", is_fault=is_fault)
    is_home = at_home(known.value)
    if is_home is None:
        return before.then(None, now, f"{name} means neither at home nor away", is_fault=True)
    return before.then(is_home, now)
