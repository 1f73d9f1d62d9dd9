"""Copies a server's events to ``source``, and local changes and acknowledgements to the server."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from datetime import datetime
from functools import partial
from typing import Any, Final

import anyio

from kvagents.cal import ics
from kvagents.cal.caldav import CalDavAccount, Collection
from kvagents.cal.config import Calendar
from kvagents.framework import Failed, Link, shown
from kvagents.framework.toolbox.http_client import HttpClient, HttpError
from kvagents.framework.toolbox.mirror import SubtreeMirror
from kvnode.client import ABSENT
from kvnode.data.errors import Severity

RINGING_INTERVAL_S: Final = 10.0
"""While an alarm rings, an acknowledgement from a phone should arrive before the next step."""
FIRST_RETRY_S: Final = 5.0
LOGIN_RETRY_S: Final = 300.0
"""Servers lock out clients that keep sending a wrong password."""


class Sync:
    """Synchronizes one calendar. A failure never removes events from the tree."""

    def __init__(self, link: Link, calendar: Calendar) -> None:
        self._link = link
        self._calendar = calendar
        self._tree = SubtreeMirror(link)
        self._collection: Collection | None = None
        self._validators: dict[str, str] = {}
        self._sources: dict[str, str] = {}
        self._acks: Mapping[str, datetime] = {}
        self._sent: dict[str, datetime] = {}
        self._is_ringing = False
        self._retry_s = FIRST_RETRY_S
        self._pull_part = link.path / ("source",)
        self._push_part = link.path / ("local",)
        self.parts = self._pull_part, self._push_part

    def update(self, acks: Mapping[str, datetime], *, is_ringing: bool) -> None:
        """Set the acknowledgements that the server lacks, by UID, and whether an alarm is ringing."""
        if self._calendar.name and (acks, is_ringing) != (self._acks, self._is_ringing):
            self._acks, self._is_ringing = acks, is_ringing
            self._sent = {uid: time for uid, time in self._sent.items() if uid in acks}
            self._tree.wake()

    async def run(self, url: str) -> None:
        """Poll until cancelled."""
        async with HttpClient(self._link.machine) as http:
            with self._tree as tree:
                tree.follow(self._calendar.at("source"))
                tree.follow(self._calendar.at("local"))
                await tree.loaded()
                while True:
                    work = self._work()
                    pause_s = await self._poll(http, url)
                    with anyio.move_on_after(pause_s):
                        while self._work() == work:
                            await tree.wait()

    async def _poll(self, http: HttpClient, url: str) -> float:
        """Synchronize once and report the outcome. Return the seconds until the next poll."""
        pause_s = self._calendar.interval_s
        if self._is_ringing:
            pause_s = min(pause_s, RINGING_INTERVAL_S)
        try:
            await self._once(http, url)
        except Failed as error:
            is_temporary = isinstance(error, HttpError) and error.is_temporary
            severity = Severity.WARNING if is_temporary else Severity.ERROR
            self._link.failed(self._pull_part, error.code, error.message, severity)
            if error.code == "rejected":  # the calendar may have moved
                self._collection = None
            if error.code == "unauthorized":
                return LOGIN_RETRY_S
            if error.code not in ("rate_limited", "too_large"):
                pause_s = min(pause_s, self._retry_s)
                self._retry_s = 2 * pause_s
        else:
            self._link.works(self._pull_part)
            self._retry_s = FIRST_RETRY_S
        return pause_s

    def _local(self) -> dict[str, str]:
        found = self._tree.children(self._calendar.at("local")) if self._calendar.name else {}
        return {uid: text for uid, text in found.items() if isinstance(text, str)}

    def _work(self) -> object:
        """Return a value that changes when there is a reason to poll early."""
        return self._local(), self._acks, self._is_ringing

    async def _once(self, http: HttpClient, url: str) -> None:
        uploaded = {}
        if self._calendar.name is None:
            await self._pull_feed(http, url)
        else:
            if self._collection is None:
                self._collection = await CalDavAccount(http, url, self._calendar.user).open(self._calendar.name)
            self._sources = await self._collection.pull()
            if not self._link.in_trial():
                uploaded = await self._push(self._collection)
        while not await self._tree.write(self._changes(uploaded)):
            await self._tree.wait()

    def _changes(self, uploaded: Mapping[str, str]) -> dict[Any, Any]:
        # An oversized event is cut just past the limit, so that it fits into the tree and is reported.
        sources = {uid: text[: ics.MAX_SOURCE + 1] for uid, text in self._sources.items()}
        for uid, old in self._tree.children(self._calendar.at("source")).items():
            if sources.get(uid, old) != old and ics.unstamped(str(old)) == ics.unstamped(sources[uid]):
                sources[uid] = old
        done = [self._calendar.at("local", uid) for uid, text in self._local().items() if uploaded.get(uid) == text]
        writes = self._tree.replacing(self._calendar.at("source"), sources) | dict.fromkeys(done, ABSENT)
        return dict(sorted(writes.items(), key=lambda write: write[1] is ABSENT))  # no event is missing in between

    async def _pull_feed(self, http: HttpClient, url: str) -> None:
        reply = await http.request(
            "GET", url, headers=self._validators, user=self._calendar.user, accept=(304,), max_bytes=ics.MAX_BYTES
        )
        if reply.status == 304:
            return
        try:
            self._sources = await anyio.to_thread.run_sync(ics.split, ics.decode(reply.body))
        except Failed as error:
            raise Failed(error.code, f"{error.message} (for a CalDAV server, set calendar)") from None
        names = {"if-none-match": "etag", "if-modified-since": "last-modified"}
        self._validators = {ask: reply.headers[name] for ask, name in names.items() if name in reply.headers}

    async def _push(self, collection: Collection) -> dict[str, str]:
        """Upload changes and acknowledgements, even if some are refused. Return the accepted changes."""
        refusals: list[str] = []

        async def accepts(uid: str, change: Callable[[], Awaitable[None]]) -> bool:
            try:
                await change()
            except Failed as error:
                if error.code in ("unreachable", "timeout", "rate_limited"):
                    raise
                name = ics.summary_of(local.get(uid) or self._sources.get(uid, "")) or uid
                refusals.append(f"cannot update {shown(name)} on the server: {error.message}")
                return False
            return True

        local = self._local()
        uploaded = {
            uid: text for uid, text in local.items() if await accepts(uid, partial(collection.store, uid, text))
        }
        acks = {uid: time for uid, time in self._acks.items() if self._sent.get(uid) != time and uid not in local}
        for uid, time in acks.items():
            if await accepts(uid, partial(collection.acknowledge, uid, time)):
                self._sent[uid] = time
        if refusals:
            self._link.failed(self._push_part, "not_uploaded", refusals[0], Severity.WARNING)
        else:
            self._link.works(self._push_part)
        if uploaded or acks:
            self._sources = await collection.pull()
        return uploaded
