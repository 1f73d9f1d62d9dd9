"""A GX device over its MQTT broker (dbus-flashmq, Venus OS 3.20 and later).

Values arrive on ``N/PORTAL/ITEM``, but only while a client sends keep-alives. ``W/`` writes and ``R/`` reads an item.
"""

from __future__ import annotations

import json
import math
import ssl
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress
from typing import Any, Final

import aiomqtt
import anyio
import msgspec

from kvagents.dbus.access import Address
from kvagents.dbus.driver_probe import READS, DriverProbe
from kvagents.dbus.refusals import explain_certificate, explain_closed_port, explain_refused_login
from kvagents.dbus.values import from_dbus, to_variant
from kvagents.dbus.venus import MAX_ITEMS, Venus, split_item
from kvagents.framework import Failed, Lost, shown
from kvagents.framework.driving.pending_writes import OBEY_S, read_pauses
from kvagents.framework.toolbox.tcp import DISCARD_AT_CLOSE
from kvagents.framework.toolbox.tls import context_from_secrets

_LOGIN_REFUSALS: Final = (4, 5, 0x86, 0x87)
"""The reasons "bad user name or password" and "not authorized", in MQTT 3 and 5."""
TIMEOUT_S: Final = 10.0
KEEPALIVE_S: Final = 15.0
"""The device goes quiet after 60 s without a keep-alive. Until then it sends a heartbeat every 3 s."""
CONFIRM_S: Final = OBEY_S
PROBE_S: Final = 10.0
"""The length of a tick of :class:`DriverProbe`."""
FIRST_PROBE_S: Final = 5.0
"""A new connection waits this long for the drivers, since its first values come from the broker's cache."""
RECOVERY_S: Final = 2.0
"""A command waits this long for a sign of life from a driver that has hung."""
SERIAL: Final = "system/0/Serial"
"""The only retained item. The broker takes a read of it for a keep-alive."""


