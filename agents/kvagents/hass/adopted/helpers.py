"""Keeps an imported helper equal to its original during a trial, in which Home Assistant still owns it.

Its automations move one at a time, so both sides must see the same value. Home Assistant's changes are copied here.
A change here goes there once the helper has been handed over, and is undone before that.
"""

from __future__ import annotations

from typing import Any, Final

from kvagents.framework import Failed, Link, Lost, WatchItem
from kvagents.hass.adopted.parts import PARTS, STATE, UNAVAILABLE, UNKNOWN, EntityState, has_occurred
from kvagents.hass.adopted.states import EntityWatch, States
from kvnode.client import ABSENT, Change, EventItem, Uptodate
from kvnode.core.path import Path
from kvnode.data.system.wakeup import Wakeup
from kvnode.model.hosts import agent_of


class MirroredHelper:
    """The helper `entity`, whose copy is at `path`."""

    def __init__(self, entity: str, path: Path, link: Link) -> None:
        self._path: Final = path
        self._link: Final = link
        self._states: Final[States] = link.shared
        self._domain: Final = entity.partition(".")[0]
        self._part: Final = PARTS[self._domain][STATE]
        self._watch: Final = EntityWatch(entity, None, self._hear_there)
        self._errors: Final = link.path / ("helpers", entity)
        self._wanted: Any = ABSENT
        self._is_calling = False
        self._is_live = False
        self._wake: Final = Wakeup()

    async def run(self) -> None:
        """Run until cancelled."""
        unsubscribe = self._link.subscribe(self._path, self._hear_here)
        try:
            with self._states.watching(self._watch):
                while True:
                    await self._wake.wait()
                    self._wake.clear()
                    await self._pass_on()
        finally:
            unsubscribe()

    def _hear_here(self, item: WatchItem) -> None:
        self._is_live |= isinstance(item, Uptodate)
        if not self._is_live or not isinstance(item, (Change, EventItem)):
            return
        if agent_of(item.author) != self._link.reporter.book.subsystem:
            self._wanted = item.value
            self._wake.set()

    def _hear_there(self, before: EntityState | None, after: EntityState | None) -> None:
        if after is None or after.text in (UNAVAILABLE, UNKNOWN) or self._is_calling or self._wanted is not ABSENT:
            return
        assert self._part.read is not None
        if not self._part.is_event or has_occurred(before, after):
            try:
                self._link.tell(self._path, self._part.read(after), config=self._errors)
            except Failed as error:
                self._link.failed(self._errors, error.code, error.message)

    async def _pass_on(self) -> None:
        assert self._part.call is not None
        value = self._wanted
        self._wanted = ABSENT
        state = self._states.state_of(self._watch)
        if state is not None and value is not ABSENT and not self._link.in_trial(self._path):
            self._is_calling = True
            try:
                service, data = self._part.call(value, state)
                await self._states.api.call(f"{self._domain}.{service}", {**data, "entity_id": self._watch.entity})
            except Lost:
                raise
            except Failed as error:
                self._link.failed(self._errors, error.code, error.message)
            else:
                self._link.works(self._errors)
            finally:
                self._is_calling = False
        self._hear_there(None, self._states.state_of(self._watch))
