"""When the lock of ``kv lock`` ends, all processes of its job have ended."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import pytest

from kvnode.cli.processes.job_guard import descendants
from kvnode.client import sync
from kvnode.testing.processes import NodeProcess, environment, run_kv
from tests.cli.test_scripts import kv
from tests.support.nodes import wait_for

__all__ = ["kv"]

STUBBORN = """sh -c 'trap "" TERM; echo $$; exec sleep 100'"""
ESCAPES = f"({STUBBORN} &); (setsid {STUBBORN} &); timeout 100 {STUBBORN} & read line"
"""Starts an orphan, a daemon, and a step in a process group of its own, and ends when it reads a line."""


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with NodeProcess("a", tmp_path_factory.mktemp("locks")) as node:
        yield node


@pytest.fixture
def tree(node, monkeypatch):
    monkeypatch.setenv("KV_NODE", node.address)
    with sync.connect(node.address) as client:
        client.delete("job")
        yield client


@contextmanager
def job(ttl):
    words = ["lock", "job", "--ttl", ttl, "--node", os.environ["KV_NODE"], "--", "sh", "-c", ESCAPES]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "-m", "kvnode", *words], env=environment(), **pipes) as process:
        try:
            yield process, [int(process.stdout.readline()) for _ in range(3)]
        finally:
            process.kill()


def running(pids):
    return [pid for pid in pids if Path(f"/proc/{pid}").exists()]


@pytest.mark.integration
@pytest.mark.parametrize(("end", "code"), [(None, 0), (signal.SIGTERM, -15), (signal.SIGKILL, -9), (signal.SIGSTOP, 4)])
def test_the_next_holder_finds_no_process_of_the_job(tree, end, code):
    with job("6s") as (process, pids):
        assert running(pids) == pids
        if end is None:
            process.stdin.write(b"\n")
            process.stdin.flush()
        else:
            process.send_signal(end)
        with tree.lock("job", wait=60):
            assert running(pids) == []
        process.send_signal(signal.SIGCONT)
        assert process.wait(60) == code


@pytest.mark.integration
def test_a_lost_lock_ends_the_job(tree):
    with job("6s") as (process, pids):
        tree.delete("job")
        assert process.wait(60) == 4
        assert running(pids) == []


@pytest.mark.integration
def test_a_job_does_not_outlive_its_guard(tree):
    words = ["lock", "job", "--node", os.environ["KV_NODE"], "--", "sh", "-c", f"timeout 100 {STUBBORN}; true"]
    with subprocess.Popen(
        [sys.executable, "-m", "kvnode", *words], env=environment(), stdout=subprocess.PIPE
    ) as process:
        process.stdout.readline()
        os.kill(descendants(process.pid)[0], signal.SIGKILL)
        process.communicate(timeout=60)  # ends when the last process has closed the pipe
    assert process.returncode == 128 + signal.SIGKILL


@pytest.mark.slow
def test_a_job_runs_on_while_its_lock_is_renewed(kv, tree):
    assert kv("lock", "job", "--ttl", "4s", "--", "sleep", "4").code == 0


@pytest.mark.integration
def test_a_command_that_cannot_start_is_named(kv, tree, tmp_path):
    script = tmp_path / "job"
    script.write_text("#!/no/such/shell\n")
    script.chmod(0o755)
    failed = kv("lock", "job", "--", str(script))
    assert failed.code != 0
    assert "No such file" in failed.err
    assert list(tree.tree("job", depth=0)) == []


def lock_at(node, *options):
    return run_kv("lock", "job", "--node", node.address, *options, "--", "true", check=False)


@pytest.mark.integration
def test_a_contender_on_another_node_is_reported(tmp_path):
    with NodeProcess("attic", tmp_path) as attic, NodeProcess("cellar", tmp_path, peers=[attic.address]) as cellar:
        assert lock_at(attic).stderr == ""
        with sync.connect(attic.address) as first, sync.connect(cellar.address) as second:
            with first.lock("job"):
                wait_for(lambda: list(second.tree("job", depth=0)) != [], "the lease")
                held = lock_at(cellar, "--no-wait")
            assert (held.returncode, "through another node, attic" in held.stderr) == (4, True)
        assert "through another node, attic" in lock_at(cellar).stderr
        assert lock_at(cellar).stderr == ""
