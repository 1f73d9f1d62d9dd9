"""The commands of a secured house are broken off at a request. They say what they have done, and how to go on."""

from __future__ import annotations

import asyncio
import errno
import json
import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from unittest.mock import patch

import pytest

from kvagents.series.commands import common
from kvnode.client import Client, errors
from tests.access.household import PLUG, Household, running_household

pytestmark = [pytest.mark.integration, pytest.mark.proof]

GONE = errors.unavailable("the node is gone")


@pytest.fixture(scope="module")
def home() -> Iterator[Household]:
    with running_household() as household:
        yield household


@contextmanager
def broken_off(when: Callable[[list[str]], bool], *, is_sent: bool) -> Iterator[None]:
    """Fail at the first batch whose paths fit: by Ctrl-C before its answer, or by a node that is gone."""
    batch = Client.batch

    async def failing(client: Client, writes, **options):
        writes = list(writes)
        if not when([str(write.path) for write in writes]):
            return await batch(client, writes, **options)
        if not is_sent:
            raise GONE
        await batch(client, writes, **options)
        raise asyncio.CancelledError

    with patch.object(Client, "batch", failing):
        yield


def is_main_batch(paths: list[str]) -> bool:
    return any(path.startswith(("@.files", "agent.")) for path in paths)


def test_an_import(home, tmp_path):
    (tmp_path / "f.json").write_text(json.dumps({"d": {f"k{number:03}": number for number in range(300)}}))
    with broken_off(lambda paths: "d.k299" in paths, is_sent=False):
        said = home.kv(f"import json {tmp_path}/f.json", code=3).err
    assert "stopped after writing 256 values, up to d.k255; run it again" in said
    assert len(list(home.owner.tree("d"))) == 256
    with broken_off(bool, is_sent=True):
        assert "while moving 256 values, which may have succeeded; kv list e" in home.kv("move d e", code=130).err
        assert "while deleting 256 values, which may" in home.kv("delete --recursive e --yes", code=130).err


def test_a_load_beyond_the_users_rights(home, tmp_path):
    home.add("olaf")
    home.give_key("olaf")
    for mode in ("read", "write"):
        home.kv(f"grant olaf {mode} 'own.#' --except own.k299")
    rows = (json.dumps({"path": f"own.k{number:03}", "value": number}) for number in range(300))
    (tmp_path / "f").write_text("\n".join(rows))
    own = {"XDG_CONFIG_HOME": str(home.house.root / "olaf"), "KV_NODE": f"127.0.0.1:{home.house.ports['node']}"}
    said = home.kv(f"load {tmp_path}/f", code=4, **own).err
    assert "stopped after writing 256 values, up to own.k255; run it again" in said
    assert len(list(home.owner.tree("own"))) == 256


def test_an_adoption(home):
    announcement = {**PLUG, "device": {"identifiers": ["fan"], "name": "Fan"}, "unique_id": "fan_switch"}
    home.gateway.publish("homeassistant/switch/fan/switch/config", json.dumps(announcement), retain=True)
    home.house.until("mqtt.homeassistant.switch.fan.switch.config", bool)
    with broken_off(is_main_batch, is_sent=True):
        assert (
            "which may have succeeded; run it again" in home.kv("mqtt adopt house z/# home --device Fan", code=130).err
        )
    home.kv("mqtt adopt house z/# home --device Fan")
    home.kv("export")


def test_an_apply(home):
    home.house.write("values: {home.late: {kind: switch, initial: true}}", "late.yaml")
    with broken_off(is_main_batch, is_sent=True):
        said = home.kv("apply . --yes", code=130).err
    assert "while writing the changes to the tree, which may have succeeded; run it again" in said
    home.kv("apply . --yes")
    assert home.owner.get("home.late").value is True
    home.kv("plan .")


def test_a_rename_that_has_not_reached_the_tree_leaves_the_files(home):
    home.add("tina")
    home.kv("grant tina write home.hall.lamp")
    before = (home.house.folder / "house.yaml").read_text()
    with broken_off(is_main_batch, is_sent=False):
        said = home.kv("rename home.hall.lamp home.hall.light --yes", code=3).err
    assert "extending the grant of tina to home.hall.light" in said
    assert "nothing was renamed; run kv apply, " in said
    assert (home.house.folder / "house.yaml").read_text() == before
    home.kv("apply --yes")
    home.kv("rename home.hall.lamp home.hall.light --yes")


def test_a_rename_in_doubt_can_be_finished_as_it_says(home):
    with broken_off(is_main_batch, is_sent=True):
        said = home.kv("rename home.attic.heater home.attic.stove --yes", code=130).err
    assert "if kv list home.attic.stove shows the values, run kv export; then, to finish, run kv apply, " in said
    assert "home.attic.stove" in home.kv("list home.attic.stove").out
    for line in ("export", "apply --yes", "series rename home.attic.heater home.attic.stove", "plan"):
        home.kv(line)
    assert "home.attic.stove" in (home.house.folder / "house.yaml").read_text()


def test_a_series_import_and_its_deletion(home, tmp_path):
    (tmp_path / "f.csv").write_text("time,old.a,old.b\n2020-01-01T00:00:00Z,1,2\n2020-01-01T01:00:00Z,3,4\n")
    ask = common.ask

    def failing(kv, agent, name, arguments, **options):
        if arguments.get("path") == "old.b":
            raise GONE
        return ask(kv, agent, name, arguments, **options)

    for line, done in {
        f"series import {tmp_path}/f.csv": "importing 2 rows",
        "series delete 'old.#' --since 2019-01-01 --until 2020-01-01T00:30Z --yes": "clearing 1 recording, up to old.a",
        "series rename old new": "moving 1 recording, up to old.a",
    }.items():
        with patch.object(common, "ask", failing):
            assert f"stopped after {done}; run it again for the rest" in home.kv(line, code=3).err
        home.kv(line)
    assert {row["path"] for row in json.loads(home.kv("series list 'new.#' --format json").out)} == {"new.a", "new.b"}


def test_a_restore_on_a_full_disk_can_be_repeated(home, tmp_path):
    home.kv(f"backup {tmp_path}/house.tar")
    places = dict.fromkeys(("HOME", "XDG_STATE_HOME", "XDG_CONFIG_HOME"), str(tmp_path))
    copy = shutil.copyfileobj
    restored = []

    def until_full(source, target, *size):
        if ".kv-restore-" in str(getattr(source, "name", "")):
            if len(restored) == 2:
                raise OSError(errno.ENOSPC, "No space left on device")
            restored.append(source.name)
        copy(source, target, *size)

    with patch("shutil.copyfileobj", until_full):
        said = home.kv(f"restore {tmp_path}/house.tar --user", code=70, **places).err
    assert "stopped after restoring 2 files" in said
    home.kv(f"restore {tmp_path}/house.tar --user", **places)


def test_a_trial(home):
    home.owner.set("@.trial", True)
    for verb in ("hand-over", "take-back"):
        batches = []

        def is_second(paths: list[str], batches=batches) -> bool:
            batches.append(paths)
            return len(batches) == 2

        with broken_off(is_second, is_sent=False):
            said = home.kv(f"trial {verb} night --yes", code=3).err
        assert ("after handing over the devices" if verb == "hand-over" else "after stopping the rules") in said
        home.kv(f"trial {verb} night --yes")
