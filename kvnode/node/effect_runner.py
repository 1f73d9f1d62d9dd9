"""Executes the replica's effects: storing, sending and notifying."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from kvnode.core.effects import Acked, Close, Deliver, Effect, LinkId, Notify, Now, Persist, Report, Send
from kvnode.core.messages import Event
from kvnode.core.system import SYSTEM_KEY

from .listeners import Listeners
from .pending import Port
from .reports import Reports
from .writer import Writer

_SYSTEM_BYTES: Final = len(SYSTEM_KEY)


class Outlet:
    """Executes effects in order, without waiting. Sends through the links' `ports` and increments `counters`."""

    def __init__(self, store: Writer, reports: Reports, counters: dict[str, int]) -> None:
        self._store: Final = store
        self._reports: Final = reports
        self._counters: Final = counters
        self.ports: Final[dict[LinkId, Port]] = {}
        self.notified: Final[Listeners[Sequence[Notify]]] = Listeners()
        self.system_notified: Final[Listeners[Sequence[Notify]]] = Listeners()
        self.delivered: Final[Listeners[Event]] = Listeners()
        self.is_overtaken: Callable[[Event, Now], bool] = lambda event, now: False
        self.token = 0
        """The token of the latest transaction."""
        self.acknowledged = False
        """Set when an acknowledgement arrives. The driver resets it."""

    def carry_out(self, effects: Sequence[Effect], now: Now) -> None:
        """Execute the effects.

        Ports only queue, so their output is sent together at the end. Change notifications go out last, but before any
        events that followed the changes.
        """
        touched: dict[LinkId, Port] = {}
        changes: list[Notify] = []
        for effect in effects:
            if type(effect) is Notify:  # nearly all of a batch, and a class pattern is slow
                changes.append(effect)
                continue
            match effect:
                case Send(link):
                    if self._send(effect):
                        touched[link] = self.ports[link]
                case Persist(token):
                    self.token = token
                    self._store.add(effect)
                case Acked():
                    self.acknowledged = True
                case Close(link, why, fatal):
                    port = self.ports.pop(link, None)
                    if port is not None:
                        port.close(why, fatal)
                case Deliver(event):
                    if changes:
                        self._notify(changes)
                        changes = []
                    self._counters["events"] += 1
                    if not self.is_overtaken(event, now):
                        self.delivered.tell(event)
                case Report():
                    self._reports.take(effect, now)
        for port in touched.values():
            port.flush()
        if changes:
            self._notify(changes)

    def _notify(self, changes: list[Notify]) -> None:
        self._counters["notified"] += len(changes)
        self.notified.tell(changes)
        if system := [change for change in changes if change.key[:_SYSTEM_BYTES] == SYSTEM_KEY]:
            self.system_notified.tell(system)

    def _send(self, effect: Send) -> bool:
        port = self.ports.get(effect.link)
        if port is None:
            return False
        port.send(effect.seq, effect.message)
        self._counters["sent"] += 1
        return True
