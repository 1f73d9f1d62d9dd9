"""The example client in JavaScript, against the test vectors and a secured cluster of two nodes."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
from contextlib import ExitStack
from datetime import UTC, datetime
from pathlib import Path as FilePath

import pytest

from kvnode.client import Put, sync
from kvnode.core.path import Path
from kvnode.testing.processes import NodeProcess
from tests.support.commands import kv_here
from tests.support.nodes import wait_for
from tests.support.programs import ROOT

__all__ = ["kv_here"]
pytestmark = [pytest.mark.slow, pytest.mark.needs("node", "npm:msgpackr", "npm:@noble/hashes")]


@pytest.fixture
def example(tmp_path):
    """A copy of the example, with its packages and the programs of this test."""
    folder = shutil.copytree(ROOT / "docs/examples/javascript-client", tmp_path / "example")
    (folder / "node_modules").symlink_to(os.environ["NODE_PATH"])
    shutil.copytree(FilePath(__file__).with_name("javascript"), folder / "tests")
    return folder


def run(folder, *words):
    done = subprocess.run(["node", *words], cwd=folder, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


class ScriptError(Exception):
    """The JavaScript client has thrown an error."""


class Cluster:
    """The nodes attic and cellar, secured by the commands of the manual."""

    def __init__(self, folder, example, kv_here, stack):
        self.folder, self._example, self._kv_here, self._stack = folder, example, kv_here, stack
        self.attic = stack.enter_context(NodeProcess("attic", folder, socket=folder / "a.sock"))
        self.kv("cluster", "secure", "--yes")
        self.kv("cluster", "lock")
        self.cellar = NodeProcess("cellar", folder, peers=[self.attic.listen], socket=folder / "c.sock")
        self.cellar.data.mkdir(exist_ok=True)
        self.kv("cluster", "invite", "cellar", "--file", self.cellar.data / "invitation")
        stack.enter_context(self.cellar)

    def kv(self, *words, node=None):
        done = self._kv_here(*map(str, words), "--node", node or self.attic.address)
        assert done.code == 0, done.err
        return done.out.strip()

    def admit(self, user, *options):
        self.kv("user", "add", user, *options)
        for mode in ("read", "write"):
            self.kv("grant", user, mode, "home.#")
        invite = [sys.executable, "-m", "kvnode", "user", "invite", user, "--node", self.attic.address]
        with subprocess.Popen(invite, stdout=subprocess.PIPE, text=True) as waiting:
            try:
                code = re.search(r"join (\S+)", waiting.stdout.readline())[1]
                self.kv("user", "join", code, "--name", user, "--folder", self.folder / user, node=self.attic.listen)
                waiting.wait(60)
            finally:
                waiting.kill()
        wait_for(lambda: user in self.kv("user", "list", node=self.cellar.address), "the user on the cellar")

    def script(self, user, *nodes):
        """Start the client, and return a function that calls its methods."""
        words = ["node", self._example / "tests/driver.js", self.folder / user, *(str(node.port) for node in nodes)]
        process = subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self._stack.enter_context(process)
        self._stack.callback(process.kill)

        def call(*request):
            print(json.dumps(request), file=process.stdin, flush=True)
            answer = json.loads(process.stdout.readline())
            if "error" in answer:
                raise ScriptError(answer["error"])
            return answer.get("result")

        return call


@pytest.fixture
def cluster(tmp_path_factory, example, kv_here, monkeypatch):
    folder = tmp_path_factory.mktemp("js")
    for name in ("HOME", "XDG_CONFIG_HOME", "XDG_STATE_HOME"):
        monkeypatch.setenv(name, str(folder / name.lower()))
    with ExitStack() as stack:
        yield Cluster(folder, example, kv_here, stack)


@pytest.mark.needs("npm:typescript", "npm:@types/node", "npm:eslint", "npm:@eslint/js")
def test_it_is_typed_and_linted(example):
    run(example, "node_modules/typescript/bin/tsc", "-p", "jsconfig.json")
    run(example, "node_modules/eslint/bin/eslint.js", "--max-warnings=0")


def test_it_agrees_with_the_vectors(example):
    run(example, "tests/vectors.js", ROOT / "schema/vectors.json")


def check_writes(js, python):
    mode = ["home", "mode"]
    assert js("get", mode) is None
    dots = js("set", mode, "day", {"expect": []})
    assert python.get("home.mode").value == "day"
    assert js("get", mode)["dots"] == dots
    js("set", mode, None, {"expect": dots})
    assert js("get", mode)["value"] is None
    with pytest.raises(ScriptError, match="cas_failed"):
        js("delete", mode, {"expect": dots})
    js("delete", mode)
    assert js("get", mode) is None
    with pytest.raises(ScriptError, match="denied"):
        js("set", ["garden"], 1)
    value = [2**40, -(2**70), 0.5, b"\0", {1: "one"}, {"__proto__": 1}, Path.parse("knx.:1")]
    value += [datetime(2026, 1, 31, tzinfo=UTC), "long" * 50_000]
    python.set("home.:1", value)
    js("copy", ["home", 1], ["home", -2])
    assert repr(python.get("home.:-2").value) == repr(python.get("home.:1").value)


def check_leases(js):
    present = ["home", "present"]
    js("set", present, True, {"ttlMs": 600_000})
    assert js("get", present)["value"] is True
    js("set", present, True, {"ttlMs": 1000})
    wait_for(lambda: js("get", present) is None, "the end of the lease")


def check_counters(js, cluster, python):
    openings = ["home", "openings"]
    assert js("count", openings) == 0
    js("addAtOnce", openings, [0.1] * 6)
    cluster.kv("add", "home.openings", "0.1", "--counter")
    assert len(list(python.tree("home.openings"))) == 1, "both clients add to the same share"
    cluster.kv("add", "home.openings", "0.2", "--counter", node=cluster.cellar.address)
    wait_for(lambda: js("count", openings) == 0.9, "the cellar's share")
    assert cluster.kv("get", "home.openings", "--counter") == "0.9"


def test_it_shares_the_tree_with_python_and_shuns_a_removed_node(cluster):
    cluster.admit("eva")
    js = cluster.script("eva", cluster.attic)
    with sync.connect(cluster.attic.address) as python:
        check_writes(js, python)
        check_leases(js)
        check_counters(js, cluster, python)
    assert cluster.script("eva", cluster.cellar)("get", ["home", "nothing"]) is None
    cluster.cellar.kill()
    cluster.kv("cluster", "remove", "cellar")
    cluster.attic.kill()
    cluster.attic.start()
    js("get", ["home", "mode"])  # it logs in again, and learns of the removal
    cluster.attic.kill()
    cluster.cellar.start()
    with pytest.raises(ScriptError, match="not a node of this cluster"):
        cluster.script("eva", cluster.cellar)("get", ["home", "mode"])


def until_synced(js):
    """Return the changes of a watch up to the end of its next pass, and the node that has sent it."""
    changes = []
    while (item := js("next"))["type"] != "synced":
        if item["type"] == "change":
            changes.append((item["entry"]["path"][-1], item["entry"].get("value", "deleted")))
    return changes, item["node"]


def test_a_watch_goes_on_at_another_node_and_never_goes_back(cluster):
    attic, cellar = cluster.attic, cluster.cellar
    cluster.admit("eva")
    cluster.admit("tom", "--operator")  # only operators get deltas, and the hashes of tokens
    cluster.kv("user", "token", "eva", "phone")
    more_than_the_credits = range(1200)
    with sync.connect(attic.address) as python:
        python.batch([Put(f"home.:{number}", 0) for number in more_than_the_credits], ack="all", timeout=60)
    watchers = [cluster.script(user, attic, cellar) for user in ("eva", "tom")]
    for js in watchers:
        js("watch", ["home"])
        assert until_synced(js) == ([(number, 0) for number in more_than_the_credits], "attic")
    assert b"eva.phone" not in (cluster.folder / "tom/trust").read_bytes()

    attic.kill()
    with sync.connect(cellar.address) as python:
        python.set("home.:1", "new")
        python.delete("home.:2")
        for js in watchers:
            assert until_synced(js) == ([(1, "new"), (2, "deleted")], "cellar")
        python.set("home.:3", "live")
        for js in watchers:
            assert js("next")["entry"]["value"] == "live"

    cellar.kill()
    attic.start()
    for js in watchers:
        while "attic lacks changes" not in (item := js("next")).get("error", ""):
            assert item["type"] == "interrupted"
    cellar.start()
    for js in watchers:
        assert until_synced(js)[0] == []
