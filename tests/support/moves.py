"""What an owner may do to the data folder of a running program."""

import shutil
from pathlib import Path

import pytest

from kvnode.data.system import open_files


def no_patience(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let programs rescue their files as soon as they notice a move."""
    monkeypatch.setattr(open_files, "SETTLE_S", 0)
    monkeypatch.setattr(open_files, "ABSENT_S", 0)


def move_and_link(folder: Path) -> None:
    """As ``mv`` to another disk does it."""
    elsewhere = shutil.copytree(folder, folder.with_name("ssd"))
    shutil.rmtree(folder)
    folder.symlink_to(elsewhere)


def rename_and_link(folder: Path) -> None:
    folder.symlink_to(folder.rename(folder.with_name("renamed")))


def rename(folder: Path) -> None:
    folder.rename(folder.with_name("renamed"))


def remove(folder: Path) -> None:
    shutil.rmtree(folder)


def replace_by_copy(folder: Path) -> None:
    shutil.copytree(folder.rename(folder.with_name("original")), folder)


MOVES = [move_and_link, rename_and_link, rename, remove, replace_by_copy]
