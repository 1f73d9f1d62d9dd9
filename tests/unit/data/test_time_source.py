"""The verdict on the clock, for the hosts that people have."""

from __future__ import annotations

import pytest

from kvnode.data import clock
from kvnode.data.system.time_source import UNSYNCHRONIZED_ERROR_US, TimeSource, kernel_max_error_us, time_source

NOW_S = 1_800_000_000
UNSET = UNSYNCHRONIZED_ERROR_US
RTC = "sys/class/rtc/rtc0/since_epoch"
CLOCKS = "sys/devices/system/clocksource/clocksource0/available_clocksource"


@pytest.mark.parametrize(
    ("max_error_us", "files", "source"),
    [
        pytest.param(UNSET, {CLOCKS: "arch_sys_counter \n"}, TimeSource.NONE, id="a Pi without internet"),
        pytest.param(25_000, {}, TimeSource.SERVER, id="chrony or ntpd, also from a container"),
        pytest.param(UNSET, {RTC: f"{NOW_S - 1}\n"}, TimeSource.BATTERY, id="a battery clock"),
        pytest.param(UNSET, {RTC: "25\n"}, TimeSource.NONE, id="a Pi 5 without its battery"),
        pytest.param(UNSET, {RTC: ""}, TimeSource.NONE, id="a clock that cannot be read"),
        pytest.param(UNSET, {CLOCKS: "tsc kvm-clock \n"}, TimeSource.BATTERY, id="a virtual machine"),
        pytest.param(None, {"run/systemd/timesync/clock": ""}, TimeSource.NONE, id="timesyncd waits, in a sandbox"),
        pytest.param(None, {"run/systemd/timesync/synchronized": ""}, TimeSource.SERVER, id="it has had an answer"),
        pytest.param(None, {}, TimeSource.UNKNOWN, id="a sandbox without timesyncd"),
    ],
)
def test_the_source_of_the_time(max_error_us, files, source, tmp_path) -> None:
    for name, content in files.items():
        (tmp_path / name).parent.mkdir(parents=True)
        (tmp_path / name).write_text(content)
    assert time_source(NOW_S, max_error_us, tmp_path) is source


def test_the_kernel_gives_a_bound_within_its_limit() -> None:
    max_error_us = kernel_max_error_us()
    assert max_error_us is None or 0 <= max_error_us <= UNSYNCHRONIZED_ERROR_US


@pytest.mark.parametrize("source", TimeSource)
@pytest.mark.parametrize("uptime_s", [30, 301])
def test_only_a_fresh_boot_without_a_source_waits(uptime_s, source, monkeypatch) -> None:
    monkeypatch.setattr(clock, "_system_uptime", lambda: uptime_s)
    monkeypatch.setattr(clock, "system_time_source", lambda: source)
    assert clock.SYSTEM.awaits_server() == (uptime_s == 30 and source is TimeSource.NONE)
