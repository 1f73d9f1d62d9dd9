"""``kv cluster`` and ``kv node join``, as two people at two hosts type them."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from kvnode.security.codes import written
from kvnode.testing.processes import NodeProcess

pytestmark = pytest.mark.integration


class House:
    """Two nodes, and whoever sits at them."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.sockets = {name: folder / f"{name}.sock" for name in ("attic", "cellar")}
        self.attic = NodeProcess("attic", folder, socket=self.sockets["attic"])
        self.attic.start()
        peer = f"127.0.0.1:{self.attic.port}"
        self.cellar = NodeProcess("cellar", folder, peers=[peer], socket=self.sockets["cellar"])
        self.cellar.start()
        self.started: list[subprocess.Popen[str]] = []
        self.environ = {**os.environ, "HOME": str(folder), "XDG_CONFIG_HOME": str(folder / "config")}

    def start(self, *words: str, at: str = "attic") -> subprocess.Popen[str]:
        command = [sys.executable, "-m", "kvnode", *words, "--node", f"unix:{self.sockets[at]}"]
        pipes: dict[str, Any] = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "stdin": subprocess.PIPE}
        self.started.append(subprocess.Popen(command, env=self.environ, text=True, **pipes))
        return self.started[-1]

    def kv(self, *words: str, at: str = "attic", expect: int = 0, typed: str = "") -> str:
        with self.start(*words, at=at) as process:
            out, err = process.communicate(typed, timeout=60)
        assert process.returncode == expect, err
        return out + err


@pytest.fixture
def house(tmp_path: Path) -> Iterator[House]:
    made = House(tmp_path)
    yield made
    for process in made.started:
        process.kill()
    made.attic.kill()
    made.cellar.kill()


def test_a_house_is_secured_and_a_host_put_out(house: House) -> None:
    assert "run kv cluster secure first" in house.kv("cluster", "members", expect=4)
    with house.start("cluster", "secure", "--yes") as waiting:
        assert waiting.stdout is not None
        code = re.search(r"on cellar:  kv node join (\S+)", waiting.stdout.readline())
        assert code is not None
        wrong = code[1][:-1] + ("3" if code[1][-1] != "3" else "4")
        assert "check it for typos" in house.kv("node", "join", wrong, at="cellar", expect=2)
        assert "cellar has joined the cluster" in house.kv("node", "join", code[1], at="cellar")
        out, err = waiting.communicate(timeout=60)
        assert "cellar has joined" in out
        recovery = re.search(r"^    (\S+)$", err, re.MULTILINE)
    assert recovery is not None
    assert "already in a secured cluster" in house.kv("node", "join", code[1], at="cellar", expect=4)
    assert "the host cellar" in err
    assert "the cluster is locked" in err
    with house.start("doctor") as doctor:
        assert "not locked" not in doctor.communicate(timeout=60)[0]
    house.kv("set", "home.lamp", "true", "--ack", "peer:1", "--timeout", "30")
    members = house.kv("cluster", "members")
    assert re.search(r"node +attic +here", members)
    assert re.search(r"node +cellar +linked", members)
    assert "another cluster" in house.kv("cluster", "recover", typed=written(bytes(16)), expect=4)
    house.kv("cluster", "recover", "--check", typed=recovery[1])
    house.environ["XDG_CONFIG_HOME"] += "-2"
    own = json.loads(house.kv("cluster", "admin", "add", "--format", "json", typed=recovery[1]))["admin"]
    admins = re.findall(r"^admin .* (\w{32})", house.kv("cluster", "members"), re.MULTILINE)
    house.kv("cluster", "admin", "remove", next(id for id in admins if id != own), typed=recovery[1])
    assert "cellar" in house.kv("cluster", "members"), "what a removed admin signed was signed again"
    house.kv("cluster", "remove", "cellar")
    house.kv("set", "home.lamp", "false")
    assert house.kv("get", "home.lamp", at="cellar").strip() == "true", "it keeps what it has, and hears nothing more"
    assert re.search(r"cellar +no longer admitted", house.kv("cluster", "members"))
    house.kv("cluster", "admit", "cellar")
    with house.start("watch", "home.lamp", at="cellar") as watch:
        assert any("false" in line for line in watch.stdout)
        watch.kill()
    key = next(Path(house.environ["XDG_CONFIG_HOME"]).rglob("key.pem"))
    assert key.stat().st_mode & 0o077 == 0
    for log in (house.attic.read_log(), house.cellar.read_log()):
        assert code[1] not in log
        assert recovery[1] not in log


def test_a_host_with_an_invitation_in_its_folder_joins_when_it_starts(house: House) -> None:
    house.cellar.kill()
    with house.start("cluster", "secure", "--yes") as waiting:
        assert waiting.stdout is not None
        waiting.stdout.readline()  # it waits for the cellar, which comes otherwise
        file = house.cellar.data / "invitation"
        assert "wrote the invitation for cellar" in house.kv("cluster", "invite", "cellar", "--file", str(file))
        waiting.kill()
    assert file.stat().st_mode & 0o077 == 0
    assert "already joined" in house.kv("cluster", "invite", "cellar", "--file", f"{file}-2", expect=4)
    house.kv("cluster", "lock")
    house.cellar.start()
    assert not file.exists(), "it is taken once"
    house.kv("set", "home.lamp", "true", "--ack", "peer:1", "--timeout", "30")
    assert house.kv("get", "home.lamp", at="cellar").strip() == "true"


def test_a_cluster_whose_hosts_are_all_lost_comes_back_from_a_backup_and_the_recovery_code(house: House) -> None:
    house.cellar.kill()
    with house.start("cluster", "secure", "--yes") as waiting:
        assert waiting.stderr is not None
        recovery = next(line.strip() for line in waiting.stderr if re.match(r"    \S+$", line))
        assert waiting.stdout is not None
        waiting.stdout.readline()
        waiting.kill()
    house.kv("user", "add", "eva")
    backup = house.folder / "attic.backup"
    house.kv("store", "backup", str(backup))
    members = Path(f"{backup}.trust")
    assert members.stat().st_mode & 0o077 == 0
    house.attic.kill()
    shutil.rmtree(house.attic.data)
    shutil.rmtree(house.environ["XDG_CONFIG_HOME"])
    house.attic.start()
    house.kv("cluster", "recover", "--members", str(members), typed=recovery)
    listed = house.kv("cluster", "members")
    assert re.search(r"node +attic +here", listed)
    assert re.search(r"user +eva", listed)
    house.kv("user", "remove", "eva")
