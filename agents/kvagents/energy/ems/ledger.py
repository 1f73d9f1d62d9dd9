"""Writes the accounts to the tree."""

from __future__ import annotations

from typing import Any, Final

import anyio

from kvagents.energy.ems.accounts import Accounts, Key, added, as_map
from kvagents.energy.site import Site
from kvagents.framework import Link

FIRST_WRITE_S: Final = 10.0
WRITE_EVERY_S: Final = 60.0
RUNNING: Final = {"day": "today", "month": "this_month"}


class Ledger:
    """Adds to the entry of each period, so that neither a restart nor a wrong clock overwrites what it holds."""

    def __init__(self, site: Site, accounts: Accounts, link: Link) -> None:
        self._site: Final = site
        self._accounts: Final = accounts
        self._link: Final = link
        self._totals: dict[Key, dict[str, Any]] = {}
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
                for key in self._accounts.amounts.keys() - self._totals.keys():
                    async with self._link.inputs({"period": self._site.dest / key}) as inputs:
                        self._totals[key] = as_map(as_map(inputs.image().last("period")).get("accounts"))
                self._write()
                await anyio.sleep(WRITE_EVERY_S)
        finally:
            self._write()

    def _write(self) -> None:
        self._write_changed(self._take_records() | self._take_periods())

    def _take_records(self) -> dict[Key, Any]:
        entries: dict[Key, Any] = {**self._accounts.records, ("ongoing",): self._accounts.ongoing()}
        self._accounts.records.clear()
        return entries

    def _take_periods(self) -> dict[Key, Any]:
        """Move the new amounts into the totals, and return their entries. A period whose total is unread waits."""
        amounts = self._accounts.amounts
        entries: dict[Key, Any] = {}
        self._totals = {key: self._totals[key] for key in amounts if key in self._totals}
        for key, totals in self._totals.items():
            _, length, period = key
            totals |= {name: added(totals.get(name), new) for name, new in amounts.pop(key).items()}
            entries[key] = {"currency": self._site.currency, "accounts": dict(totals)}
            entries["accounts", RUNNING[length]] = entries[key] | {"period": period}
        return entries

    def _write_changed(self, entries: dict[Key, Any]) -> None:
        for key, value in entries.items():
            if self._written.get(key) != value:
                self._link.tell(self._site.dest / key, value)
        self._written = entries
