"""A program shows progress to its service manager, and tells a hang from being kept waiting."""

from __future__ import annotations

import socket
from pathlib import Path

import anyio
import pytest

from kvnode.service.manager import ServiceManager
from kvnode.service.watchdog import Stall, show_progress


def test_without_a_manager_nothing_is_told() -> None:
    manager = ServiceManager({"WATCHDOG_USEC": "1000"})
    manager.tell("READY=1")
    assert manager.watchdog_s is None


@pytest.mark.parametrize("address", ["/nonexistent/notify", "@kvnode-nobody-listens", "relative"])
def test_a_manager_that_does_not_listen_harms_nothing(address: str) -> None:
    ServiceManager({"NOTIFY_SOCKET": address}).tell("READY=1")


@pytest.mark.parametrize(
    ("env", "seconds"),
    [
        ({"WATCHDOG_USEC": "30000000"}, 15.0),
        ({"WATCHDOG_USEC": "30000000", "WATCHDOG_PID": "7"}, 15.0),
        ({"WATCHDOG_USEC": "30000000", "WATCHDOG_PID": "8"}, None),
        ({"WATCHDOG_USEC": "soon"}, None),
        ({"WATCHDOG_USEC": "0"}, None),
        ({}, None),
    ],
)
def test_the_watchdog_is_fed_twice_as_often_as_needed(env: dict[str, str], seconds: float | None) -> None:
    assert ServiceManager({"NOTIFY_SOCKET": "/x"} | env, pid=7).watchdog_s == seconds


@pytest.mark.anyio
async def test_a_turn_that_never_ends_triggers_a_restart(tmp_path: Path) -> None:
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as listener:
        listener.bind(str(tmp_path / "s"))
        listener.settimeout(60)
        manager = ServiceManager({"NOTIFY_SOCKET": str(tmp_path / "s"), "WATCHDOG_USEC": "40000"})
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(show_progress, manager, anyio.sleep_forever)
            while (said := await anyio.to_thread.run_sync(listener.recv, 100)) == b"WATCHDOG=1":
                pass
            tasks.cancel_scope.cancel()
    assert said == b"WATCHDOG=trigger"


@pytest.mark.parametrize(
    ("state", "running", "queued", "step_s", "is_starting", "seconds"),
    [
        pytest.param("S", 0, 0, 2, False, 8, id="deadlock"),
        pytest.param("S", 0, 0, 2, True, 8, id="deadlock at the start"),
        pytest.param("R", 1, 0, 2, False, 8, id="endless loop"),
        pytest.param("R", 1, 0, 2, True, 120, id="slow start"),
        pytest.param("R", 0.1, 0.9, 2, False, 72, id="load of 20 on two cores"),
        pytest.param("D", 0, 0, 2, False, 300, id="slow card"),
        pytest.param("S", 0, 0, 1000, False, 4000, id="suspended machine"),
    ],
)
def test_only_the_time_that_a_program_has_had_counts(
    tmp_path: Path, state: str, running: float, queued: float, step_s: int, is_starting: bool, seconds: int
) -> None:
    (tmp_path / "stat").write_text(f"7 (a) b) {state} 1 7")
    stall, now = Stall(tmp_path, 2, 0, 2), 0
    while not stall.exceeds(8, is_starting=is_starting):
        now += step_s
        (tmp_path / "schedstat").write_text(f"{now * running * 1e9:.0f} {now * queued * 1e9:.0f} 5\n")
        stall.look(now)
    assert seconds - step_s <= now <= seconds


@pytest.mark.parametrize(("running", "seconds"), [(0, 6), (1, 8)])
def test_computing_may_be_given_longer_than_waiting(tmp_path: Path, running: int, seconds: int) -> None:
    stall, now = Stall(tmp_path, 1, 0, 1), 0
    while not stall.exceeds(6, computing_s=8):
        now += 1
        (tmp_path / "schedstat").write_text(f"{now * running * 10**9} 0 5\n")
        stall.look(now)
    assert now == seconds


def test_the_scheduler_is_asked_only_once_a_beat_is_missed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    read_at = []
    stall, now = Stall(tmp_path, 2, 0, 7.5), 0

    def read_bytes(_: Path) -> bytes:
        read_at.append(now)
        return b"0 0 5"

    monkeypatch.setattr(Path, "read_bytes", read_bytes)
    while not stall.exceeds(30):
        now += 2
        stall.look(now)
    assert (read_at[0], now) == (8, 30)
