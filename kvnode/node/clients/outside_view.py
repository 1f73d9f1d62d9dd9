"""A partial replica refuses reads outside its view, because an empty answer would claim that nothing is there.

A command shows such a refusal to its user, and ends. A program that stays connected may go on failing unseen, and may
not even be able to write its own errors. So the node reports it.
"""

from __future__ import annotations

from typing import Final

import anyio

from kvnode.codec import admin_messages as a
from kvnode.codec import client_messages as p
from kvnode.codec.follow_messages import Follow
from kvnode.core.effects import Report
from kvnode.core.path import Path, PathError, Pattern
from kvnode.core.view import holds_only, reaches
from kvnode.node.driver import Driver
from kvnode.node.upkeep.error_records import OUTSIDE_VIEW

from .validation import RequestError, checked_path, checked_scope

CHECK_S: Final = 10.0
"""A client that is still connected this long after a refusal is reported."""
REMEMBERED_S: Final = 600.0
"""The report ends this long after the last refusal."""
MAX_FOLLOWED: Final = 100
MAX_NAMED: Final = 3
_ALL_TOPICS: Final = "mqtt.#"
"""Each host of a house runs a broker, which follows the topics that the view has. It may have none."""
_BROKERS_RECORDS: Final = (("@", "mqtt", "wills"), ("@", "mqtt", "brokers"), ("@", "mqtt", "parts"))
"""These come with any topic. If a client lacks one, the refusal of its message names that topic."""


class UnmetNeeds:
    """The node's one report about the clients that need a path outside its view."""

    def __init__(self, driver: Driver) -> None:
        self._driver: Final = driver
        self._texts: Final[dict[ViewCheck, str]] = {}

    def update(self, client: ViewCheck, text: str | None) -> None:
        """Record what a client lacks, or that it lacks nothing."""
        if self._texts.get(client) == text:
            return
        if text is None:
            del self._texts[client]
        else:
            self._texts[client] = text
        name = self._driver.replica.name
        needs = ", and ".join(sorted(set(self._texts.values()))[:MAX_NAMED])
        message = f"the view of {name} lacks {needs}; widen the view, or run the program on another node"
        report = Report(OUTSIDE_VIEW, name, message if needs else "the view suffices", resolved=not needs)
        self._driver.reports.take(report, self._driver.now())


class ViewCheck:
    """Checks the requests of the client `author` against the node's view."""

    def __init__(self, view: tuple[Pattern, ...], author: str, unmet: UnmetNeeds) -> None:
        self._view: Final = view
        self._author: Final = author or "a program"
        self._unmet: Final = unmet
        self._refused: str | None = None
        """The first path of a series of refusals."""
        self._refused_at = 0.0
        self._followed: set[tuple[int, str]] = set()
        """The streams and patterns that will never get anything."""
        self._has_missed = anyio.Event()

    def check(self, request: p.Message) -> None:
        """Raise RequestError for a read outside the view. Writes are only noted, since the replica refuses them."""
        match request:
            case p.Batch():
                for op in request.ops:
                    self._note_write(op.path, request.author)
            case p.SendEvent() if request.path[:2] != ("@", "answer"):
                self._note_write(request.path, request.author)
            case Follow():
                self._note_follow(request)
            case p.Cancel():
                self._followed = {(id, text) for id, text in self._followed if id != request.id}
        path = _read_outside(self._view, request)
        if path is None:
            return
        if isinstance(request, (p.Watch, p.Events)):  # a single read is often a look for something optional
            self._note_refusal(path)
        raise RequestError("reserved", f"{path}: {holds_only(self._view)}")

    def _note_write(self, path: tuple[str | int, ...], author: str | None) -> None:
        """While the line is down, a broker also publishes the wills of other sites, which are not needed here."""
        is_will = (author or "").partition(" ")[0] == "will"
        if is_will or path[:3] in _BROKERS_RECORDS:
            return
        if not any(pattern.matches(path) for pattern in self._view):
            self._note_refusal(checked_path(path))

    def _note_refusal(self, path: Path) -> None:
        self._refused = self._refused or str(_subject_of(path))
        self._refused_at = anyio.current_time()
        self._has_missed.set()

    def _note_follow(self, request: Follow) -> None:
        self._followed -= {(request.id, text) for text in request.remove}
        for text in request.add:
            try:
                prefix = Pattern(text).prefix
            except PathError:
                return  # the stream refuses it
            is_outside = prefix[:1] != ("@",) and not reaches(self._view, prefix)
            if is_outside and text != _ALL_TOPICS and len(self._followed) < MAX_FOLLOWED:
                self._followed.add((request.id, text))
                self._has_missed.set()

    async def run(self) -> None:
        """Report what the client lacks, until cancelled."""
        await self._has_missed.wait()
        try:
            while True:
                await anyio.sleep(CHECK_S)
                if anyio.current_time() > self._refused_at + REMEMBERED_S:
                    self._refused = None
                lacked = self._refused or min((text for _, text in self._followed), default=None)
                self._unmet.update(self, None if lacked is None else f"{lacked} for {self._author}")
        finally:
            self._unmet.update(self, None)


def _subject_of(path: Path) -> Path:
    """Return the agent, topic or value that would bring an entry into a view."""
    match tuple(path):
        case ("@", "claims", kind, name, *_):
            return Path(("agent", kind, name))
        case ("@", "mqtt", "retained", *topic):
            return Path(("mqtt", *topic))
        case ("@", "sources", _, *_):
            return Path(path[2:])
    return path


def _read_outside(view: tuple[Pattern, ...], request: p.Message) -> Path | None:
    """Return the path of a read if nothing that it asks for can be in the view. Raises RequestError."""
    match request:
        case p.Get():
            try:
                path = Path.from_key(request.key)
            except (ValueError, IndexError):
                return None  # no entry has such a key, here or elsewhere
            inside = any(pattern.matches(path) for pattern in view)
        case p.Tree() | p.Watch() | p.Events() | p.Dump() | a.History():
            path = checked_path(request.path)
            if isinstance(request, (p.Tree, p.Watch, p.Events)) and request.pattern:
                checked_scope(request)
                path = max(path, Pattern(request.pattern).prefix, key=len)
            inside = reaches(view, path)
        case _:
            return None
    # Commands and agents look up optional details below @, and manage without them.
    return None if inside or path[:1] == ("@",) else path
