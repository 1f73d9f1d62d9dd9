"""Bindings of ordinary D-Bus services: properties, method calls, signals and systemd units."""

from __future__ import annotations

from collections import deque
from contextlib import suppress
from functools import partial
from typing import Any, Final

import anyio
from dbus_fast import Message, Variant

from kvagents.dbus.bus import DAEMON, PROPERTIES, Bus, owner_change
from kvagents.dbus.config import PLACEHOLDER, SYSTEMD, Member
from kvagents.dbus.values import from_dbus, to_arguments, to_variant
from kvagents.framework import AWAY, Failed, Feed, Link, Lost, shown
from kvagents.framework.driving.drive import ANSWER_S, drive
from kvagents.framework.toolbox.read_backs import follow_read_back
from kvnode.client import KvError

MAX_QUEUED_SIGNALS: Final = 1000
READ_BACK_S: Final = 10.0
"""How often a property is read that is only set, and shown at its ``state``."""
_UNIT_METHODS: Final = {"start": "StartUnit", "stop": "StopUnit", "restart": "RestartUnit", "reload": "ReloadUnit"}


class _Binding:
    """Follows one object across restarts of its service. Subclasses say what to read, and what a command does."""

    def __init__(self, spec: Member, link: Link) -> None:
        self.spec = spec
        self.link = link
        self.bus: Bus = link.shared
        self.object = spec.object
        self.feed = Feed(link, spec.input) if spec.input else None
        self.wake = anyio.Event()
        self._owner: str | None = None
        self.signature: str | None = None
        """The type of a property, once it has been set."""

    def _round(self, raw: float) -> Any:
        return raw if self.signature is None else from_dbus(to_variant(raw, self.signature))

    async def run(self) -> None:
        with self.bus.signals(self._dispatch):
            await self.bus.match(sender=DAEMON, member="NameOwnerChanged", arg0=self.spec.service)
            self._owner = await self.bus.owner(self.spec.service) or self._owner
            self.link.works(self.link.path)
            async with anyio.create_task_group() as tasks:
                if self.spec.output:
                    answer_s = ANSWER_S if self.feed and self.spec.role == "property" else 0.0
                    driving = partial(drive, answer_s=answer_s, rounds=self._round)
                    tasks.start_soon(driving, self.link, self.spec.output, self.apply)
                if self.feed:
                    await self._read(self.feed)
                elif self.spec.output and self.spec.role == "property":
                    await follow_read_back(self.link, self.spec.output, self.read_back, READ_BACK_S)

    async def _read(self, feed: Feed) -> None:
        failures = 0
        while True:
            self.wake = anyio.Event()
            wait_s = self.spec.interval_s
            try:
                await self.refresh(feed)
                failures = 0
            except Lost:
                raise
            except Failed as error:
                failures += 1
                wait_s = min(wait_s, self.link.policy.delay_s(failures, self.link.random))
                self.link.failed(self.link.path, error.code, error.message)
            with anyio.move_on_after(wait_s):
                await self.wake.wait()

    def _dispatch(self, message: Message) -> None:
        if (change := owner_change(message)) and change[0] == self.spec.service:
            self._owner = change[1]
            self.wake.set()
        elif (message.sender, message.path) == (self._owner, self.object):
            self.on_signal(message)

    def on_signal(self, message: Message) -> None:
        pass

    async def refresh(self, feed: Feed) -> None:
        raise NotImplementedError

    async def read_back(self) -> Any:
        raise NotImplementedError

    async def apply(self, command: Any) -> None:
        raise Failed("refused", f"a {self.spec.role} takes no commands")


class _Property(_Binding):
    @property
    def name(self) -> str:
        return self.spec.name

    def on_signal(self, message: Message) -> None:
        if (message.member, message.signature) == ("PropertiesChanged", "sa{sv}as"):
            interface, changed, invalidated = message.body
            if interface == self.spec.interface and (self.name in changed or self.name in invalidated):
                self.wake.set()

    async def refresh(self, feed: Feed) -> None:
        await self.bus.match(sender=self.spec.service, path=self.object, interface=PROPERTIES)
        feed.tell(from_dbus(await self.get(self.name)))

    async def read_back(self) -> Any:
        return from_dbus(await self.get(self.name))

    async def get(self, name: str) -> Variant:
        body = [self.spec.interface, name]
        value: Variant = (await self.bus.call(self.spec.service, self.object, f"{PROPERTIES}.Get", "ss", body, "v"))[0]
        return value

    async def apply(self, command: Any) -> None:
        self.signature = (await self.get(self.name)).signature
        body = [self.spec.interface, self.name, to_variant(command, self.signature)]
        await self.bus.call(self.spec.service, self.object, f"{PROPERTIES}.Set", "ssv", body)
        self.wake.set()


