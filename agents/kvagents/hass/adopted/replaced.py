"""Keeps the automations off whose rules have been handed over, also after the trial.

Home Assistant turns one on again when it starts with ``initial_state: true``, or from a state that it has saved before
the hand-over. That is undone. A person's choice is only reported.
"""

from __future__ import annotations

from contextlib import ExitStack
from functools import partial
from typing import Any, Final

from kvagents.framework import Failed, Link, Lost, WatchItem
from kvagents.hass.adopted.parts import EntityState
from kvagents.hass.adopted.states import EntityWatch, States
from kvnode.client import Change, Uptodate
from kvnode.core.path import Path
from kvnode.data.system.wakeup import Wakeup
from kvnode.model.trial import TRIAL, HouseTrial, hand_overs_in

BOTH_ACT: Final = "both_act"


class ReplacedAutomations:
    """Follows the hand-overs and their automations."""

    def __init__(self, link: Link) -> None:
        self._link: Final = link
        self._states: Final[States] = link.shared
        self._entries: Final[dict[Path, Any]] = {}
        self._has_entries = False
        self._watches: Final[dict[str, ExitStack]] = {}
        self._running: Final[dict[str, bool]] = {}
        """The watched automations that are on, each with True if a person has turned it on."""
        self._wake: Final = Wakeup()

    async def run(self) -> None:
        """Run until cancelled."""
        unsubscribe = self._link.subscribe(TRIAL, self._hear_entry, below=True)
        try:
            while True:
                await self._wake.wait()
                self._wake.clear()
                await self._check()
        finally:
            unsubscribe()
            for watching in self._watches.values():
                watching.close()

    def _hear_entry(self, item: WatchItem) -> None:
        self._has_entries |= isinstance(item, Uptodate)
        if isinstance(item, Change) and item.deleted:
            self._entries.pop(item.path, None)
        elif isinstance(item, Change):
            self._entries[item.path] = item.value
        if self._has_entries:
            self._wake.set()

    def _hear_state(self, automation: str, before: EntityState | None, after: EntityState | None) -> None:
        if after is None or after.text != "on":
            self._running.pop(automation, None)
        elif automation not in self._running:
            self._running[automation] = before is not None and before.text == "off"
        self._wake.set()

    def _replaced(self) -> dict[str, Path]:
        """Return the hand-over of each automation whose rule acts."""
        trial = HouseTrial.of(self._entries)
        return {
            hand_over.automation: entry
            for entry, hand_over in hand_overs_in(self._entries).items()
            if hand_over.automation is not None and not trial.holds_back(hand_over.of)
        }

    async def _check(self) -> None:
        replaced = self._replaced()
        for automation in self._watches.keys() - replaced.keys():
            self._watches.pop(automation).close()
            self._running.pop(automation, None)
            self._link.works(self._place(automation))
        for automation in replaced.keys() - self._watches.keys():
            watch = EntityWatch(automation, None, partial(self._hear_state, automation))
            self._watches[automation] = ExitStack()
            self._watches[automation].enter_context(self._states.watching(watch))
        for automation, entry in replaced.items():
            if automation not in self._running:
                self._link.works(self._place(automation))
            elif self._running[automation] or not await self._turn_off(automation):
                message = (
                    f"{automation} is on in Home Assistant, and its rule acts too; "
                    f"turn it off, or if it should run, stop the rule and run kv delete {entry}"
                )
                self._link.failed(self._place(automation), BOTH_ACT, message)

    async def _turn_off(self, automation: str) -> bool:
        """Return False if Home Assistant refuses."""
        try:
            await self._states.api.call("automation.turn_off", {"entity_id": automation, "stop_actions": False})
        except Lost:
            raise
        except Failed:
            return False
        return True

    def _place(self, automation: str) -> Path:
        return self._link.path / ("automations", automation)
