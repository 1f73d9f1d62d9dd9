"""Locks, counters, edits, files and state files, against a real node."""

from __future__ import annotations

import os
import tempfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from datetime import UTC, datetime
from pathlib import Path as FilePath

import pytest

from kvnode.client import ABSENT, LockLost
from kvnode.client.sync import SyncClient
from kvnode.codec.values import MAX_VALUE_BYTES, pack
from kvnode.core.path import Path
from kvnode.testing.processes import NodeProcess
from tests.cli.test_scripts import Kv, kv, tree
from tests.support.nodes import put, status, wait_for

__all__ = ["kv", "tree"]


def test_a_lock_excludes_the_clients_of_a_node_and_its_tokens_grow(tree: SyncClient) -> None:
    def work(_: int) -> None:
        with tree.lock("job") as lock:
            tree.set("tokens", [*tree.get("tokens").value, lock.token])

    tree.set("tokens", [])
    tree.set("job.token", 1 << 60)  # from a holder whose clock was ahead
    with ThreadPoolExecutor(4) as threads:
        list(threads.map(work, range(12)))
    assert tree.get("tokens").value == [(1 << 60) + n for n in range(1, 13)]


def test_a_blocking_holder_learns_of_a_loss(tree: SyncClient) -> None:
    def hold() -> None:
        with tree.lock("job") as lock:
            tree.delete("job")
            wait_for(lambda: not lock.is_held, "the loss")

    with pytest.raises(LockLost, match="deleted"):
        hold()


def test_lock_gives_the_code_of_its_command_or_says_why_it_did_not_run(kv: Kv, tree: SyncClient) -> None:
    assert kv("lock", "job", "--", "sh", "-c", 'test "$KV_LOCK_TOKEN" -gt 0 && exit 9').code == 9
    with tree.lock("job", wait=0):
        busy = kv("lock", "job", "--no-wait", "--", "true")
    assert busy.code == 4
    assert "job is locked by" in busy.err
    tree.set("temp", 21.5)
    assert "not a lock" in kv("lock", "temp", "--", "true").err
    assert kv("lock", "job", "true").code == kv("lock", "job", "--ttl", "0.1", "--", "true").code == 2


def test_a_counter_is_the_sum_of_its_nodes(kv: Kv, tree: SyncClient) -> None:
    assert kv("get", "visits", "--counter").code == 1
    tree.set("visits.cellar", 5)
    assert kv("add", "visits", "2", "--counter").out == "7\n"
    assert tree.increment("visits") == 8
    assert kv("get", "visits", "--counter").out == "8\n"
    tree.set("visits.note", "text")
    assert "visits.note is not a number" in kv("add", "visits", "1", "--counter").err


def test_edit_changes_only_the_given_keys(kv: Kv, tree: SyncClient) -> None:
    tree.set("map", {"keep": b"x", "old": 1, "other": 2}, ttl=600)
    assert kv("edit", "map", "n=5", "url=a=b", "--remove", "old").code == 0
    assert tree.update("map", {"other": ABSENT})[0] == {"keep": b"x", "n": 5, "url": "a=b"}
    assert tree.get("map").lease is not None
    assert "did you mean keep?" in kv("edit", "map", "--remove", "kep").err
    assert [kv("edit", "map", *words).code for words in (["n"], ["n="], ["n=1", "n=2"])] == [2, 2, 2]
    tree.set("number", 1)
    assert "not a map" in kv("edit", "number", "n=1").err


def test_edit_refuses_only_a_mistake_that_stops_what_works(kv: Kv, tree: SyncClient) -> None:
    bus, sensor = "agent.onewire.bus", "agent.onewire.bus.boiler"
    entries = {bus: {"server": "127.0.0.1:4304"}, sensor: {"device": "28.67452301EF00", "dest": "home.boiler"}}
    for path, value in entries.items():
        tree.set(path, value)
    for path, word in ((sensor, "intervall=5"), (sensor, "interval=often"), (bus, "intervall=5")):
        refused = kv("edit", path, word)
        assert (refused.code, tree.get(path).value) == (2, entries[path])
        assert "nothing was written" in refused.err
        assert "interval" in refused.err
    assert kv("edit", sensor, "interval=5").code == 0
    unfinished = kv("edit", f"{bus}.tank", "dest=home.tank", "intervall=5")
    assert (unfinished.code, "did you mean interval?" in unfinished.err) == (0, True)
    assert kv("edit", sensor, "interval=7").code == kv("edit", f"{bus}.tank", "--remove", "intervall").code == 0


def test_an_editor_loses_neither_its_text_nor_another_write(
    kv: Kv, tree: SyncClient, monkeypatch: pytest.MonkeyPatch, tmp_path: FilePath
) -> None:
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    tree.set("map", {"n": 1, "code": "007"})
    monkeypatch.setenv("VISUAL", r"sed -i 's/: 1/: 2/; s/$/\r/; 1s/^/\xef\xbb\xbf/'")
    assert kv("edit", "map").code == 0
    assert tree.get("map").value == {"n": 2, "code": "007"}
    assert "unchanged" in kv("edit", "map").out

    pipe = tmp_path / "keyboard"
    os.mkfifo(pipe)

    def type_slowly() -> None:
        with pipe.open("w") as keyboard:
            tree.set("map", "theirs")
            keyboard.write('"mine"')

    monkeypatch.setenv("VISUAL", f"cp {pipe}")
    with ThreadPoolExecutor() as threads:
        threads.submit(type_slowly)
        refused = kv("edit", "map")
    assert (refused.code, tree.get("map").value) == (4, "theirs")
    assert FilePath(refused.err.split()[-1]).read_text() == '"mine"'


