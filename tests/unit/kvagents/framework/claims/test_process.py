"""A process counts as dead only if its lock proves that."""

from __future__ import annotations

import shutil
from dataclasses import replace

import pytest
from msgspec.structs import replace as with_fields

from kvagents.framework.claims import life_lock
from kvagents.framework.claims.claim import Claim
from kvagents.framework.claims.process import Process, running
from tests.support.virtual_node import T0

UNSIGNED = Claim("toy/t", "s", 1, T0, 30)


@pytest.fixture
def other_process(monkeypatch):
    """Return a function that makes a process with this one's host name and ID. It ends when it is dropped."""

    def make(data):
        with monkeypatch.context() as patch:
            patch.setattr(life_lock, "_byte_of", lambda pid: 7)
            return Process.own(data)

    return make


def in_container(claim):
    """Leave out the root folder, which containers do not share."""
    return replace(claim, lock=with_fields(claim.lock, folders=claim.lock.folders[:1]))


def test_a_holder_with_the_same_data_folder_is_alive_until_it_ends(tmp_path, other_process):
    holder = other_process(tmp_path)
    claim = Claim.from_value(in_container(holder.signed(UNSIGNED)).value())
    assert Process.own(tmp_path).is_alive(claim)
    del holder
    assert Process.own(tmp_path).knows_dead(claim)


def test_a_data_folder_that_is_created_later_still_shows_the_end(tmp_path, other_process):
    claim = in_container(other_process(tmp_path / "data").signed(UNSIGNED))
    assert not (tmp_path / "data").exists()
    (tmp_path / "data").mkdir()
    assert Process.own(tmp_path / "data").knows_dead(claim)


def test_a_copied_folder_proves_nothing_but_a_shared_root_does(tmp_path, other_process):
    (tmp_path / "data").mkdir()
    claim = other_process(tmp_path / "data").signed(UNSIGNED)
    successor = Process.own(shutil.copytree(tmp_path / "data", tmp_path / "copy"))
    assert successor.is_alive(in_container(claim)) is None
    assert successor.knows_dead(claim)


def test_a_cloned_machine_and_an_earlier_release_prove_nothing(tmp_path, other_process):
    claim = other_process(tmp_path).signed(UNSIGNED)
    own = Process.own(tmp_path)
    assert own.is_alive(replace(claim, lock=with_fields(claim.lock, boot="another"))) is None
    assert own.is_alive(replace(claim, lock=None)) is None


def test_a_session_of_this_process_ends_with_its_block(tmp_path):
    own = Process.own(tmp_path)
    with running(UNSIGNED.session):
        assert own.is_alive(own.signed(UNSIGNED))
    assert own.knows_dead(own.signed(UNSIGNED))


def test_an_earlier_boot_needs_the_same_data_folder(tmp_path):
    for name in ("own", "other"):
        (tmp_path / name).mkdir()
    own = Process.own(tmp_path / "own")
    claim = replace(own.signed(UNSIGNED), host=own.host + "-earlier")
    assert own.ran_before_boot(claim)
    assert own.ran_before_boot(replace(claim, lock=None))
    assert not Process.own(tmp_path / "other").ran_before_boot(claim)


@pytest.mark.parametrize("lock", ["mine", {"boot": "b", "byte": -1, "folders": []}, {"boot": "b", "byte": 1}])
def test_a_claim_with_a_malformed_lock_is_still_a_claim(lock):
    assert Claim.from_value(UNSIGNED.value() | {"lock": lock}) == UNSIGNED
