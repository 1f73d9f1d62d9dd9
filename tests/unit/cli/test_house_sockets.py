"""Without XDG_RUNTIME_DIR, ``kv`` finds the user's house or simulation if there is no other node."""

import socket
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from kvnode.cli.connecting import address
from kvnode.cli.errors import CliError, Exit
from kvnode.cli.main import main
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


def test_a_house_that_starts_after_a_simulation_gets_none_of_its_commands(home: Path, monkeypatch) -> None:
    environ = {"HOME": str(home)}
    with house_in(home / "scratch"), simulation_link(home / "scratch", environ):
        with socket.create_server(("127.0.0.1", 0)) as node:
            monkeypatch.setattr(local_node, "DEFAULT_ADDRESS", f"127.0.0.1:{node.getsockname()[1]}")
            with pytest.raises(CliError, match="several nodes"):
                address.node_address(None, environ)
        monkeypatch.setattr(local_node, "SERVICE_DIR", str(home / "run/kvnode"))
        with house_in(home / "run"), pytest.raises(CliError, match="several nodes"):
            address.node_address(None, environ)


@pytest.mark.parametrize("place", ["run", "service", ".local/state"])
def test_beside_a_house_a_simulation_needs_a_sandbox(home: Path, place: str, monkeypatch, capsys) -> None:
    monkeypatch.setattr(local_node, "SERVICE_DIR", str(home / "service/kvnode"))
    environ = {"HOME": str(home), "XDG_RUNTIME_DIR": str(home / "run"), "XDG_STATE_HOME": str(home / ".local/state")}
    for name, value in environ.items():
        monkeypatch.setenv(name, value)
    assert local_node.other_node(environ) is None
    with house_in(home / place):
        assert main(["up", str(home), "--simulate"]) == Exit.REFUSED
        assert "export KV_SANDBOX=" in capsys.readouterr().err
        assert local_node.other_node(environ | {"KV_SANDBOX": str(home / "simulation")}) is None
