"""The house that each release ran and backed up, as today's code reads it. See tests/fixtures/releases/README.md."""

from __future__ import annotations

import json
import tempfile
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path as FilePath
from typing import Any

import pytest

from kvagents.mqtt.io.session_file import SessionFile
from kvagents.rules.state import State
from kvagents.series.store import Store
from kvhouse import archive
from kvnode.cli.commands.dump import dump_row
from kvnode.core.path import Path
from kvnode.data.holds import Decision, SafetyHold
from kvnode.data.value_text import parse_json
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


def test_rule_states_and_holds_keep_their_meaning(restored: FilePath) -> None:
    values = values_in(restored / "node")
    for rule, path, value in (("hall", "home.lamp", True), ("flood", "home.valve", False)):
        state = State.from_value(values[P(f"@.rules.house.{rule}")])
        assert (state.active, state.wants[P(path)].value) == (True, value)
    (hold,) = (SafetyHold.from_entry(path, value) for path, value in values.items() if path.is_below(P("@.holds")))
    assert hold == SafetyHold(P("home.valve.set"), "rules/house.flood", False)
    assert Decision.from_record(values[P("@.commands.gpio.house.home.lamp.set")]).hold == 7 * 86_400


def test_series_and_sessions_are_whole(restored: FilePath) -> None:
    with closing(Store(restored / "agents/series-house", 0)) as store:
        values = store.read(P("home.temp"), 0, END_OF_TIME).values
    assert [value for value in dict.fromkeys(values) if value is not None] == [20.5, 21.25]
    assert [client for client, _, _ in SessionFile(restored / "agents/mqtt").load()] == ["tablet"]


@pytest.mark.proof
@pytest.mark.timeout(400)
def test_the_restored_host_runs_its_house_unchanged(recorded: FilePath, host: Host) -> None:
    host.kv("restore", recorded / "host.tar.gz")
    with host.up(recorded / "house", "--free-ports"):
        assert host.kv("plan", recorded / "house") == "no changes\n"
        assert "home.valve" in host.kv("holds", shows="safety")
        assert "20.5" in host.kv("series", "query", "home.temp", "--since", "2020-01-01", shows="21.25")
