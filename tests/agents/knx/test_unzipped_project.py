"""An ETS project that has been unzipped imports like its ``.knxproj``, or the message says what is missing."""

from __future__ import annotations

import shutil
from collections.abc import Callable
from pathlib import Path as FilePath

import pytest

from tests.agents.knx.test_project import project
from tests.support.commands import Result

Kv = Callable[..., Result]


@pytest.fixture
def folder(tmp_path: FilePath) -> FilePath:
    shutil.unpack_archive(project(tmp_path / "house.knxproj"), tmp_path / "house", "zip")
    return tmp_path / "house"


def imported(kv: Kv, file: FilePath) -> Result:
    return kv("knx", "import", str(file), "house", "--src", "set", "--dry-run")


@pytest.mark.parametrize("part", ["", "P-0001", "P-0001/0.xml", "P-0001/project.xml", "knx_master.xml"])
def test_any_part_gives_the_result_of_the_archive(kv: Kv, folder: FilePath, part: str):
    expected = imported(kv, folder.with_suffix(".knxproj"))
    result = imported(kv, folder / part)
    assert "1/0/1 (status 1/0/2)" in result.out
    assert (result.code, result.out, result.err) == (0, expected.out, expected.err)


@pytest.mark.parametrize("part", ["P-0001/0.xml", "P-0001/project.xml", "knx_master.xml"])
def test_a_file_by_itself_is_refused_with_advice(kv: Kv, folder: FilePath, tmp_path: FilePath, part: str):
    result = imported(kv, FilePath(shutil.copy(folder / part, tmp_path)))
    assert result.code == 2
    assert "ETS project" in result.err
    assert "give the .knxproj file itself" in result.err
    assert result.err.count("\n") == 1


@pytest.mark.parametrize("part", ["P-0001/0.xml", "P-0001/project.xml", "knx_master.xml", "M-0001/Hardware.xml"])
def test_a_missing_file_is_named(kv: Kv, folder: FilePath, part: str):
    (folder / part).unlink()
    assert f"which lacks {part};" in imported(kv, folder / "P-0001").err


def test_of_two_projects_in_one_folder_the_user_chooses(kv: Kv, folder: FilePath):
    shutil.copytree(folder / "P-0001", folder / "P-0002")
    assert "give one of P-0001, P-0002" in imported(kv, folder).err
    assert imported(kv, folder / "P-0001").code == 0


def test_a_protected_project_asks_for_its_password(kv: Kv, folder: FilePath):
    shutil.make_archive(str(folder / "P-0001"), "zip", folder / "P-0001")
    shutil.rmtree(folder / "P-0001")
    for part in ("", "P-0001.zip"):
        assert "give --password-file" in imported(kv, folder / part).err


def test_another_folder_is_refused(kv: Kv, tmp_path: FilePath):
    assert "it is a folder, and not an unzipped ETS project" in imported(kv, tmp_path).err
