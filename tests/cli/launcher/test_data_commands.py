"""The tests of the data commands once more, through the console script and a worker.

Those with a fake client pass it to the worker and back in a file. Tests that patch this process cannot take part.
"""

import inspect
import os
import subprocess
from collections.abc import Iterator

import pytest

from bench.warm import KV
from kvnode.cli.launcher import DATA_COMMANDS, from_command
from tests.cli import test_counters, test_data, test_listing, test_scripts, test_store_tools
from tests.cli.conftest import Result
from tests.cli.test_scripts import once_watched, tree
from tests.support.warm_kv import WAIT_S, User, new_user

__all__ = ["once_watched", "tree"]
pytestmark = pytest.mark.proof

USE_FAKE = """
def use_fake():
    from contextlib import asynccontextmanager
    from kvnode.cli.connecting import session
    from tests.cli.fake import FakeClient

    open_real = session.open_client

    @asynccontextmanager
    async def open_fake(address, timeout_s):
        fake = FakeClient()
        fake.load(os.environ["FAKE"])
        fake.address, fake.timeout_s = address, timeout_s
        try:
            yield fake
        finally:
            fake.save(os.environ["FAKE"])

    session.open_client = lambda *given: (open_fake if "FAKE" in os.environ else open_real)(*given)

os.register_at_fork(after_in_child=use_fake)
"""


@pytest.fixture(scope="module")
def caller() -> Iterator[User]:
    with new_user("unix:/nonexistent", USE_FAKE) as user:
        user.warm()
        yield user


def is_data_command(words):
    return any(name in DATA_COMMANDS for name in from_command(list(words))[:1])


@pytest.fixture
def through_worker(caller, kv_here):
    def run(*words, **variables):
        if not is_data_command(words):
            return kv_here(*words)
        inherited = {name: os.environ[name] for name in ("KV_NODE", "COLUMNS") if name in os.environ}
        env = caller.env | inherited | variables
        done = subprocess.run([KV, *words], env=env, stdin=subprocess.DEVNULL, capture_output=True, timeout=WAIT_S)
        assert bool(caller.cold_runs()) == (words[0] == "watch" and "--" in words)
        return Result(done.returncode, done.stdout.decode(), done.stderr.decode())

    return run


def with_tests_of(module):
    """Give a class those tests of a module that run a data command, and patch nothing."""

    def decorate(cls):
        for name, test in vars(module).items():
            if not name.startswith("test_"):
                continue
            fixtures = set(inspect.signature(test).parameters)
            runs_data_command = any(f'"{command}' in inspect.getsource(test) for command in DATA_COMMANDS)
            if "kv" in fixtures and "monkeypatch" not in fixtures and runs_data_command:
                setattr(cls, name, staticmethod(test))
        return cls

    return decorate


class OnFake:
    @pytest.fixture
    def kv(self, fake, through_worker, tmp_path):
        def run(*words):
            if not is_data_command(words):
                return through_worker(*words)
            file = tmp_path / "fake.pickle"
            fake.save(file)
            result = through_worker(*words, FAKE=str(file))
            fake.load(file)
            return result

        return run


class OnNode:
    @pytest.fixture
    def kv(self, tree, through_worker):
        return through_worker


@with_tests_of(test_data)
class TestData(OnFake): ...


@with_tests_of(test_listing)
class TestListing(OnFake): ...


@with_tests_of(test_scripts)
class TestScripts(OnNode): ...


@with_tests_of(test_store_tools)
class TestStoreTools(OnNode): ...


@with_tests_of(test_counters)
class TestCounters(OnNode):
    @pytest.fixture(autouse=True)
    def _counter(self, tree):
        inspect.unwrap(test_counters.counter_of_42)(tree)
