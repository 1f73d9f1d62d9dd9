"""The owner moves, replaces or deletes the data folder of a store that is in use."""

from __future__ import annotations

import shutil
from contextlib import closing

import pytest

from kvnode.core.entry import encode_record
from kvnode.core.ticks import Ticks
from kvnode.data.system.open_files import ABSENT_S
from kvnode.store.backup import restore
from kvnode.store.base import StoreMoved
from kvnode.store.wal_store import RESCUED, WalStore
from tests.harness.store_bench import INC, persist, read_all
from tests.support import moves
from tests.support.records import path_of, version


class Running:
    def __init__(self, folder):
        self.folder = folder
        self.now = 0.0
        self.store = WalStore(folder, clock=lambda: self.now)
        self.store.load()
        self.confirmed = {}
        self.write()
        self.write()

    def write(self):
        tick = len(self.confirmed) + 1
        row = {path_of(tick).key: encode_record((version(tick),))}
        self.store.commit([persist(tick, row, {INC: Ticks((1, tick + 1))})])
        self.confirmed |= row

    def let_time_pass(self):
        with pytest.raises(StoreMoved):
            self.store.check_names()
        self.now += ABSENT_S


@pytest.fixture
def running(tmp_path):
    running = Running(tmp_path / "data")
    yield running
    running.store.close()


def rows_after_a_power_cut(folder):
    with closing(WalStore(shutil.copytree(folder, folder.with_name("found")))) as store:
        loaded = store.load()
        assert not loaded.doubts
        return read_all(loaded).rows


@pytest.mark.parametrize("move", [moves.move_and_link, moves.replace_by_copy])
def test_nothing_is_confirmed_until_the_data_has_its_names_again(running, move):
    move(running.folder)
    with pytest.raises(StoreMoved, match="leave the node running"):
        running.write()
    running.let_time_pass()
    running.write()
    running.write()
    assert rows_after_a_power_cut(running.folder) == running.confirmed


def test_a_rename_with_a_link_changes_nothing(running):
    moves.rename_and_link(running.folder)
    running.write()
    assert rows_after_a_power_cut(running.folder) == running.confirmed


def move_during_a_write(running):
    copy = shutil.copytree(running.folder, running.folder.with_name("ssd"))
    running.write()
    shutil.rmtree(running.folder)
    return copy


@pytest.mark.parametrize("is_stopped", [False, True])
def test_a_write_between_the_copy_and_the_removal_is_saved(running, is_stopped):
    running.folder.symlink_to(move_during_a_write(running))
    if is_stopped:
        running.store.close()
    else:
        running.let_time_pass()
        running.store.check_names()
    assert rows_after_a_power_cut(running.folder) == running.confirmed


def test_a_missing_folder_is_not_made_anew_and_leaves_a_backup(running):
    copy = move_during_a_write(running)
    running.let_time_pass()
    running.let_time_pass()
    running.store.close()
    assert not running.folder.exists()
    restore(f"{running.folder}{RESCUED}", str(copy), force=True)
    assert rows_after_a_power_cut(copy) == running.confirmed
