"""The connection to one board. aioesphomeapi reconnects by itself, and at once when a board announces itself."""

from __future__ import annotations

import logging
from collections import deque
from functools import partial
from typing import Any, Final

import aioesphomeapi as api
import anyio

from kvagents.esphome.actions import ACTION, event_of
from kvagents.esphome.config import Board
from kvagents.esphome.entities import Listed, describe, period_of, taken_over
from kvagents.esphome.identity import Identity
from kvagents.esphome.keys import key_of
from kvagents.esphome.parts import UNCHANGED
from kvagents.esphome.search import mdns
from kvagents.framework import Failed, Feed, Input, Link, Report
from kvagents.framework.driving.drive import ANSWER_S, drive
from kvagents.framework.toolbox.moved_in import load_awaited
from kvagents.framework.toolbox.tcp import discard_late_data
from kvnode.client import KvError
from kvnode.data.clock import SYSTEM
from kvnode.data.system.wakeup import Wakeup
from kvnode.transport.names import NAME_CHECK_S, unresolved, why_unresolved

log: Final = logging.getLogger(__name__)

CONNECT_S: Final = 8.0
"""The time that a board gets at the start, before it counts as away."""
KEEPALIVE_S: Final = 10.0
"""The library gives up a connection that does not answer a ping for 4.5 times this long."""
GOODBYE_S: Final = 2.0
CLOCK_S: Final = 5.0
"""The interval at which a clock that has not been set is checked."""
MOST_EVENTS: Final = 100
"""The events of a board that may wait for the node."""
_KEY_ERRORS: Final[dict[type[Exception], str]] = {
    api.RequiresEncryptionAPIError: "needs its encryption key",
    api.InvalidEncryptionKeyAPIError: "does not accept the key",
    api.EncryptionPlaintextAPIError: "has no encryption, so remove its key",
    api.InvalidAuthAPIError: "does not accept the password",
}


