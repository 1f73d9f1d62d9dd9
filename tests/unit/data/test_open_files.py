"""A program notices that its open files have lost their names, and gives a database its name back."""

import shutil
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from kvnode.data.system.database_rescue import rescue
from kvnode.data.system.open_files import ABSENT_S, SETTLE_S, OpenFiles
from tests.support.moves import MOVES, rename_and_link


class Clock:
    now = 0.0

    def __call__(self) -> float:
        return self.now


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    (tmp_path / "data").mkdir()
    return tmp_path / "data"


def watching(folder: Path, *names: str) -> tuple[OpenFiles, Clock]:
    clock = Clock()
    files = OpenFiles(folder, clock)
    for name in names:
        (folder / name).touch()
        files.add(name)
    return files, clock


@pytest.mark.parametrize("move", MOVES)
def test_a_name_is_lost_unless_it_leads_to_the_same_file(folder, move):
    files, _ = watching(folder, "a")
    assert files.lost() == []
    move(folder)
    assert files.lost() == ([] if move is rename_and_link else ["a"])


def test_a_new_file_cannot_pass_for_a_deleted_one(folder):
    files, _ = watching(folder, "a")
    (folder / "a").unlink()
    (folder / "a").touch()
    assert files.lost() == ["a"]


def test_the_owner_has_time_to_make_a_link(folder):
    files, clock = watching(folder, "a")
    shutil.rmtree(folder)
    assert not files.has_settled()
    clock.now += ABSENT_S - 1
    assert not files.has_settled()
    clock.now += 1
    assert files.has_settled()


def test_a_running_copy_is_awaited_but_not_the_programs_own_writes(folder):
    files, clock = watching(folder, "a", "own")
    (folder / "a").unlink()
    for size in range(3):
        clock.now += SETTLE_S
        (folder / "a").write_bytes(bytes(size))
        assert not files.has_settled()
    (folder / "own").write_bytes(b"more")
    clock.now += SETTLE_S
    assert files.has_settled()
    files.add("a")
    assert not files.has_settled()


def database(file: Path) -> sqlite3.Connection:
    db = sqlite3.connect(file, isolation_level=None)
    db.executescript("PRAGMA journal_mode = WAL; CREATE TABLE IF NOT EXISTS t (n)")
    return db


def numbers(file: Path) -> list[int]:
    with closing(database(file)) as db:
        return [n for (n,) in db.execute("SELECT n FROM t")]


@pytest.mark.parametrize("move", [move for move in MOVES if move is not rename_and_link])
def test_a_rescue_saves_what_was_written_after_the_move_and_keeps_what_it_replaces(folder, move):
    with closing(database(folder / "db")) as db:
        db.execute("INSERT INTO t VALUES (1)")
        move(folder)
        was_replaced = folder.exists()
        db.execute("INSERT INTO t VALUES (2)")
        aside = rescue(db, folder / "db")
    assert numbers(folder / "db") == [1, 2]
    assert (aside and numbers(aside / "db")) == ([1] if was_replaced else None)
    assert [file.name for file in folder.iterdir() if file != aside] == ["db"]


def test_a_damaged_database_that_was_moved_away_does_not_return(folder):
    with closing(database(folder / "db")) as db:
        db.executemany("INSERT INTO t VALUES (?)", [(bytes(3000),)] * 5)
    with (folder / "db").open("r+b") as file:
        file.seek(3 * 4096)
        file.write(b"\xff" * 4096)
    with closing(database(folder / "db")) as db:
        folder.rename(folder.with_name("damaged"))
        with pytest.raises(sqlite3.DatabaseError):
            rescue(db, folder / "db")
    assert list(folder.iterdir()) == []
