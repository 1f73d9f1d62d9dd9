"""A node with a few values, and users of it."""

from collections.abc import Iterator

import pytest

from kvnode.testing.processes import NodeProcess
from tests.support.nodes import put
from tests.support.warm_kv import User, new_user


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NodeProcess]:
    with NodeProcess("a", tmp_path_factory.mktemp("node")) as running:
        put(running, "t.x", 1)
        put(running, "t.text", "é")
        yield running


@pytest.fixture
def newcomer(node: NodeProcess) -> Iterator[User]:
    """A user who has not run a command yet."""
    with new_user(node.address) as user:
        yield user


@pytest.fixture(scope="module")
def _shared_user(node: NodeProcess) -> Iterator[User]:
    with new_user(node.address) as user:
        yield user


@pytest.fixture
def user(_shared_user: User) -> User:
    """A user whose helper is ready. The tests of a module share it."""
    _shared_user.warm()
    return _shared_user
