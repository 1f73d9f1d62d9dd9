"""A real node stays below its memory limit, also when it is filled a second time."""

from __future__ import annotations

import os
import time
from pathlib import Path

import pytest

from kvnode.client import Put, Refused, sync
from kvnode.testing.processes import NodeProcess


def fill(kv, size, at_once, limit):
    """Write until the node takes no more, in smaller batches once it has no room for large ones."""
    count = 0
    while count * size < limit:
        try:
            kv.batch([Put(f"data.k{count + n}", os.urandom(size)) for n in range(at_once)], timeout=60)
        except Refused as error:
            if error.code != "memory_full":
                raise
            if at_once == 1 or "at once" not in error.message:
                return count
            at_once //= 2
        else:
            count += at_once
    pytest.fail("nothing was refused")


def peak_bytes(node):
    return int(Path(f"/proc/{node.pid}/status").read_text().partition("VmHWM:")[2].split()[0]) << 10


@pytest.mark.integration
@pytest.mark.cold_start
@pytest.mark.parametrize(
    ("size", "at_once", "limit_mib"),
    [
        (8_000, 20, 128),
        *(
            pytest.param(*case, marks=pytest.mark.proof)
            for case in ((20, 500, 128), (20, 500, 256), (8_000, 900, 128), (1_000_000, 1, 128))
        ),
    ],
)
def test_the_limit_holds_and_a_locked_job_makes_room(tmp_path, size, at_once, limit_mib):
    limit = limit_mib << 20
    with NodeProcess("a", tmp_path, args=["--limits-max-memory-bytes", str(limit)]) as node:
        with sync.connect(node.address) as kv:
            first = fill(kv, size, at_once, limit)
            with kv.lock("locks.clean"):
                node.kv("delete", "data", "--recursive", "--yes", "--timeout", "50")
            assert fill(kv, size, at_once, limit) > first / 2
        assert peak_bytes(node) < limit


@pytest.mark.integration
@pytest.mark.cold_start
@pytest.mark.proof
@pytest.mark.parametrize("limit_mib", [64, 96, 128])
def test_the_limit_holds_for_a_delete_after_a_restart(tmp_path, limit_mib):
    """A tombstone is larger if it replaces what another process wrote, since it needs a vector."""
    limit = limit_mib << 20
    with NodeProcess("a", tmp_path, args=["--limits-max-memory-bytes", str(limit)]) as node:
        with sync.connect(node.address) as kv:
            fill(kv, 20, 500, limit)
        node.kill()
        node.start()
        node.kv("delete", "data", "--recursive", "--yes", "--timeout", "50")
        assert peak_bytes(node) < limit


@pytest.mark.integration
@pytest.mark.cold_start
@pytest.mark.proof
@pytest.mark.parametrize("limit_mib", [80, 128, 256])
def test_the_limit_holds_for_a_delete_while_a_member_is_away(tmp_path, limit_mib):
    """All tombstones wait for that member, and each needs a vector, since the member wrote the values."""
    limit = limit_mib << 20
    args = ["--limits-max-memory-bytes", str(limit)]
    with NodeProcess("a", tmp_path, args=args) as a, NodeProcess("b", tmp_path, peers=[a.address], args=args) as b:
        with sync.connect(a.address) as at_a, sync.connect(b.address) as at_b:
            at_a.set("hello", 1)
            at_b.wait_for("hello", 1, timeout=60)
            count = fill(at_b, 20, 500, limit)
            at_a.wait_for(f"data.k{count - 1}", timeout=60)
        b.kill()
        a.kv("delete", "data", "--recursive", "--yes", "--timeout", "50")
        b.start()
        with sync.connect(a.address) as at_a, sync.connect(b.address) as at_b:
            deadline = time.monotonic() + 120
            while any(kv.status()["entries"] > 100 or kv.status()["tombstones"] for kv in (at_a, at_b)):
                assert time.monotonic() < deadline, "the tombstones were not forgotten"
                time.sleep(0.2)
            assert fill(at_a, 20, 500, limit) > count / 2
        assert max(peak_bytes(a), peak_bytes(b)) < limit
