"""Without XDG_RUNTIME_DIR, ``kv`` finds the user's house or simulation if there is no other node."""

import socket
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from kvnode.cli.connecting import address
from kvnode.service import local_node
from kvnode.service.house_sockets import simulation_link
from kvnode.testing.processes import free_port


@pytest.fixture
def home(monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix="kv") as folder:  # short enough for sockets
        monkeypatch.setattr(local_node, "SERVICE_DIR", f"{folder}/service")
        monkeypatch.setattr(local_node, "DEFAULT_ADDRESS", f"127.0.0.1:{free_port()}")
        yield Path(folder)


def house_in(state: Path) -> socket.socket:
    (state / "kvnode").mkdir(parents=True)
    return socket.create_server(str(state / "kvnode/house.sock"), family=socket.AF_UNIX)


def test_a_house_is_found_unless_a_node_has_the_default_port(home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    environ = {"HOME": str(home)}
    with house_in(home / ".local/state") as house, socket.create_server(("127.0.0.1", 0)) as node:
        assert address.node_address(None, environ) == f"unix:{house.getsockname()}"
        monkeypatch.setattr(local_node, "DEFAULT_ADDRESS", f"127.0.0.1:{node.getsockname()[1]}")
        assert address.node_address(None, environ) == local_node.DEFAULT_ADDRESS


def test_only_the_users_own_simulation_is_found(home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    environ = {"HOME": str(home)}
    with house_in(home / "scratch") as house, simulation_link(home / "scratch", environ):
        assert address.node_address(None, environ) == f"unix:{house.getsockname()}"
        monkeypatch.setattr("os.geteuid", lambda: home.stat().st_uid + 1)
        assert address.node_address(None, environ) == local_node.DEFAULT_ADDRESS
    assert list((home / ".local/state").iterdir()) == []


def test_a_simulation_starts_without_a_usable_home(home: Path) -> None:
    (home / ".local").touch()
    environ = {"HOME": str(home)}
    with simulation_link(home / "scratch", environ):
        assert address.node_address(None, environ) == local_node.DEFAULT_ADDRESS
