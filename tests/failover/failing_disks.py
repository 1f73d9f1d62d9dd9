"""Lets the lead's disk break and hang while its host runs on: ``python -m tests.failover.failing_disks RUNS``."""

from __future__ import annotations

import fcntl
import os
import statistics
import struct
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from kvnode.client import sync
from tests.failover.lan import Host, expect_content_doctor, until
from tests.failover.tour import QUIET_S, Tour, say, standing_of, touring

EXT4_SHUTDOWN = 0x8004587D
WITHOUT_FLUSH = struct.pack("I", 2)
GAUGE = "1/0/4"
"""A tap writes 0 there, and the rule never does."""


class Disk:
    """A file system in an image, for the state of a host. Logs and sockets are elsewhere, as under systemd."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._image = host.card / "disk.img"
        self._folder = host.card / "state"
        self._folder.mkdir()
        host.env["XDG_STATE_HOME"] = str(self._folder)
        subprocess.run(["mkfs.ext4", "-q", self._image, "200M"], check=True, capture_output=True)
        self._mount()

    def _mount(self) -> None:
        subprocess.run(["mount", "-o", "loop", self._image, self._folder], check=True)

    def remove(self) -> None:
        self._host.power_off()
        subprocess.run(["umount", self._folder], check=True)

    @contextmanager
    def broken(self) -> Iterator[None]:
        """Let every access fail. Only a reboot ends that."""
        folder = os.open(self._folder, os.O_RDONLY)
        fcntl.ioctl(folder, EXT4_SHUTDOWN, WITHOUT_FLUSH)
        os.close(folder)
        yield
        self.remove()
        self._mount()
        assert self._host.up(), self._host.log

    @contextmanager
    def hung(self) -> Iterator[None]:
        """Let every write wait."""
        subprocess.run(["fsfreeze", "--freeze", self._folder], check=True)
        try:
            yield
        finally:
            subprocess.run(["fsfreeze", "--unfreeze", self._folder], check=True)


def strike(tour: Tour, disks: dict[Host, Disk], fault: str) -> dict[str, float]:
    """Return the longest outage of each check. Afterwards, the disk works again, which must change nothing."""
    victim, (successor,) = tour.lead(), tour.standbys()
    with ExitStack() as stack:

        def fail() -> None:
            stack.enter_context(getattr(disks[victim], fault)())
            until(lambda: standing_of(successor).lead == successor.name, "the takeover", 30)
            time.sleep(QUIET_S)

        times = tour.recovery(fail, without=victim)
        until(lambda: f"{victim.name}.store_" in (errors := successor.kv("errors")) or "down" in errors, "an error")
        tour.let_return(victim, lambda host: stack.close())
    with sync.connect(victim.node) as client:
        client.set("home.note", fault, ack="all", timeout=60)
    return times


def main(runs: int) -> None:
    with touring(2) as tour, ExitStack() as stack:
        disks = {host: Disk(host) for host in tour.hosts}
        for disk in disks.values():
            stack.callback(disk.remove)
        tour.build()
        tour.checks["tap"] = tour.api.taps
        tour.bus.counts_zeros_apart.add(GAUGE)  # a host that wakes may carry out a tap for which a page still waits
        for fault in ("broken", "hung"):
            results = [strike(tour, disks, fault) for _ in range(runs)]
            medians = (f"{key} {statistics.median(one[key] for one in results):.1f} s" for key in results[0])
            say(f"load {os.getloadavg()[0]:.1f}: {fault} disk: {', '.join(medians)}")
        assert 0 < tour.bus.zeros[GAUGE] <= tour.api.tap_count, "taps have acted twice"
        tour.browser.close()
        expect_content_doctor(tour.hosts, but=("MiB are free",))  # these disks are small


if __name__ == "__main__":
    main(int(sys.argv[1]))