class _Unit(_Property):
    @property
    def name(self) -> str:
        return "ActiveState"

    async def refresh(self, feed: Feed) -> None:
        with suppress(Failed):  # without it systemd sends no signals; it refuses a second subscription
            await self._manager("Subscribe")
        (self.object,) = await self._manager("LoadUnit", self.spec.name, returns="o")
        if (await self.get("LoadState")).value == "not-found":
            raise Failed("no_value", f"systemd has no unit {self.spec.name}")
        await super().refresh(feed)

    async def apply(self, command: Any) -> None:
        verb = str(command)
        if isinstance(command, bool):
            verb = "start" if command else "stop"
        if verb not in _UNIT_METHODS:
            raise Failed("conversion", f"expected {', '.join(_UNIT_METHODS)}, true or false, not {shown(command)}")
        await self._manager(_UNIT_METHODS[verb], self.spec.name, "replace")

    async def _manager(self, method: str, *texts: str, returns: str = "") -> list[Any]:
        member = f"{SYSTEMD}.Manager.{method}"
        return await self.bus.call(SYSTEMD, self.spec.object, member, "s" * len(texts), texts, returns)


class _Call(_Binding):
    async def refresh(self, feed: Feed) -> None:
        if self.spec.output is None:
            await self.apply(None)

    async def apply(self, command: Any) -> None:
        spec = self.spec
        signature = spec.signature or (await self._signature() if spec.args else "")
        body = to_arguments(signature, [command if arg == PLACEHOLDER else arg for arg in spec.args])
        result = await self.bus.call(spec.service, self.object, f"{spec.interface}.{spec.name}", signature, body)
        if self.feed:
            self.feed.tell(_as_value(result))

    async def _signature(self) -> str:
        for interface in (await self.bus.introspect(self.spec.service, self.object)).interfaces:
            for method in interface.methods:
                if (interface.name, method.name) == (self.spec.interface, self.spec.name):
                    return method.in_signature
        raise Failed("refused", f"{self.object} lists no method {self.spec.interface}.{self.spec.name}")


class _Signal(_Binding):
    def __init__(self, spec: Member, link: Link) -> None:
        super().__init__(spec, link)
        self._queue: deque[Any] = deque(maxlen=MAX_QUEUED_SIGNALS)

    def on_signal(self, message: Message) -> None:
        if (message.interface, message.member) == (self.spec.interface, self.spec.name):
            self._queue.append(_as_value(message.body))
            self.wake.set()

    async def refresh(self, feed: Feed) -> None:
        spec, input = self.spec, self.spec.input
        assert input is not None
        await self.bus.match(sender=spec.service, path=self.object, interface=spec.interface, member=spec.name)
        while self._queue:
            value = self._queue.popleft()
            await feed.take(value)  # one write for each signal, since rules count those
            try:
                await self.link.kv.send(input.dest, input.converter.to_tree(value))
            except AWAY:  # events are not delivered late, but the last value is
                if self._queue:
                    feed.tell(self._queue[-1])
                self._queue.clear()
            except KvError as error:
                raise Failed(error.code, f"the node refuses the event {input.dest}: {error}") from None


def _as_value(body: list[Any]) -> Any:
    """Convert a message body: one argument stays as it is, several become a list, and none becomes true."""
    return from_dbus(body[0] if len(body) == 1 else body or True)


async def run_member(spec: Member, link: Link) -> None:
    """Run the binding until cancelled."""
    roles: dict[str, type[_Binding]] = {"property": _Property, "systemd": _Unit, "call": _Call, "signal": _Signal}
    await roles[spec.role](spec, link).run()