class BoardConnection:
    """Feeds and drives the points of a board."""

    def __init__(self, board: Board, link: Link) -> None:
        self._board: Final = board
        self._link: Final = link
        self._label: Final = board.label
        self._sleeps: Final = bool(board.announced.get("sleeps"))
        secrets = link.machine.secret(self._label)
        self._gives_time: Final = SYSTEM.is_set()
        self._client: Final = api.APIClient(
            board.attributes["host"],
            board.attributes["port"],
            str(secrets.get("password") or ""),
            noise_psk=key_of(link.machine, self._label),
            expected_name=board.attributes.get("adopt_device"),
            client_info="kvnode",
            keepalive=KEEPALIVE_S,
            zeroconf_instance=mdns() if board.attributes.get("discovery", True) else None,
            timezone=board.attributes.get("zone"),
            provide_time=self._gives_time and not link.in_trial(),
        )
        self._feeds: Final = [(one.name, one.input, Feed(link, one.input)) for one in board.channels if one.input]
        self._outputs: Final = [(one, one.output) for one in board.channels if one.output]
        self._parts: dict[str, Listed] = {}
        self._readers: dict[object, list[tuple[Listed, Input, Feed]]] = {}
        self._states: Final[dict[object, api.EntityState]] = {}
        self._absence: str | None = f"{self._label} does not answer"
        self._was_tried: Final = anyio.Event()
        self._seen_at = anyio.current_time()
        self._goodbyes: Final[deque[float]] = deque(maxlen=3)
        self._events: Final[deque[tuple[str, dict[str, str]]]] = deque()
        self._has_events: Final = Wakeup()
        self._is_stranger = False
        """True if the last board that answered was another one."""
        self._is_over = False

    async def run(self) -> None:
        """Run until cancelled, or until the clock has been set. A board asks for the time at each new connection."""
        logging.getLogger("aioesphomeapi.reconnect_logic").setLevel(logging.CRITICAL)  # its failures become errors
        reconnecting = api.ReconnectLogic(
            client=self._client,
            on_connect=self._connected,
            on_disconnect=self._disconnected,
            on_connect_error=self._refused,
            name=self._board.attributes.get("adopt_device"),
            zeroconf_wake=self._board.attributes.get("discovery", True),
        )
        reconnecting.deep_sleep = self._sleeps
        try:
            await reconnecting.start()
            with anyio.move_on_after(CONNECT_S):
                await self._was_tried.wait()
            if not self._was_tried.is_set():
                await self._report_silence()
            async with anyio.create_task_group() as tasks:
                for channel, output in self._outputs:
                    apply, answer_s = partial(self._apply, channel.name), ANSWER_S if channel.input else 0.0
                    driving = partial(drive, answer_s=answer_s, tells_absence=True, sends_once=channel.sends_once)
                    tasks.start_soon(driving, self._link, output, apply)
                if self._sleeps and self._board.attributes["stale_after"]:
                    tasks.start_soon(self._watch_sleep, self._board.attributes["stale_after"])
                tasks.start_soon(self._send_events)
                if not self._gives_time:
                    while not SYSTEM.is_set():  # noqa: ASYNC110  # no event tells of it
                        await anyio.sleep(CLOCK_S)
                    tasks.cancel_scope.cancel()
        finally:
            self._is_over = True
            with anyio.CancelScope(shield=True):
                with anyio.move_on_after(GOODBYE_S):  # its answer shows that it has read the fail-safe values
                    await self._client.disconnect()
                self._client.force_disconnect()
                await reconnecting.stop()

    async def _report_silence(self) -> None:
        """Report a first attempt that is still under way. The library looks up local names by mDNS too."""
        host = self._board.attributes["host"]
        is_local = "." not in host or host.rstrip(".").endswith(".local")
        reason = None if is_local else await why_unresolved(host, NAME_CHECK_S)
        if not self._was_tried.is_set():
            self._away("offline", "does not answer" if reason is None else f"is out of reach: {reason}")

    async def _connected(self) -> None:
        try:
            device, infos, services = await self._client.device_info_and_list_entities()
            identity = Identity(device.name, device.mac_address)
            if not self._accept(identity):
                return await self._client.disconnect()
            self._client.subscribe_states(self._hear)
            self._client.subscribe_service_calls(self._hear_event)
        except api.APIConnectionError:
            return self._client.force_disconnect()
        if (connection := self._client._connection) is not None:
            discard_late_data(connection._socket)
        announced, self._parts = describe(device, infos, self._board.announced, services)
        announced["identity"] = identity.value(self._board.entries)
        is_whole = self._board.events is not None and "adopt_device" in self._board.attributes
        if is_whole and "points" not in self._board.announced:
            try:
                awaited = await load_awaited(self._link.kv)
            except KvError:
                return self._client.force_disconnect()
            if moved_in := taken_over(announced, self._parts, awaited.named_after(self._board.attributes)):
                announced["moved_in"] = moved_in
        if announced != self._board.announced:  # the new plan starts this binding again
            return self._link.tell(self._board.memory, {"announced": announced})
        self._link.up()
        self._link.online()
        self._note_absence(None)
        for name, input, feed in self._feeds:
            if listed := self._parts.get(name):
                self._readers.setdefault(listed.key, []).append((listed, input, feed))
            else:
                self._link.failed(input.path, "no_entity", f"{self._label} has no {name}")
        if left_out := ", ".join(announced["left_out"]):
            log.warning("%s has entities that are not supported: %s", self._label, left_out)

    def _accept(self, found: Identity) -> bool:
        """Return True for the board that was bound. Report any other."""
        bound, was_stranger = self._board.identity, self._is_stranger
        self._is_stranger = bound is not None and not bound.accepts(found, self._board.namesakes)
        if bound is not None and self._is_stranger and not was_stranger:
            other = f"its namesake {found.mac}" if found.name == bound.name else found.name
            self._away("wrong_board", f"is not at {self._client.address}, where {other} answers", bound.name)
        return not self._is_stranger

    async def _disconnected(self, is_expected: bool) -> None:
        if self._is_stranger:
            return
        if self._sleeps and self._absence is None and not self._is_over:
            self._renew()
            self._goodbyes.append(self._seen_at)
            known_s = self._board.announced.get("period")
            if is_expected and (period_s := period_of(list(self._goodbyes), known_s)) != known_s:
                self._link.tell(self._board.memory, {"announced": {**self._board.announced, "period": period_s}})
        self._states.clear()
        self._readers.clear()
        self._away("offline", f"has {'closed' if is_expected else 'lost'} the connection")

    async def _refused(self, error: Exception) -> None:
        self._is_stranger = False
        if trouble := next((text for sort, text in _KEY_ERRORS.items() if isinstance(error, sort)), None):
            self._away("key", f"{trouble}; see secrets.yaml")
        elif isinstance(error, api.BadNameAPIError):
            self._away("wrong_board", f"is not at {self._client.address}, where {error.received_name} answers")
        elif isinstance(error, api.ResolveAPIError):
            reason = unresolved(self._board.attributes["host"], "neither mDNS nor the name server has an address")
            self._away("offline", f"is out of reach: {reason}")
        else:
            self._away("offline", f"does not answer: {error}")

    def _away(self, code: str, trouble: str, name: str | None = None) -> None:
        if self._is_over:
            return
        name = name or self._label
        is_asleep = self._sleeps and code == "offline"
        self._note_absence(f"{name} {'is asleep' if is_asleep else trouble}")
        if not is_asleep:
            self._link.offline(code, f"{name} {trouble}")

    def _note_absence(self, reason: str | None) -> None:
        self._absence = reason
        self._was_tried.set()
        for _, output in self._outputs:
            self._link.away(output, reason)

    async def _watch_sleep(self, most_s: float) -> None:
        """Keep the values of a sleeper fresh while it is awake, and open one error when it is overdue."""
        while True:
            if self._absence is None:
                self._renew()
            left_s = self._seen_at + most_s - anyio.current_time()
            if left_s <= 0:
                self._link.offline("silent", f"{self._label} has not woken up for {most_s:g} s")
            await anyio.sleep(left_s if 0 < left_s < most_s / 2 else most_s / 2)

    def _renew(self) -> None:
        self._seen_at = anyio.current_time()
        for state in list(self._states.values()):
            self._hear(state)

    def _hear(self, state: api.EntityState) -> None:
        key = (type(state), state.device_id, state.key)
        is_first = key not in self._states
        for listed, input, feed in self._readers.get(key, ()):
            if listed.platform != "event":
                self._states[key] = state
            value = listed.read(state)
            if value is None and not self._sleeps:  # after each wake-up, a sleeper has none until it has measured
                feed.unavailable()
            elif value is not None and value is not UNCHANGED:
                is_stored = is_first and not (self._sleeps or input.is_event)
                report = Report.STORED if is_stored else Report.CHANGE
                feed.tell(value, is_cached=is_first and self._may_be_old(input), report=report)

    def _may_be_old(self, input: Input) -> bool:
        """Return True if the first state of a connection must not renew a value. A board keeps a dead sensor's last."""
        return input.stale_after_s is not None and input.set is None and not self._sleeps

    def _hear_event(self, call: api.HomeassistantServiceCall) -> None:
        if self._board.events is None:
            log.warning("%s sends %s, which needs a dest for the whole board", self._label, call.service)
        elif len(self._events) >= MOST_EVENTS:
            self._link.failed(
                self._link.path / "events", "too_many", f"{call.service} is dropped: the node is too slow"
            )
        else:
            self._events.append(event_of(call))
            self._has_events.set()

    async def _send_events(self) -> None:
        """Pass the board's events on, until cancelled."""
        while True:
            self._has_events.clear()
            while self._events and self._board.events is not None:
                name, data = self._events.popleft()
                try:
                    await self._link.kv.send(self._board.events / name, data)
                except (KvError, ValueError) as error:
                    self._link.failed(self._link.path / "events", "not_sent", f"the event {name} is dropped: {error}")
                else:
                    self._link.works(self._link.path / "events")
            await self._has_events.wait()

    async def _apply(self, name: str, value: Any) -> Any:
        """Send a command. The board does not answer one that changes nothing, so its last state confirms that."""
        listed = self._parts.get(name)
        if self._absence is not None:
            raise Failed("offline", self._absence)
        if listed is None or listed.part.write is None:
            raise Failed("bad_value", f"{self._label} has no {name} that takes commands")
        if listed.part.kind == "button" and value is False:  # the release of a press
            return None
        try:
            if listed.platform == ACTION:
                await self._client.execute_service(**listed.part.write(value))
            else:
                send = getattr(self._client, f"{listed.platform}_command")
                send(listed.info.key, device_id=listed.info.device_id, **listed.part.write(value))
        except api.APIConnectionError as error:
            raise Failed("offline", f"{self._label} does not answer: {error}") from None
        return value if listed.key in self._states and listed.read(self._states[listed.key]) == value else None
