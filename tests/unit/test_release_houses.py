"""The house that each release ran and backed up, as today's code reads it. See tests/fixtures/releases/README.md."""

from __future__ import annotations

import json
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import closing
from datetime import UTC
from pathlib import Path as FilePath
from typing import Any

import msgspec
import pytest

from kvagents.energy.battery.config import Pack
from kvagents.energy.battery.monitor import Monitor
from kvagents.energy.ems.tables import TABLES
from kvagents.framework.control import Gains, Pid
from kvagents.framework.planning.config import Config
from kvagents.framework.running.survey import survey
from kvagents.framework.toolbox.spool import Spool
from kvagents.job.record import Record
from kvagents.mqtt.io.session_file import SessionFile
from kvagents.notify.agent import Notify
from kvagents.notify.outbox import Outbox
from kvagents.rules.model.state import State
from kvagents.satellite.simulated import THERMOMETER_PIN, SimulatedBoard
from kvagents.series.remote import Sample
from kvagents.series.store import Store
from kvagents.web.remembered import Remembered
from kvhouse.upkeep import archive
from kvnode.cli.commands.dump import dump_row
from kvnode.core.path import Path
from kvnode.data.clock import Clock
from kvnode.data.text.value_text import parse_json
from kvnode.model.holds import Decision, SafetyHold
from kvnode.security.identity import Identity
from kvnode.security.logins import find_token, logins_of
from kvnode.security.rights import rights_of
from kvnode.store.wal_store import WalStore
from tests.fixtures.releases.make_house import Host, make_house
from tests.support.releases import RELEASES, VERSIONS

P = Path.parse
WITH_HOUSE = [version for version in VERSIONS if version not in ("0.1.0", "0.2.0")]
END_OF_TIME = 1 << 62


@pytest.fixture(scope="module", params=[*WITH_HOUSE, pytest.param("next", marks=pytest.mark.proof)])
def recorded(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> FilePath:
    """A release's fixtures, or those that a release would leave now."""
    if request.param != "next":
        return RELEASES / request.param
    folder = tmp_path_factory.mktemp("next")
    make_house(folder)
    return folder


@pytest.fixture
def restored(recorded: FilePath, tmp_path: FilePath) -> FilePath:
    folders = {name: tmp_path / name for name in ("node", "agents", "config")}
    archive.restore_backup(recorded / "host.tar.gz", folders, tmp_path / "scratch")
    return tmp_path


@pytest.fixture
def host() -> Iterator[Host]:
    with tempfile.TemporaryDirectory(prefix="kv") as folder:  # short enough for sockets
        yield Host(FilePath(folder))


def values_in(folder: FilePath) -> dict[Path, Any]:
    with closing(WalStore(folder)) as store:
        loaded = store.load()
        assert not loaded.doubts
        rows = [row for key, record in loaded.rows if (row := dump_row(key, record, 0))]
    return {P(row["path"]): parse_json(json.dumps(row["versions"][0]["value"])) for row in rows}


@pytest.mark.slow
def test_rule_states_and_holds_keep_their_meaning(restored: FilePath) -> None:
    values = values_in(restored / "node")
    for rule, path, value in (("hall", "home.lamp", True), ("flood", "home.valve", False)):
        state = State.from_value(values[P(f"@.rules.house.{rule}")])
        assert (state.active, state.wants[P(path)].value) == (True, value)
    (hold,) = (SafetyHold.from_entry(path, value) for path, value in values.items() if path.is_below(P("@.holds")))
    assert hold == SafetyHold(P("home.valve.set"), "rules/house.flood", False)
    assert Decision.from_record(values[P("@.commands.gpio.house.home.lamp.set")]).hold == 7 * 86_400


@pytest.mark.slow
def test_series_and_sessions_are_whole(restored: FilePath) -> None:
    with closing(Store(restored / "agents/series-house", 0)) as store:
        values = store.read(P("home.temp"), 0, END_OF_TIME).values
    assert [value for value in dict.fromkeys(values) if value is not None] == [20.5, 21.25]
    assert [client for client, _, _ in SessionFile(restored / "agents/mqtt").load()] == ["tablet"]


def test_the_queue_for_a_database_is_whole(restored: FilePath) -> None:
    (folder,) = (restored / "agents/series-house/queues").iterdir()
    records = Spool(folder, max_bytes=1 << 20).first(100)
    assert {msgspec.msgpack.decode(record, type=Sample).value for record in records} == {20.5, 21.25}


@pytest.mark.slow
def test_keys_and_rights_stay_valid(restored: FilePath) -> None:
    node = Identity.load(restored / "node")
    assert node.trust.whose(node.key.public) == ("node", "attic")
    rights = rights_of(node.trust, "gpio-house")
    assert [rights.reads(P(path)) for path in ("home.lamp", "home.temp")] == [True, False]


@pytest.mark.slow
def test_a_browser_stays_logged_in(recorded: FilePath, restored: FilePath) -> None:
    before_it_expires = Clock(lambda: 0.0, uptime=lambda: 0.0)
    user, token = Remembered(restored / "agents/web", before_it_expires).find((recorded / "cookie").read_text())
    assert user == "owner"
    assert find_token(logins_of(Identity.load(restored / "node").trust, user), token) is not None


@pytest.mark.slow
def test_configuration_and_boards_keep_their_meaning(restored: FilePath) -> None:
    found = survey(values_in(restored / "node"))
    assert found.problems == []
    assert P("web.board.home") in {use.entry for use in found.touching(P("home.temp"))}


@pytest.mark.slow
def test_jobs_and_notifications_continue(restored: FilePath) -> None:
    values = values_in(restored / "node")
    job = Record.from_value(values[P("@.jobs.house.greet")])
    assert (job.runs, job.last.stdout.strip()) == (1, "Hello")
    root = P("agent.notify.house")
    (channel,) = Notify().plan(Config(root, {root / "phone": values[root / "phone"]})).bindings.values()
    ledger = Outbox(channel, values[P("@.notify.house.phone")]).ledger
    assert "Washing done" in [message.text for message in ledger.queue]


@pytest.mark.slow
def test_controllers_continue_with_their_accounts_and_states(restored: FilePath) -> None:
    values = values_in(restored / "node")
    top = P("home.energy") / TABLES["days"].below
    days = TABLES["days"].rows({path[len(top) :]: value for path, value in values.items() if path.is_below(top)}, UTC)
    assert sum(day["kwh"] for day in days if day["account"] == "import") > 0
    assert Pid(Gains(kp=20, ki=0.1), low=0, high=100).restore(values[P("pid.house.bath.saved")])
    saved = values[P("home.battery.saved")] | {"soc": 80.0}
    assert Monitor(Pack(P("at"), P("sensors"), 1, 200, 100, 100), saved, saved["time"].timestamp()).soc == 80.0


@pytest.mark.proof
@pytest.mark.timeout(400)
def test_the_restored_host_runs_its_house_unchanged(recorded: FilePath, host: Host) -> None:
    host.kv("restore", recorded / "host.tar.gz")
    house = shutil.copytree(recorded / "house", host.root / "house")
    board = SimulatedBoard(host.root / "flash", host.root / "ttySIM")
    shutil.unpack_archive(recorded / "flash.zip", board.folder)
    board[THERMOMETER_PIN] = 50  # in half degrees
    with board, host.up(house, "--free-ports"):
        assert host.kv("plan", house) == "no changes\n"
        assert "home.valve" in host.kv("holds", shows="safety")
        assert "20.5" in host.kv("series", "query", "home.temp", "--since", "2020-01-01", shows="21.25")
        host.kv("get", "home.shed.temp", shows="25")
