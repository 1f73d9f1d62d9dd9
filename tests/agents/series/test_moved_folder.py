"""The series and the logbook outlast whatever the owner does to the folder of a running agent."""

from __future__ import annotations

import shutil
from contextlib import closing
from functools import partial
from pathlib import Path as FilePath

import pytest

from kvagents.framework.past.track import HOUR, micros
from kvagents.series.agent import Series, Timing
from kvagents.series.commands.common import call
from kvagents.series.folder import Folder
from kvagents.series.logbook import LOGBOOK
from kvagents.series.meaning import About
from kvagents.series.store import Store
from kvagents.series.tables import NEVER
from kvnode.client import KvError
from kvnode.core.path import Path
from kvnode.model.sources import Source
from tests.agents.series.support import T0, TEMP, errors, running, served, today, until, values
from tests.support.moves import MOVES, move_and_link, no_patience, remove, rename_and_link

LAMP = Path.parse("home.lamp")
QUICK = Timing(flush_s=0.02, folder_s=0.02)


def after_a_crash(folder: FilePath, path: Path) -> list:
    """Return the values that a start would find now."""
    copy = shutil.copytree(folder, folder.with_name("crashed"))
    with closing(Store(copy, T0)) as store:
        recorded = [value for value in store.read(path, 0, NEVER).values if value is not None]
    shutil.rmtree(copy)
    return recorded


@pytest.mark.parametrize("move", [move for move in MOVES if move is not rename_and_link])
def test_a_store_carries_on_under_its_name(tmp_path: FilePath, move):
    folder = tmp_path / "data"
    with closing(Store(folder, T0)) as store:
        store.name([(TEMP, About())])
        for number in range(6):
            store.append(T0 + number, [(TEMP, T0 + number * HOUR, number)])
            if number in (0, 3):
                store.compress()
            elif number == 1:
                move(folder)
            elif number == 4:
                store.rescue()
        assert store.files.lost() == []
        assert after_a_crash(folder, TEMP) == list(range(6))


def test_another_store_in_its_place_is_kept_and_not_mixed_in(tmp_path: FilePath):
    with closing(Store(tmp_path / "other", T0)) as other:
        other.name([(TEMP, About())])
        for number in range(3):
            other.compress()
            other.append(T0 + number, [(TEMP, T0 + number * HOUR, 100 + number)])
    with closing(Store(tmp_path / "data", T0)) as store:
        store.name([(TEMP, About())])
        store.append(T0, [(TEMP, T0, 1)])
        remove(tmp_path / "data")
        (tmp_path / "other").rename(tmp_path / "data")
        store.rescue()
    assert after_a_crash(tmp_path / "data", TEMP) == [1]
    assert after_a_crash(*(tmp_path / "data").glob("replaced-*"), TEMP) == [100, 101, 102]


@pytest.mark.anyio
async def test_an_import_is_answered_once_it_is_in_the_new_place(tmp_path: FilePath, monkeypatch):
    no_patience(monkeypatch)
    async with served() as (dial, kv), running(dial, tmp_path) as agent:
        move_and_link(tmp_path / "here")
        await call(kv, agent, "insert", {"path": str(TEMP), "times": [micros(today()[0])], "values": [7]})
        assert after_a_crash(tmp_path / "here", TEMP) == [7]


@pytest.mark.anyio
async def test_an_agent_that_stops_saves_its_points_and_its_logbook_without_waiting(tmp_path: FilePath):
    async with served() as (dial, kv):
        await kv.set(Path(("@", "sources", *LAMP)), Source("bus/a", LAMP, kind="light", set=LAMP / "set").value())
        async with running(dial, tmp_path):
            await kv.set(LAMP, True, raw=True)
            await until(partial(values, kv), [True])
            remove(tmp_path / "here")
            await kv.set(LAMP, False, raw=True)
            await until(partial(values, kv), [True, False])
            assert not (tmp_path / "here").exists(), "the owner may be about to make a link"
    assert after_a_crash(tmp_path / "here", LAMP) == [True, False]
    assert len(after_a_crash(tmp_path / "here", LOGBOOK / LAMP)) == 2


@pytest.mark.anyio
async def test_a_rescue_that_fails_is_reported_and_repeated(tmp_path: FilePath, monkeypatch):
    no_patience(monkeypatch)
    folder = tmp_path / "here"
    async with served() as (dial, kv), running(dial, tmp_path, kind=Series(QUICK)) as agent:
        (tmp_path / "ssd").mkdir()
        async with Folder(tmp_path / "ssd", 1).locked():  # as another instance does
            folder.rename(tmp_path / "old")
            folder.symlink_to(tmp_path / "ssd")
            await kv.set(Path(("@", "sources", *TEMP)), Source("bus/a", TEMP, kind="temperature").value())
            await kv.set(TEMP, 1, raw=True)
            await until(partial(values, kv), [1])
            await until(partial(errors, kv), {"store_unavailable"})
            with pytest.raises(KvError, match="another agent uses it"):
                await call(kv, agent, "insert", {"path": "other", "times": [T0], "values": [7]})
        await until(partial(errors, kv), set())
        assert after_a_crash(folder, TEMP) == [1]