class MqttVenus(Venus):
    """A GX device behind its MQTT broker. Create it with :meth:`open`."""

    def __init__(self, client: aiomqtt.Client, address: Address) -> None:
        super().__init__()
        self._client = client
        self._address = address
        self._portal = address.portal
        self._complete = anyio.Event()
        self._is_alive = True
        self._probes: dict[str, DriverProbe] = {}
        self._all_answered = anyio.Event()

    @classmethod
    @asynccontextmanager
    async def open(cls, address: Address, secret: Mapping[str, Any]) -> AsyncIterator[Venus]:
        """Connect, and read all items. `secret` may have ``ca``, and ``user`` and ``password``, also a token's."""
        try:
            client = await _client(address, secret).__aenter__()
        except (aiomqtt.MqttError, OSError, UnicodeError) as error:
            raise _connection_failure(address, secret, error) from None
        try:
            async with anyio.create_task_group() as tasks:
                venus = cls(client, address)
                tasks.start_soon(venus._receive)
                with anyio.move_on_after(TIMEOUT_S):
                    await venus._complete.wait()
                if not venus._complete.is_set():
                    raise Failed("no_service", f"no GX device with Venus OS 3.20 or later answers at {address}")
                tasks.start_soon(venus._keep_alive)
                await venus._check_drivers()
                tasks.start_soon(venus._keep_probing)
                yield venus
                tasks.cancel_scope.cancel()
        finally:
            with anyio.move_on_after(1, shield=True), suppress(aiomqtt.MqttError):
                await client.__aexit__(None, None, None)

    async def _receive(self) -> None:
        with suppress(aiomqtt.MqttError):
            if not self._portal:
                await self._client.subscribe(f"N/+/{SERIAL}")
                self._portal = (await anext(self._client.messages)).topic.value.split("/")[1]
            prefix = f"N/{self._portal}/"
            await self._client.subscribe(f"{prefix}#")
            await self._publish("R", "keepalive")
            async for message in self._client.messages:
                if message.topic.value.startswith(prefix):
                    self._on_message(message.topic.value.removeprefix(prefix), message.payload)
        raise self._lost()

    def _on_message(self, item: str, payload: Any) -> None:
        self._is_alive = True
        if item == "full_publish_completed":
            self._complete.set()
            for probe in self._probes.values():
                probe.note_republish()
        elif not payload:
            self._remove(item)
        else:
            try:
                value = msgspec.json.decode(payload)["value"]
            except (msgspec.DecodeError, ValueError, TypeError, KeyError, RecursionError):
                value = None
            before = self._reported.get(item)
            self._update(item, value)
            if item in self.items:
                self._note_message(item, has_changed=self._reported[item] != before)

    def _note_message(self, item: str, *, has_changed: bool) -> None:
        device, _ = split_item(item)
        probe = self._probes.get(device)
        if probe is None:
            return
        was_hung = probe.is_hung
        if has_changed:
            probe.note_life()
        elif item == probe.item:
            probe.note_message()
        if was_hung and not probe.is_hung:
            self._mark(device, self._hung, is_marked=False)
            if not any(other.is_hung for other in self._probes.values()):
                self._all_answered.set()

    async def _check_drivers(self) -> None:
        """Wait for the first answer of each driver."""
        self._probes = {device: DriverProbe(item) for device, item in self._items_to_probe().items()}
        await self._probe()
        if self._probes:
            with anyio.move_on_after(FIRST_PROBE_S):
                await self._all_answered.wait()
        self._mark_hung_drivers()

    async def _keep_probing(self) -> None:
        while True:
            await anyio.sleep(PROBE_S)
            for device, item in self._items_to_probe().items():
                if device not in self._probes:
                    self._probes[device] = DriverProbe(item)
                    self._probes[device].note_life()  # it has only just announced itself
                self._probes[device].item = item
            await self._probe()
            self._mark_hung_drivers()

    def _items_to_probe(self) -> dict[str, str]:
        """Choose an item of each driver. The broker's own topics have no instance number."""
        chosen: dict[str, str] = {}
        for item in self.items:
            device, name = split_item(item)
            if name == "DeviceInstance":
                chosen[device] = item
            elif device.partition("/")[2].isdecimal() and item != SERIAL:
                chosen.setdefault(device, item)
        return chosen

    async def _probe(self) -> None:
        for probe in self._probes.values():
            if probe.item in self.items and probe.tick():
                await self._ask(probe)

    async def _ask(self, probe: DriverProbe) -> None:
        for _ in range(READS):
            await self._publish("R", probe.item)

    async def _ask_for_command(self, device: str) -> None:
        """Give a hung driver the chance to show that it has recovered."""
        probe = self._probes[device]
        if not probe.demand():
            return
        recovered = anyio.Event()

        def check(_item: str, _value: Any) -> None:
            if device not in self._hung:
                recovered.set()

        with self.listening(check, probe.item), anyio.move_on_after(RECOVERY_S):
            await self._ask(probe)
            await recovered.wait()

    def _mark_hung_drivers(self) -> None:
        for device, probe in self._probes.items():
            self._mark(device, self._hung, is_marked=probe.is_hung)

    async def _keep_alive(self) -> None:
        while self._is_alive:
            self._is_alive = False
            await self._publish("R", "keepalive", {"keepalive-options": ["suppress-republish"]})
            await anyio.sleep(KEEPALIVE_S)
        raise Lost("unreachable", f"{self._address} has stopped answering")

    async def _set(self, item: str, value: Any) -> None:
        """Write an item and read it back, because writes get no answer. Some items never signal a change.

        Each unanswered message stays pending in D-Bus, so a hung driver gets none, and a read waits for the last one.
        """
        device, _ = split_item(item)
        if device in self._hung:
            await self._ask_for_command(device)
        if device in self._hung:
            raise Failed("no_value", f"cannot set {item}: the driver of {device} does not answer")
        signature = {int: "x", float: "d", str: "s"}.get(type(self.items.get(item)))
        wanted = None if value is None else from_dbus(to_variant(value, signature))
        confirmed = anyio.Event()
        answered = anyio.Event()

        def check(_: str, found: Any) -> None:
            answered.set()
            if isinstance(found, float) and isinstance(wanted, float):
                is_set = math.isclose(found, wanted, rel_tol=1e-6)  # single precision
            else:
                is_set = found == wanted
            if is_set:
                confirmed.set()

        with self.listening(check, item), anyio.move_on_after(CONFIRM_S):
            await self._publish("W", item, {"value": wanted})
            pauses = read_pauses()
            while not confirmed.is_set():
                answered = anyio.Event()
                await self._publish("R", item)
                await answered.wait()
                with anyio.move_on_after(next(pauses)):
                    await confirmed.wait()
        if not confirmed.is_set():
            raise Failed("refused", f"{item} did not take the value {shown(value)}")

    async def _publish(self, verb: str, item: str, payload: Any = None) -> None:
        try:
            await self._client.publish(f"{verb}/{self._portal}/{item}", payload and json.dumps(payload, default=list))
        except aiomqtt.MqttError:
            raise self._lost() from None

    def _lost(self) -> Lost:
        return Lost("unreachable", f"lost the connection to {self._address}")


def _connection_failure(address: Address, secret: Mapping[str, Any], error: Exception) -> Failed:
    if isinstance(error, aiomqtt.MqttCodeError) and error.rc in _LOGIN_REFUSALS:
        return Failed("secrets", explain_refused_login(address, _user(secret)))
    message = f"cannot connect to {address}: {error}"
    socket_error = error.__context__  # aiomqtt passes on only its text
    if isinstance(socket_error, ssl.SSLCertVerificationError):
        return Failed("secrets", f"{message}. {explain_certificate(address)}")
    if isinstance(socket_error, ConnectionRefusedError):
        return Failed("unreachable", f"{message}. {explain_closed_port(address)}")
    return Failed("unreachable", message)


def _user(secret: Mapping[str, Any]) -> str | None:
    """Return the user to log in as, or None without a password. Only a token needs a particular one."""
    return str(secret.get("user", "kvnode")) if "password" in secret else None


class _TlsSocket(ssl.SSLSocket):
    """Closes itself if its handshake fails. paho leaves that to the garbage collector."""

    def do_handshake(self, block: bool = False) -> None:
        try:
            super().do_handshake(block)
        except OSError:
            self.close()
            raise


def _client(address: Address, secret: Mapping[str, Any]) -> aiomqtt.Client:
    tls = None
    if address.transport == "mqtts":
        tls = context_from_secrets(secret.get("ca"))
        tls.check_hostname = secret.get("check_hostname") is not False
        tls.sslsocket_class = _TlsSocket
    user = _user(secret)
    return aiomqtt.Client(
        address.host,
        address.port,
        username=user,
        password=None if user is None else str(secret["password"]),
        tls_context=tls,
        timeout=TIMEOUT_S,
        socket_options=[DISCARD_AT_CLOSE],
        max_queued_incoming_messages=MAX_ITEMS,
    )
