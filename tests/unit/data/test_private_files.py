"""Atomic replacement of files."""

import os
from pathlib import Path

import pytest

from kvnode.data.system.private_files import replace_file, rewrite, write_private


@pytest.mark.parametrize(("keep_mode", "mode"), [(False, 0o600), (True, 0o640)])
def test_rewrite_is_private_unless_the_mode_is_kept(tmp_path: Path, keep_mode: bool, mode: int):
    file = tmp_path / "users"
    rewrite(file, b"old", keep_mode=keep_mode)
    assert file.stat().st_mode & 0o777 == 0o600
    file.chmod(0o640)
    rewrite(file, b"new", keep_mode=keep_mode)
    assert (file.read_bytes(), file.stat().st_mode & 0o777) == (b"new", mode)


def test_two_writers_do_not_disturb_each_other(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    file = tmp_path / "trust"

    def let_the_other_write(fd: int) -> None:
        monkeypatch.undo()
        write_private(file, b"quick")

    monkeypatch.setattr(os, "fsync", let_the_other_write)
    write_private(file, b"slow")
    assert {path.name: path.read_bytes() for path in tmp_path.iterdir()} == {"trust": b"slow"}


def test_a_failed_rewrite_leaves_no_temporary_file(tmp_path: Path):
    (tmp_path / "users").mkdir()
    with pytest.raises(IsADirectoryError):
        rewrite(tmp_path / "users", b"new")
    assert [path.name for path in tmp_path.iterdir()] == ["users"]


def test_a_file_can_be_public_and_spare_the_disk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    synced: list[int] = []
    monkeypatch.setattr(os, "fsync", synced.append)
    replace_file(tmp_path / "f", b"new", mode=0o644, is_synced=False)
    assert (tmp_path / "f").read_bytes() == b"new"
    assert (tmp_path / "f").stat().st_mode & 0o777 == 0o644
    assert not synced
