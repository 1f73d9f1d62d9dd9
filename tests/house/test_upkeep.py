"""A house over the years: nightly backups, hosts that agree, limited users, and the journal."""

from __future__ import annotations

import io
import json
import logging
import os
import subprocess
import tarfile
from datetime import UTC, datetime, timedelta
from pathlib import Path

import anyio
import pytest

from kvhouse.host import agreeing
from kvhouse.host.hosts import Settings
from kvhouse.host.lineup import Nightly
from kvhouse.planning import applying
from kvhouse.planning.options import listens
from kvhouse.upkeep.nightly import KEEP, Backups, is_due
from kvhouse.upkeep.processes import Upkeep
from kvnode.building.health.findings import of_installation
from kvnode.cli.processes.ports import free_port
from kvnode.cli.trust.sight import sees_all, sees_some
from kvnode.core.path import Path as TreePath
from kvnode.data.system.logs import set_up_logging
from kvnode.model.health import HostHealth
from kvnode.security.rights import Rights, rules_in
from tests.support.houses import KV, RealHouse, real_house
from tests.support.nodes import wait_for

__all__ = ["real_house"]

MIDNIGHT = datetime(2027, 3, 10, tzinfo=UTC)


@pytest.mark.parametrize(
    ("last_h", "now_h", "weekly", "due"),
    [
        (-20, 3, False, False),
        (-20, 4, False, True),
        (3.6, 23, False, False),
        (-44, 2, False, True),
        (-20 - 5 * 24, 4, True, False),
        (-20 - 6 * 24, 4, True, True),
        (1000, 4, False, True),
    ],
)
def test_a_backup_is_due_once_a_night(last_h: float, now_h: float, weekly: bool, due: bool) -> None:
    assert is_due(MIDNIGHT + timedelta(hours=last_h), MIDNIGHT + timedelta(hours=now_h), weekly=weekly) is due


@pytest.mark.slow
@pytest.mark.integration
def test_backups_are_made_pruned_and_reported(real_house: RealHouse, monkeypatch: pytest.MonkeyPatch) -> None:
    house, folder = real_house, real_house.root / "stick"
    house.write("")
    house.write(f"backup: {folder}\n", "backup.yaml")
    with house.up():
        house.until("@.errors.host.house.backup", lambda error: "no such folder" in error["message"])
        folder.mkdir()
        kept = [folder / name for name in ("house-before-upgrade.tar", "house-2-2001-01-01.tar")]
        old = [folder / f"house-2001-01-0{day}.tar" for day in range(1, 6)]
        for file in (*kept, *old):
            file.touch()
            os.utime(file, (1e9, 1e9))
        for name, value in house.env.items():
            monkeypatch.setenv(name, value)
        key = str(house.root / "kvnode/house/key.pem")
        state, now = Upkeep(), datetime.now(UTC)
        anyio.run(Backups("house", house.address[5:], Nightly(str(folder), False, key), state).back_up_if_due, now)
        assert state.backup.problem == ""
        newest = folder / f"house-{now:%Y-%m-%d}.tar"
        assert set(folder.iterdir()) == {*kept, *old[1 - KEEP :], newest}

        house.apply()
        house.until("@.house.health.house", lambda report: report["backup"] and report["backup"]["last"])
        said = house.kv("doctor")
        assert "the last good backup of house was" in said
        assert "on the same disk" in said
        piped = subprocess.run([*KV, "backup", "-"], env=house.env, capture_output=True, check=True).stdout
    with tarfile.open(fileobj=io.BytesIO(piped)) as from_pipe, tarfile.open(newest) as nightly:
        assert "node/key.pem" in set(from_pipe.getnames()) & set(nightly.getnames())
        assert "config/admin/recovery-code" in from_pipe.getnames()
        assert [name for name in nightly.getnames() if "recovery-code" in name] == []
    spare = RealHouse(house.root / "spare")
    subprocess.run([*KV, "restore", "-"], env=spare.env, input=piped, check=True)
    assert (spare.root / "kvnode/house/key.pem").read_bytes() == Path(key).read_bytes()


@pytest.mark.slow
@pytest.mark.integration
def test_options_travel_and_a_host_with_other_secrets_is_named(real_house: RealHouse) -> None:
    attic, cellar = RealHouse(real_house.root / "a", "attic"), RealHouse(real_house.root / "b", "cellar")
    hosts = {
        one.host: {name: {"listen": f"127.0.0.1:{port}"} for name, port in one.ports.items()} for one in (attic, cellar)
    }
    hosts["cellar"]["node"]["peer"] = hosts["attic"]["node"]["listen"]

    def write(host: RealHouse, password: str) -> None:
        host.write(f"hosts: {json.dumps(hosts)}\nagents: {{mqtt: {{}}}}\n")
        host.write(f"mqtt: {{broker.lan: {{password: {password}}}}}\n", "secrets.yaml")
        (host.folder / "secrets.yaml").chmod(0o600)

    write(attic, "first")
    write(cellar, "first")
    invitation = real_house.root / "invitation"
    with attic.up("--host", "attic"):
        attic.kv("cluster", "invite", "cellar", "--file", invitation)
        with cellar.up("--host", "cellar", "--invitation", invitation):
            assert attic.kv("errors") == "no errors"
            port = free_port()
            hosts["cellar"]["web"]["listen"] = f"127.0.0.1:{port}"
            write(attic, "second")
            assert "the options of cellar" in attic.kv("plan", ".", code=1)
            said = attic.kv("apply", ".", "--yes", code=None)
            assert "cellar has other secrets for mqtt/house" in said
            assert "its own copy of the files differs" in said
            wait_for(lambda: listens(("127.0.0.1", port)), "the page on its new port")
            assert "cellar has other secrets" in attic.kv("doctor", code=1)
            assert "second" not in attic.kv("get", "@.house")
        with cellar.up("--host", "cellar"):
            assert cellar.ports["web"] == port
            write(cellar, "second")
            assert "differs" not in attic.kv("apply", ".", "--yes", code=None)
            assert attic.kv("errors", "list", "house") == "no errors"

            hosts["cellar"]["web"]["certfile"] = "missing.pem"
            write(attic, "second")
            assert "cellar keeps its former options" in attic.kv("apply", ".", "--yes", code=None)
            assert listens(("127.0.0.1", port))


