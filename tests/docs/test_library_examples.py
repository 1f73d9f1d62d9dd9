"""The service registry and the job queue of docs/examples, run as programs."""

from __future__ import annotations

import signal
import subprocess
import sys
from contextlib import contextmanager

import pytest

from kvnode.client import sync
from tests.docs.sources import ROOT
from tests.support.nodes import wait_for
from tests.unit.client.test_sync import served

REGISTRY = ROOT / "docs/examples/service_registry.py"
QUEUE = ROOT / "docs/examples/job_queue.py"


@contextmanager
def running(*words):
    with subprocess.Popen([sys.executable, *words], stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


def test_the_examples_are_short():
    assert all(len(file.read_text(encoding="utf-8").splitlines()) < 80 for file in (REGISTRY, QUEUE))


@pytest.mark.integration
def test_an_instance_is_listed_while_it_runs():
    with served() as node, running(REGISTRY, node, "follow", "mail") as follower:
        assert follower.stdout.readline() == "none\n"
        with running(REGISTRY, node, "announce", "mail", "attic.lan", "25") as instance:
            assert follower.stdout.readline() == "attic.lan:25\n"
            instance.send_signal(signal.SIGINT)
            assert instance.wait() == 0
        assert follower.stdout.readline() == "none\n"


@pytest.mark.integration
def test_workers_share_jobs_and_take_over_an_abandoned_one():
    with served() as node, sync.connect(node) as kv, running(QUEUE, node, "work"), running(QUEUE, node, "work"):
        with kv.lock("jobs.taken.0"):
            for number in range(20):
                kv.set(f"jobs.waiting.{number}", {"text": "job"})
            with running(QUEUE, node, "submit", "hello") as submitter:
                assert submitter.stdout.read() == "HELLO\n"
            assert kv.get("results.0", None).value is None
        assert [kv.wait_for(f"results.{number}").value for number in range(20)] == ["JOB"] * 20
        wait_for(lambda: not kv.children("jobs"), "the end of all locks")
