"""How a node restarts itself for an upgrade."""

from unittest.mock import Mock

import pytest

from kvnode.node.upkeep.upgrade import start_again


@pytest.mark.parametrize(("socket", "by_itself"), [("/run/systemd/notify", False), ("", True)])
def test_the_restart_is_left_to_systemd_only_if_it_listens(monkeypatch, socket: str, by_itself: bool) -> None:
    monkeypatch.setenv("NOTIFY_SOCKET", socket)
    monkeypatch.setattr("os.execv", execv := Mock())
    start_again()
    assert execv.called == by_itself
