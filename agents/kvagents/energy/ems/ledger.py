"""Writes the accounts to the tree."""

from __future__ import annotations

from contextlib import ExitStack
from typing import Any, Final

import anyio

from kvagents.energy.ems.accounts import Accounts, Key, added, as_map
from kvagents.energy.ems.memory import PERIOD, RUN
from kvagents.energy.site import Site
from kvagents.framework import Link
from kvagents.framework.toolbox.binding_state import BindingState

FIRST_WRITE_S: Final = 10.0
WRITE_EVERY_S: Final = 60.0
RUNNING: Final = {"day": "today", "month": "this_month"}


class Ledger:
    """Adds to the entry of each period, so that neither a restart nor a wrong clock overwrites what it holds."""

    def __init__(self, site: Site, accounts: Accounts, link: Link) -> None:
        self._site: Final = site
        self._accounts: Final = accounts
        self._link: Final = link
        self._periods: Final[dict[Key, BindingState]] = {}
        self._merging: Final[dict[Key, ExitStack]] = {}
        self._started: Final = link.wall()
        self._written: dict[Key, Any] = {}
        self._open_records = accounts.open_records

    def write_transitions(self) -> None:
        """Write at once if a session or an episode of dimming has begun or ended."""
        if self._accounts.open_records != self._open_records:
            self._open_records = self._accounts.open_records
            self._write_changed(self._take_records())

    async def run(self) -> None:
        """Write at intervals, and once more when cancelled."""
        try:
            await anyio.sleep(FIRST_WRITE_S)
            while True:
                for key in self._accounts.amounts.keys() - self._periods.keys():
                    await self._open(key)
                self._write()
                await anyio.sleep(WRITE_EVERY_S)
        finally:
            self._write()
            for key in list(self._periods):
                self._close(key)

    async def _open(self, key: Key) -> None:
        path = self._site.dest / key
        async with self._link.inputs({"period": path}) as inputs:
            self._periods[key] = BindingState(self._link, path, inputs.image().last("period"), PERIOD)
            self._merging[key] = ExitStack()
            self._merging[key].enter_context(self._periods[key].merging())

    def _close(self, key: Key) -> None:
        del self._periods[key]
        self._merging.pop(key).close()

    def _write(self) -> None:
        self._write_changed(self._take_records() | self._take_periods())

    def _take_records(self) -> dict[Key, Any]:
        entries: dict[Key, Any] = {**self._accounts.records, ("ongoing",): self._accounts.ongoing()}
        self._accounts.records.clear()
        return entries

    def _take_periods(self) -> dict[Key, Any]:
        """Book the new amounts, and return the entries of the running periods. One whose total is unread waits."""
        amounts = self._accounts.amounts
        entries: dict[Key, Any] = {}
        for key in self._periods.keys() - amounts.keys():
            self._close(key)
        for key, state in self._periods.items():
            _, length, period = key
            totals = self._book(state, amounts.pop(key))
            entries["accounts", RUNNING[length]] = totals | {"period": period}
        return entries

    def _book(self, state: BindingState, amounts: dict[str, dict[str, Any]]) -> dict[str, Any]:
        stored = as_map(state.value)
        before = as_map(stored.get("accounts"))
        accounts = before | {name: added(before.get(name), new) for name, new in amounts.items()}
        totals = {"currency": self._site.currency, "accounts": accounts}
        run = as_map(stored.get(RUN))
        if run.get("since") != self._started:
            run = {"since": self._started, "base": before}
        if any(stored.get(name) != value for name, value in totals.items()):
            state.save(totals | {RUN: run | {"until": self._link.wall()}})
        return totals

    def _write_changed(self, entries: dict[Key, Any]) -> None:
        for key, value in entries.items():
            if self._written.get(key) != value:
                self._link.tell(self._site.dest / key, value)
        self._written = entries
