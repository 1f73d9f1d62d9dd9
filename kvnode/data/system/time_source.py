"""The one verdict on where this machine's wall clock has its time from.

The kernel is asked first, because every time service reports to it, and a container shares it with its host. If a
sandbox forbids that call, only the files of systemd-timesyncd are left.
"""

from __future__ import annotations

import sys
from contextlib import suppress
from enum import StrEnum
from pathlib import Path
from typing import Final

UNSYNCHRONIZED_ERROR_US: Final = 16_000_000
"""The kernel's bound on its clock's error until a time service has set it. systemd goes by this too."""
AGREEMENT_S: Final = 30.0
"""A battery clock that differs from the wall clock by more has not set it."""
_TIMEX_LONGS: Final = 64
_MAX_ERROR_INDEX: Final = 3
"""``struct timex`` fits into this many longs, and has ``maxerror`` in this one."""
_HYPERVISOR_CLOCKS: Final = ("kvm-clock", "hyperv_clocksource_tsc_page", "xen")
_TIMESYNCD: Final = "run/systemd/timesync"


class TimeSource(StrEnum):
    """The reason to believe the wall clock."""

    SERVER = "server"
    """A time service has reached its server."""
    BATTERY = "battery"
    """A hardware clock, or the host of a virtual machine, has kept the time."""
    NONE = "none"
    """The clock may still show the time of the last power cut."""
    UNKNOWN = "unknown"
    """The kernel cannot be asked, and nothing else tells."""


def time_source(wall_s: float, max_error_us: int | None, root: Path = Path("/")) -> TimeSource:
    """Judge the clock, given its reading and the result of :func:`kernel_max_error_us`."""
    if max_error_us is not None and max_error_us < UNSYNCHRONIZED_ERROR_US:
        return TimeSource.SERVER
    if (root / _TIMESYNCD / "synchronized").exists():
        return TimeSource.SERVER
    if _has_battery_clock(wall_s, root) or _has_hypervisor_clock(root):
        return TimeSource.BATTERY
    if max_error_us is None and not (root / _TIMESYNCD).is_dir():
        return TimeSource.UNKNOWN
    return TimeSource.NONE


def kernel_max_error_us() -> int | None:
    """Return the kernel's bound on the error of its clock, or None if it cannot be asked. This changes nothing."""
    if sys.platform != "linux":
        return None
    import ctypes  # few programs get here, and the import is slow

    timex = (ctypes.c_long * _TIMEX_LONGS)()
    if ctypes.CDLL(None).adjtimex(timex) < 0:
        return None
    return int(timex[_MAX_ERROR_INDEX])


def _has_battery_clock(wall_s: float, root: Path) -> bool:
    """Return True if a hardware clock shows the same time. One without a battery, as in a Pi 5, restarts in 1970."""
    for reading in root.glob("sys/class/rtc/*/since_epoch"):
        with suppress(OSError, ValueError):
            if abs(int(reading.read_text()) - wall_s) < AGREEMENT_S:
                return True
    return False


def _has_hypervisor_clock(root: Path) -> bool:
    try:
        available = (root / "sys/devices/system/clocksource/clocksource0/available_clocksource").read_text()
    except OSError:
        return False
    return any(name in _HYPERVISOR_CLOCKS for name in available.split())