def test_json_carries_any_value_from_get_to_set(kv: Kv, tree: SyncClient) -> None:
    texts = ["007", "true", "", " a\r\n", "\x1b\x85é", "-"]
    numbers = [1.0, -0.0, float("inf"), 1 << 70]
    others = [None, b"\xff", {1: 2}, {"$bytes": "x"}, datetime(2026, 1, 1, tzinfo=UTC), Path(("a", 1))]
    for value in (*texts, *numbers, *others):
        tree.set("a", value)
        assert kv("set", "b", kv("get", "a", "--format", "json").out).code == 0
        assert pack(tree.get("b").value) == pack(value)


@pytest.mark.parametrize("value", [bytes(range(256)), b"", "007", "\ufeffé\r\n"], ids=range(4))
def test_a_file_comes_back_byte_for_byte(kv: Kv, tree: SyncClient, tmp_path: FilePath, value: bytes | str) -> None:
    source, copy = tmp_path / "source", tmp_path / "copy"
    source.write_bytes(value.encode() if isinstance(value, str) else value)
    assert kv("set", "a", "--file", str(source), *["--string"] * isinstance(value, str)).code == 0
    assert tree.get("a").value == value
    assert kv("get", "a", "--file", str(copy)).code == 0
    assert copy.read_bytes() == source.read_bytes()


def test_a_file_that_is_missing_or_too_large_is_refused(kv: Kv, tmp_path: FilePath) -> None:
    file = tmp_path / "large"
    assert kv("set", "a", "--file", str(file)).code == 2
    file.write_bytes(bytes(MAX_VALUE_BYTES + 1))
    assert "is longer than" in kv("set", "a", "--file", str(file)).err


@pytest.mark.parametrize("words", [("list",), ("watch", "--snapshot")])
def test_a_row_has_the_dot_for_expect(kv: Kv, tree: SyncClient, words: tuple[str, ...]) -> None:
    tree.set("a", 1)
    dot = kv(*words, "a", "--template", "{dot}").out.strip()
    assert [kv("set", "a", "2", "--expect", dot).code for _ in range(2)] == [0, 4]


def test_a_change_whose_command_failed_comes_again(kv: Kv, tree: SyncClient, tmp_path: FilePath) -> None:
    watch = ("watch", "home", "--snapshot", "--state", str(tmp_path / "state"))
    tree.set("home.a", 1)
    tree.set("home.b", 2)
    assert kv(*watch, "--", "sh", "-c", 'test "$KV_VALUE" = 2').code == 70
    assert [kv(*watch, "--template", "{path}").out for _ in range(2)] == ["home.a\n", ""]


def test_bind_refuses_a_misspelt_agent_and_prints_json(kv: Kv) -> None:
    def bind(agent: str, dest: str = "home.temp"):
        return kv("onewire", "bind", agent, "28.67452301EF00", dest)

    assert '{"dest": "home.temp"}' in bind("house").out
    misspelt = bind("huose")
    assert misspelt.code == 2
    assert "did you mean house?" in misspelt.err
    second = bind("house2", "shed.temp")
    assert (second.code, second.err) == (0, "kv: warning: onewire/house2 is a new agent, beside house\n")


@pytest.mark.integration
def test_verify_passes_at_the_end_of_a_chain_only_while_the_far_end_confirms(kv_here: Kv, tmp_path: FilePath) -> None:
    with ExitStack() as stack:
        middle = stack.enter_context(NodeProcess("b", tmp_path, args=["--no-discover"]))
        near, far = (
            stack.enter_context(NodeProcess(name, tmp_path, peers=[middle.listen], args=["--no-discover"]))
            for name in "ac"
        )
        wait_for(lambda: [peer["reachable"] for peer in status(near)["peers"]] == [True, True], "the chain")
        put(near, "x", 1)
        verified = kv_here("verify", "--node", near.address, "--format", "jsonl")
        assert (verified.code, [row["result"] for row in verified.lines]) == (0, ["equal", "confirmed"])
        far.kill()
        put(near, "x", 2)
        assert kv_here("verify", "--node", near.address, "--with", "c", "--wait", "0").code in (1, 3)


def test_a_command_for_a_stopped_agent_has_the_exit_code_of_an_open_outcome(kv: Kv, tree: SyncClient) -> None:
    source = {"agent": "wago/plc", "config": Path.parse("agent.wago.plc"), "set": Path.parse("pump.set")}
    tree.set("@.sources.pump", source | {"accepts": "level"})
    tree.set("@.status.agent.wago.plc", {"state": "stopped", "down": []})
    asked = kv("set", "pump", "true", "--format", "json")
    assert (asked.code, asked.json["outcome"]) == (5, "pending")
    assert "may still be carried out" in asked.err
