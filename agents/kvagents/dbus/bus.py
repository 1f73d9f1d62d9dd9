"""A D-Bus connection with time limits, which notices a dead link."""

from __future__ import annotations

import os
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager, suppress
from typing import Any, Final

import anyio
from dbus_fast import BusType, Message, MessageType
from dbus_fast.aio import MessageBus
from dbus_fast.auth import AuthAnonymous
from dbus_fast.errors import AuthError, DBusError
from dbus_fast.introspection import Node

from kvagents.dbus.access import Address
from kvagents.framework import Failed, Lost
from kvagents.framework.toolbox.tcp import discard_late_data, resolve_host

DAEMON: Final = "org.freedesktop.DBus"
PROPERTIES: Final = f"{DAEMON}.Properties"
TIMEOUT_S: Final = 10.0
PING_S: Final = 20.0
MAX_REASON: Final = 200
MAX_OVERDUE: Final = 2
"""The unanswered calls of one method. The daemon keeps them, and at its own limit refuses calls to any service."""

Handler = Callable[[Message], None]


class Bus:
    """An open connection; see :func:`connect`."""

    def __init__(self, raw: MessageBus, address: Address) -> None:
        self.raw: Final = raw
        self.address: Final = address
        self._handlers: list[Handler] = []
        self._rules: set[str] = set()
        self._inbox: list[Message] = []
        self._arrived = anyio.Event()
        self._overdue: dict[int, tuple[str, str, str]] = {}
        """The service, object and method of each call that has timed out, by its serial number."""
        raw.add_message_handler(self._enqueue)
        raw.add_message_handler(self._end_overdue_calls)

    async def call(
        self, service: str, path: str, member: str, signature: str = "", body: Sequence[Any] = (), returns: str = ""
    ) -> list[Any]:
        """Call ``INTERFACE.METHOD``. `returns` is the signature that the reply must have. Raises :class:`Failed`."""
        interface, _, method = member.rpartition(".")
        if not self.raw.connected:
            raise self._lost()
        callee = service, path, member
        if list(self._overdue.values()).count(callee) >= MAX_OVERDUE:
            raise Failed("timeout", f"{service} has still not answered an earlier {method}")
        message = Message(service, path, interface, method, signature=signature, body=[*body])
        try:
            with anyio.fail_after(TIMEOUT_S):
                reply = await self.raw.call(message)
        except TimeoutError:
            self._overdue[message.serial] = callee
            raise Failed("timeout", f"{service} did not answer {method} within {TIMEOUT_S:g} s") from None
        except (OSError, EOFError):
            raise self._lost() from None
        self._forget_overdue_calls(service)
        if reply.message_type is MessageType.ERROR:
            name = str(reply.error_name).rpartition(".")[2]
            reason = str(reply.body[0]) if reply.body else ""
            if name in ("ServiceUnknown", "NameHasNoOwner"):
                raise Failed("no_service", f"{service} is not on {self.address}")
            raise Failed("refused", f"{service} refused {method}: {name}: {reason[:MAX_REASON]!r}")
        if returns and reply.signature != returns:
            raise Failed("bad_reply", f"{service} answered {method} with type {reply.signature!r}, not {returns!r}")
        return list(reply.body)

    async def daemon(self, method: str, signature: str = "", *body: Any) -> Any:
        """Call the bus daemon itself, and return its result."""
        results = await self.call(DAEMON, "/org/freedesktop/DBus", f"{DAEMON}.{method}", signature, body)
        return results[0] if results else None

    async def owner(self, service: str) -> str | None:
        """The unique name that a service's signals carry, or None if it is not running."""
        try:
            return str(await self.daemon("GetNameOwner", "s", service))
        except Failed as error:
            if error.code != "no_service":
                raise
            return None

    async def introspect(self, service: str, path: str) -> Node:
        """The interfaces and children of an object."""
        (xml,) = await self.call(service, path, f"{DAEMON}.Introspectable.Introspect", returns="s")
        try:
            return Node.parse(xml, validate_property_names=False)
        except (SyntaxError, ValueError, TypeError, RecursionError):
            raise Failed("bad_reply", f"the introspection data of {service} is not valid") from None

    async def match(self, **conditions: str) -> None:
        """Ask the daemon for these signals. The values must be valid D-Bus names, which need no quoting."""
        rule = ",".join(f"{key}='{value}'" for key, value in {"type": "signal", **conditions}.items())
        if rule not in self._rules:
            await self.daemon("AddMatch", "s", rule)
            self._rules.add(rule)

    @contextmanager
    def signals(self, handler: Handler) -> Iterator[None]:
        """Pass every signal that arrives during the block to `handler`."""
        self._handlers.append(handler)
        try:
            yield
        finally:
            self._handlers.remove(handler)

    def _end_overdue_calls(self, message: Message) -> None:
        """Note a late reply, which the daemon sends for a service that exits, or a name's new owner."""
        self._overdue.pop(message.reply_serial, None)
        if change := owner_change(message):
            self._forget_overdue_calls(change[0])

    def _forget_overdue_calls(self, service: str) -> None:
        self._overdue = {serial: callee for serial, callee in self._overdue.items() if callee[0] != service}

    def _enqueue(self, message: Message) -> None:
        """Queue a signal. dbus-fast calls this outside any task, where handlers could not use anyio."""
        if message.message_type is MessageType.SIGNAL:
            self._inbox.append(message)
            self._arrived.set()

    async def _dispatch(self) -> None:
        """Deliver signals. Handlers never wait, so the inbox holds at most one event loop round of input."""
        while True:
            await self._arrived.wait()
            messages, self._inbox, self._arrived = self._inbox, [], anyio.Event()
            for message in messages:
                for handler in self._handlers:
                    handler(message)

    def _lost(self) -> Lost:
        return Lost("unreachable", f"lost the connection to {self.address}")

    async def _await_disconnect(self) -> None:
        with suppress(OSError, EOFError):
            await self.raw.wait_for_disconnect()  # type: ignore[no-untyped-call]  # not annotated
        raise self._lost()

    async def _ping(self) -> None:
        with suppress(Failed):
            while True:
                await anyio.sleep(PING_S)
                await self.daemon("GetId")
        raise Lost("unreachable", f"{self.address} has stopped answering")


