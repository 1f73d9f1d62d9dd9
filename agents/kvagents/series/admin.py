"""The agent's side of ``kv series list``, ``import``, ``correct``, ``rename`` and ``delete``."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from functools import partial
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from kvagents.framework import Failed, Question
from kvagents.framework.past import wire
from kvagents.framework.past.client import MOST_PATHS
from kvagents.framework.past.track import AMOUNT, Track, between, merged
from kvagents.series import edits
from kvagents.series.answers import Answers, checked
from kvagents.series.catalogue import recordable
from kvagents.series.file import File
from kvagents.series.folder import Folder
from kvagents.series.logbook import LOGBOOK
from kvagents.series.recorder import Recorder
from kvagents.series.store import Store
from kvagents.series.tables import NEVER
from kvnode.core.path import Path


class _Import(msgspec.Struct):
    path: str
    times: list[int]
    values: list[Any]
    hours: bytes = b""
    unit: str | None = None
    record: str | None = None


class _Correction(msgspec.Struct):
    path: str
    time: int
    gain: float | None
    made: int


class _Move(msgspec.Struct):
    id: str
    path: str
    to: str
    end: int


class Admin:
    """Handles administrative requests for the embedded store."""

    def __init__(self, file: File, recorder: Recorder, folder: Folder) -> None:
        self._folder: Final = folder
        self._file: Final = file
        self._recorder: Final = recorder

    async def inventory(self, question: Question) -> AsyncIterator[Any]:
        """Yield a row for each matching series."""
        paths = await Answers(self._file, self._recorder.flush).matching(question)
        for at in range(0, len(paths), MOST_PATHS):
            yield await self._file.use(partial(_rows, paths=paths[at : at + MOST_PATHS]))

    async def insert(self, question: Question) -> AsyncIterator[Any]:
        """Import points and hours of one path."""
        given = checked(dict(question), _Import)
        path = await self._editable(question, given.path)
        track = between(merged([Track(given.times, list(map(recordable, given.values)))]), 1, NEVER)
        catalogue = self._recorder.recording.catalogue
        sample = next((value for value in track.values if value is not None), 0)
        about = catalogue.meaning_of(path, catalogue.rule_of(path), sample, given.record)
        if given.record == AMOUNT:  # whatever its kind says, the values are not a running total
            about = replace(about, record=AMOUNT)
        if path not in await self._file.known([path]):
            await self._file.store({path: replace(about, unit=about.unit or given.unit)}, [])
        hours = wire.to_spans(given.hours)
        added = await self._file.use(lambda store: edits.insert(store, path, given.unit, track, hours))
        await self._folder.await_saved(self._file)
        yield list(added)

    async def delete(self, question: Question) -> AsyncIterator[Any]:
        """Delete points of one path, or only show them."""
        deletion, dry = checked(dict(question), edits.Deletion), question.get("dry") is not False
        path = await self._editable(question, deletion.path)
        found = await self._file.use(partial(edits.delete, deletion=deletion, dry=dry))
        if not dry:
            await self._file.use(partial(edits.delete, deletion=_of_logbook(deletion)))
            self._recorder.recording.edited(path)
            await self._folder.await_saved(self._file)
        yield found

    async def correct(self, question: Question) -> AsyncIterator[Any]:
        """Set the gain of one hour."""
        given = checked(dict(question), _Correction)
        path, now = await self._editable(question, given.path), self._file.now()
        hour = await self._file.use(lambda store: edits.correct(store, path, given.time, given.gain, given.made, now))
        await self._folder.await_saved(self._file)
        yield hour

    async def rename(self, question: Question) -> AsyncIterator[Any]:
        """Move one series to another path."""
        given = checked(dict(question), _Move)
        old, new = await self._editable(question, given.path), await self._editable(question, given.to)
        if old != new and await self._file.known([old]):
            deletion = edits.Deletion(given.id, str(old), 0, given.end)
            await self._file.use(partial(edits.rename, deletion=deletion, to=new))
            if await self._file.use(lambda store: LOGBOOK / old in store.series):
                await self._file.use(partial(edits.rename, deletion=_of_logbook(deletion), to=LOGBOOK / new))
            for path in (old, new):
                self._recorder.recording.edited(path)
        await self._folder.await_saved(self._file)
        yield True

    async def _editable(self, question: Question, text: str) -> Path:
        path = Path.parse(text)
        if not await question.permitted(await question.permitted([path]), write=True):
            raise Failed("denied", f"you may not change the history of {path}")
        await self._recorder.flush()
        return path


def _of_logbook(deletion: edits.Deletion) -> edits.Deletion:
    return replace(deletion, id=f"{deletion.id} logbook", path=str(LOGBOOK / Path.parse(deletion.path)))


def _rows(store: Store, paths: Sequence[Path]) -> list[dict[str, Any]]:
    rows = []
    for path in paths:
        series = store.series[path]
        points, size = store.blocks.size(series.id)
        row = {"path": str(path), "record": series.about.record, "unit": series.about.unit, "bytes": size}
        row |= {"points": points + len(store.logged(series.id).times), "first": store.first(series)}
        rows.append({**row, "last": series.last or None, "sections": [list(one) for one in series.about.sections]})
    return rows
