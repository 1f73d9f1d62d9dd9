"""Whom ``sudo kv`` acts as. Changes of the ids are only recorded; tests/package/test_machines.py has real sudo."""

from __future__ import annotations

import os
import pwd
from pathlib import Path

import pytest

from kvnode.cli import process, sudo
from kvnode.data.system.user_folders import COMPOSE_DIR, CONTAINERS_LINK

EVA = 1000


@pytest.fixture
def changes(tmp_path, monkeypatch):
    """The changes of ids, on a machine where eva has containers and has typed sudo."""
    home = tmp_path / "eva"
    (home / ".config/kvnode").mkdir(parents=True)
    (home / ".env").write_text("KV_NAME=attic\nKV_DIR=${HOME}/kvdata\n")
    (home / ".config" / CONTAINERS_LINK).symlink_to(home / ".env")
    if os.geteuid() == 0:
        os.chown(home, EVA, EVA)
    calls = []
    monkeypatch.setattr(os, "environ", {"HOME": str(tmp_path / "root"), "SUDO_UID": str(EVA)})
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    monkeypatch.setattr(pwd, "getpwuid", lambda uid: pwd.struct_passwd(("eva", "x", uid, 100, "", str(home), "")))
    monkeypatch.setattr(sudo, "_has_system_services", lambda: False)
    for name in ("initgroups", "setresgid", "setresuid"):
        monkeypatch.setattr(os, name, lambda *ids: calls.append(ids))
    return calls


BECOMES_EVA = [("eva", 100), (100, 100, 100), (EVA, EVA, EVA)]


@pytest.mark.parametrize("keeps_home", [False, True])
def test_it_becomes_the_owner_before_it_reads_their_files(changes, tmp_path, monkeypatch, keeps_home):
    if keeps_home:
        os.environ["HOME"] = str(tmp_path / "eva")
    read_text = Path.read_text
    monkeypatch.setattr(Path, "read_text", lambda *args, **options: changes and read_text(*args, **options))
    assert process._find_containers(["doctor"])
    assert changes == BECOMES_EVA
    assert os.environ[COMPOSE_DIR] == f"{tmp_path}/eva/kvdata"


@pytest.mark.parametrize("line", ["node install --compose {}", "restore attic.tar --compose={}"])
def test_it_becomes_the_owner_of_new_compose_files(changes, tmp_path, line):
    (tmp_path / "eva/.config" / CONTAINERS_LINK).unlink()
    assert process._find_containers(line.format(tmp_path / "eva").split())
    assert changes == BECOMES_EVA


@pytest.mark.parametrize("line", ["up house --install", "plugins add ./boiler", "node install --system"])
def test_commands_for_the_system_stay_root(changes, line):
    assert process._find_containers(line.split())
    assert (changes, os.environ[COMPOSE_DIR]) == ([], "")


def test_it_stays_root_beside_system_services(changes, monkeypatch):
    monkeypatch.setattr(sudo, "_has_system_services", lambda: True)
    assert process._find_containers(["status"])
    assert changes == []
    assert COMPOSE_DIR not in os.environ


def test_it_stays_root_without_containers(changes, tmp_path):
    (tmp_path / "eva/.config" / CONTAINERS_LINK).unlink()
    assert process._find_containers(["status"])
    assert (changes, os.environ["HOME"]) == ([], str(tmp_path / "root"))
