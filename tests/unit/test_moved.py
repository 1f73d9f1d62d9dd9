"""Modules and classes that have moved keep their old names."""

from __future__ import annotations

import subprocess
import sys
from importlib import import_module

import pytest

from kvnode import moved


def test_an_old_name_is_the_same_thing() -> None:
    from kvnode.core.link import Link
    from kvnode.core.peer_state import PeerState

    assert Link is PeerState


def test_a_moved_package_keeps_its_names_and_modules() -> None:
    from kvnode.data.device_model import find_devices
    from kvnode.data.device_model.finding import devices_among
    from kvnode.model.device_model import finding

    assert find_devices is finding.find_devices
    assert devices_among is finding.devices_among


def test_an_older_node_finds_the_module_by_which_it_checks_an_upgrade() -> None:
    assert import_module("kvnode.node.service") is import_module("kvnode.building.service")


def test_a_program_runs_under_its_old_name() -> None:
    command = [sys.executable, "-m", "kvagents.onewire.simulator", "--help"]
    told = subprocess.run(command, check=True, capture_output=True, text=True, timeout=60).stdout
    assert told.startswith("usage: kv agent simulate onewire")


@pytest.mark.parametrize("module", sorted({new for several in moved.MODULES.values() for new in several}))
def test_the_table_names_modules_that_exist(module: str) -> None:
    assert module not in moved.MODULES
    import_module(module)


def test_what_never_existed_is_not_found() -> None:
    with pytest.raises(ImportError):
        import_module("kvnode.node.session2")
    with pytest.raises(ImportError, match="cannot import name 'nothing'"):
        from kvnode.node.config import nothing  # noqa: F401