def owner_change(message: Message) -> tuple[str, str] | None:
    """The service and its new owner (empty if none), if this is the daemon's NameOwnerChanged."""
    if (message.sender, message.member) == (DAEMON, "NameOwnerChanged"):
        return message.body[0], message.body[2]
    return None


@asynccontextmanager
async def connect(address: Address) -> AsyncIterator[Bus]:
    """Connect to a bus. The block is interrupted with :class:`Lost` if the connection dies."""
    ips = await resolve_host(address.host) if address.host else ()
    try:
        with anyio.fail_after(TIMEOUT_S):
            raw = await _open(address, ips)
    except (OSError, EOFError, AuthError, DBusError, ValueError) as error:
        number = getattr(error, "errno", None) or 0
        reason = os.strerror(number) if number > 0 else repr(str(error)[:MAX_REASON] or "no answer")
        raise Failed("unreachable", f"cannot connect to {address}: {reason}") from None
    bus = Bus(raw, address)
    try:
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(bus._await_disconnect)
            tasks.start_soon(bus._dispatch)
            tasks.start_soon(bus._ping)
            yield bus
            tasks.cancel_scope.cancel()
    finally:
        raw.disconnect()
        with anyio.CancelScope(shield=True):
            await anyio.sleep(0.005)  # dbus-fast closes the socket in the next round of the event loop


async def _open(address: Address, ips: tuple[str, ...]) -> MessageBus:
    if not address.host:
        return await MessageBus(bus_type=BusType[address.transport.upper()]).connect()
    hosts = [f"tcp:host={ip},port={address.port}" for ip in ips if ":" not in ip]
    if not hosts:
        raise ValueError("the host has no IPv4 address")
    bus = await MessageBus(";".join(hosts), auth=AuthAnonymous()).connect()
    discard_late_data(bus._sock)
    return bus
