"""What all tests share: the event loop, the profiles of hypothesis, and that they see no node of this machine."""

from __future__ import annotations

import gc
import os
import signal
import sys
from collections.abc import Generator, Iterator
from contextlib import closing
from functools import cache
from typing import Any

import pytest
import trio
from hypothesis import HealthCheck, settings

from kvnode.data.system.versions import software
from tests.support.fork_server import ForkServer
from tests.support.logs import logging_restored

pytest_plugins = ["tests.support.programs", "tests.support.slow", "tests.support.watchdog"]

# `ci` is the default and repeatable; `long` looks for what is new: HYPOTHESIS_PROFILE=long make test
settings.register_profile(
    "ci", max_examples=60, deadline=None, derandomize=True, suppress_health_check=[HealthCheck.too_slow]
)
settings.register_profile("long", max_examples=3_000, deadline=None, print_blob=True)
settings.load_profile(os.environ.get("HYPOTHESIS_PROFILE", "ci"))

# Settings and sockets of whoever runs the tests are not for them, nor for the processes that they start.
for _name in [name for name in os.environ if name.startswith(("KV_", "KVNODE_")) or name == "XDG_RUNTIME_DIR"]:
    del os.environ[_name]
os.environ["KV_COMPOSE_DIR"] = ""  # nor are their containers
os.environ["KV_HELPER"] = "0"  # a helper would outlive the test; tests/support/warm_kv.py has one that does not

# Tests start thousands of processes. Without cached bytecode, each would compile kvnode again.
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
sys.dont_write_bytecode = False

# A shell starts background jobs with SIGINT and SIGQUIT ignored. The programs that tests interrupt would inherit that.
if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
    signal.signal(signal.SIGINT, signal.default_int_handler)
if signal.getsignal(signal.SIGQUIT) is signal.SIG_IGN:
    signal.signal(signal.SIGQUIT, signal.SIG_DFL)
# nohup does the same with SIGHUP.
if signal.getsignal(signal.SIGHUP) is signal.SIG_IGN:
    signal.signal(signal.SIGHUP, lambda *_: None)  # unlike SIG_IGN, a handler is not inherited

_FORK_SERVER = pytest.StashKey[ForkServer]()


@pytest.fixture
def anyio_backend() -> Any:
    """The event loop that ``kv`` runs on. tests/support/loops.py has all three."""
    return "asyncio", {"use_uvloop": True}


@pytest.fixture(autouse=True)
def _no_known_clusters(monkeypatch: pytest.MonkeyPatch, tmp_path_factory: pytest.TempPathFactory) -> None:
    """Ports are used again by other clusters, so a client must not remember those of earlier tests."""
    folder = cache(lambda: tmp_path_factory.mktemp("config"))
    monkeypatch.setattr("kvnode.client.known_clusters.config_home", lambda environ: folder())


@pytest.fixture(autouse=True)
def _repeatable_scheduling(monkeypatch: pytest.MonkeyPatch) -> None:
    """Trio runs ready tasks in random order. Seed it, as pytest-trio does; TRIO_SEED=N tries another order."""
    monkeypatch.setattr(trio._core._run, "_ALLOW_DETERMINISTIC_SCHEDULING", True)
    trio._core._run._r.seed(os.environ.get("TRIO_SEED", "0"))


@pytest.fixture(autouse=True)
def _logging_as_before() -> Iterator[None]:
    """A node or agent that ran in this process has set up its log; the next test shall not know."""
    with logging_restored():
        yield


@pytest.fixture(autouse=True)
def _no_service_of_this_machine(monkeypatch: pytest.MonkeyPatch) -> None:
    """``kv`` in this process finds only nodes that the test has started."""
    monkeypatch.setattr("kvnode.service.local_node.SERVICE_DIR", "/nonexistent")


@pytest.hookimpl(wrapper=True, optionalhook=True)
def pytest_xdist_auto_num_workers(config: pytest.Config) -> Generator[None, int, int]:
    """Three workers for two cores, because tests often wait for their processes. Proofs load the machine themselves."""
    cores = yield
    if "PYTEST_XDIST_AUTO_NUM_WORKERS" in os.environ or config.option.markexpr != "not proof":
        return cores
    return cores + cores // 2


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Spare the garbage collector all modules and collected tests: each full pass over them stalls a test."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.collect()
        gc.freeze()
        gc.set_threshold(20_000)  # at the default of 700, a simulated house spends 8 % of its time collecting
        gc.enable()


@pytest.hookimpl(wrapper=True)
def pytest_runtestloop(session: pytest.Session) -> Generator[None, object, object]:
    with closing(ForkServer()) as session.stash[_FORK_SERVER]:
        return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    """Fork ``kv``, except in proofs and in tests of its start."""
    if item.get_closest_marker("proof") or item.get_closest_marker("cold_start"):
        return (yield)
    with item.session.stash[_FORK_SERVER].serving():
        return (yield)


def pytest_itemcollected(item: pytest.Item) -> None:
    """A proof may take ten minutes, unless it sets its own limit."""
    if item.get_closest_marker("proof") and not item.get_closest_marker("timeout"):
        item.add_marker(pytest.mark.timeout(600))


def pytest_report_header() -> str:
    """Which kvnode is tested."""
    return f"kvnode {software()}"