@pytest.mark.slow
@pytest.mark.integration
def test_a_user_without_the_right_is_told_so(real_house: RealHouse) -> None:
    house = real_house
    socket = house.root / "eva.sock"
    house.init()
    file = house.folder / "house.yaml"
    file.write_text(file.read_text().replace("node: {", f'node: {{user-socket: "eva={socket}", ', 1))
    with house.up():
        house.kv("user", "add", "eva")
        house.kv("grant", "eva", "read", "home.#")

        def as_eva(*words: str, code: int | None = None) -> str:
            return house.kv(*words, "--node", f"unix:{socket}", code=code)

        assert "eva may not read @.errors" in as_eva("errors", code=4)
        assert "eva may not read all of agent" in as_eva("plan", ".", code=4)
        assert "eva may not read agent" in as_eva("list", "agent")
        assert "eva may read only parts" in as_eva("conflicts", "list")
        assert "may" not in as_eva("tree", "home")
        said = as_eva("status")
        assert "only an operator" in said
        assert "no peers" not in said


@pytest.mark.parametrize(
    ("pattern", "left_out", "top", "seen"),
    [
        ("home.#", [], "home.hall", "all"),
        ("home.#", [], ":", "some"),
        ("home.#", [], "agent", "none"),
        ("#", [], ":", "all"),
        ("#", [], "@.errors", "none"),
        ("#", ["agent.#"], "home", "all"),
        ("#", ["home.safe.#"], "home", "some"),
        ("@.errors.knx.#", [], "@.errors", "some"),
        ("@.#", [], "@.errors", "all"),
    ],
)
def test_how_much_of_a_subtree_a_user_sees(pattern: str, left_out: list[str], top: str, seen: str) -> None:
    rights, path = Rights(rules_in({"rules": [[[pattern], left_out, "read"]]})), TreePath.parse(top)
    assert (sees_all(rights, path), sees_some(rights, path)) == (seen == "all", seen != "none")


def test_programs_that_are_older_than_their_installation_are_named() -> None:
    programs = {"web": {"version": "1.0"}, "knx/house": {"version": "1.1"}, "broker": {}}
    status = {"software": "1.0", "health": {"seen": 0, "installed": "1.1", "programs": programs}}
    assert [one.what for one in of_installation(status, "1.1")] == [
        "1.1 is installed, but 1.0 still runs in: web, node"
    ]


@pytest.mark.parametrize(("form", "start"), [("auto", "<4>knx/house  no answer"), ("json", '<4>{"time"')])
def test_lines_for_the_journal_have_a_priority(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, form, start) -> None:
    with (tmp_path / "journal").open("w") as stream:
        found = os.fstat(stream.fileno())
        monkeypatch.setenv("JOURNAL_STREAM", f"{found.st_dev}:{found.st_ino}")
        monkeypatch.setenv("KVNODE_LOG_FORMAT", form)
        handler = set_up_logging(name="knx/house", kind="agent", stream=stream)
        logging.getLogger("kvagents.knx").warning("no answer", exc_info=OSError("gone"))
        handler.flush()
    wait_for(lambda: "gone" in (tmp_path / "journal").read_text(), "the line")
    lines = (tmp_path / "journal").read_text().splitlines()
    assert lines[0].startswith(start)
    assert all(line.startswith("<4>") for line in lines)


def test_the_stored_options_fingerprints_and_health_of_format_1_keep_their_meaning() -> None:
    folder = Path(__file__).parents[1] / "fixtures/hosts-1"
    house, record = applying.load(folder), json.loads((folder / "record.json").read_text())
    assert agreeing.is_as_applied(house, record)
    assert agreeing.fingerprints(folder, house, record) == record["fingerprints"]
    saved = Settings.read(folder / "cellar.host.json")
    assert saved.applied_digest == agreeing.options_in(record, "cellar").digest()
    assert (saved.listener("web").port, saved.in_force().listener("web").port) == (27580, 28581)
    assert saved.in_force().backup == "/mnt/usb"
    health = HostHealth.from_value(json.loads((folder / "health.json").read_text()))
    assert (len(health.problems()), health.outdated(), health.backup.last) == (1, {"web": "0.4.6"}, 1798515000)
