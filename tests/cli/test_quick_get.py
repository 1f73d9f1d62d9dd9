"""The shortcut of ``kv get`` prints what the full command prints, or leaves the work to it."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Callable, Iterator

import pytest

from kvnode import client
from kvnode.cli import quick_get as shortcut
from kvnode.cli.quick_get import quick_get
from kvnode.core.path import Path
from kvnode.testing.processes import NodeProcess, environment, free_port
from tests.cli.conftest import Result
from tests.support.nodes import put

pytestmark = pytest.mark.integration
VALUES = {"a.number": 21.5, "a.text": "é\x1b\n", "a.map": {"b": [None, b"\0"]}, "a.:3": True, "@.about.a": {}}
ORPHAN = {"a.orphan": 1, "@.sources.a.orphan": {"agent": "knx/gone", "config": Path.parse("agent.knx.gone.a")}}
"""A value whose agent is not running."""
PART = {"agent": "knx/gone", "config": Path.parse("agent.knx.gone.b"), "device": {"path": Path.parse("a.plug")}}
STRAY = {"a.plug": "stray", "a.plug.switch": True, "@.sources.a.plug.switch": PART}
"""A value at the path of a device, as a rule writes it before the device is adopted."""


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NodeProcess]:
    folder = tmp_path_factory.mktemp("q")
    with NodeProcess("a", folder, socket=folder / "a.sock") as running:
        for path, value in (VALUES | ORPHAN | STRAY).items():
            put(running, path, value)
        yield running


@pytest.fixture(autouse=True)
def _patient(monkeypatch: pytest.MonkeyPatch, tmp_path_factory: pytest.TempPathFactory) -> None:
    monkeypatch.setattr(shortcut, "PATIENCE_S", 60)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path_factory.getbasetemp() / "no-keys"))


@pytest.mark.parametrize("path", VALUES)
def test_it_prints_the_same(node: NodeProcess, kv_here: Callable[..., Result], path: str) -> None:
    for options in (["--node", node.address], [f"--node={node.listen}", "--format", "json"]):
        assert Result(0, f"{quick_get([path, *options])}\n", "") == kv_here("get", path, *options)


def test_a_terminal_gets_no_control_characters(node: NodeProcess, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kvnode.cli.output.render.is_terminal", lambda stream: True)
    text = quick_get(["a.text", "--node", node.address])
    assert "é" in text
    assert "\x1b" not in text


@pytest.mark.parametrize(
    "words", ["a.missing", "a.orphan", "a..b", "a.number a.text", "a.number --details", "a.number --format yaml", "-h"]
)
def test_all_else_is_left_to_the_full_command(node: NodeProcess, words: str) -> None:
    assert quick_get([*words.split(), "--node", node.address]) is None


def test_a_stray_value_does_not_hide_a_device(node: NodeProcess, kv_here: Callable[..., Result]) -> None:
    assert quick_get(["a.plug", "--node", node.address]) is None
    assert kv_here("get", "a.plug", "--node", node.address).out == "true\n"


def test_so_is_a_node_that_is_down() -> None:
    assert quick_get(["a.number", "--node", f"127.0.0.1:{free_port()}"]) is None


def test_it_needs_no_event_loop_and_no_parser(node: NodeProcess) -> None:
    code = "import kvnode.cli.quick_get as q, kvnode.__main__ as m; q.PATIENCE_S = 60; m.run()"
    command = [sys.executable, "-X", "importtime", "-c", code, "get", "a.number"]
    done = subprocess.run(command, env=environment({"KV_NODE": node.address}), capture_output=True, text=True)
    assert (done.returncode, done.stdout) == (0, "21.5\n")
    assert {"asyncio", "anyio", "asyncclick"}.isdisjoint(done.stderr.split())


def test_the_client_has_all_its_names_although_it_imports_them_late() -> None:
    assert [name for name in client.__all__ if not hasattr(client, name)] == []
