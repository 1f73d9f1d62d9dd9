"""The warning before a container's or unit's memory limit, on copies of the kernel's files."""

from __future__ import annotations

import anyio
import pytest

from kvnode.data.system.memory import fullest_group
from kvnode.node.upkeep import memory_watch
from kvnode.node.upkeep.memory_watch import LOW_MEMORY, watch_memory
from kvnode.transport.tasks import background_tasks
from tests.harness.inprocess import eventually
from tests.harness.served import served_client

MIB = 1 << 20
UNIT = "sys/fs/cgroup/system.slice/kvnode.service"


def write(root, files):
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(f"{text}\n")


def unit(used_mib, limit=100 * MIB):
    return {
        "proc/self/cgroup": "0::/system.slice/kvnode.service",
        f"{UNIT}/memory.max": limit,
        f"{UNIT}/memory.stat": f"anon {used_mib * MIB}\nfile {50 * MIB}\nshmem 0",
    }


SLICE = {"sys/fs/cgroup/system.slice/memory.max": 200, "sys/fs/cgroup/system.slice/memory.stat": "anon 150\nshmem 10"}
CONTAINER = {
    "proc/self/cgroup": "5:cpu,cpuacct:/docker/1f\n4:memory:/docker/1f\n0::/",
    "sys/fs/cgroup/memory/memory.limit_in_bytes": 200,
    "sys/fs/cgroup/memory/memory.stat": "rss 1\ntotal_cache 90\ntotal_rss 70",
}


@pytest.mark.parametrize(
    ("files", "found"),
    [
        ({}, None),
        (unit(40), (40 * MIB, 100 * MIB)),
        (unit(40, "max"), None),
        (unit(40) | SLICE, (160, 200)),
        (CONTAINER, (70, 200)),
        (CONTAINER | {"sys/fs/cgroup/memory/memory.limit_in_bytes": 9223372036854771712}, None),
    ],
)
def test_the_tightest_limit_is_found(tmp_path, files, found):
    write(tmp_path, files)
    assert fullest_group(tmp_path) == found


@pytest.mark.anyio
async def test_the_warning_comes_and_goes(tmp_path, monkeypatch):
    monkeypatch.setattr(memory_watch, "LOOK_S", 0.01)
    write(tmp_path, unit(40))
    async with served_client() as (node, kv), background_tasks() as tasks:
        tasks.start_soon(watch_memory, node.driver, tmp_path)
        await anyio.lowlevel.checkpoint()
        assert (await kv.status())["reports"] == []
        write(tmp_path, unit(76))
        await eventually(lambda: node.driver.reports.get(LOW_MEMORY, LOW_MEMORY) is not None)
        assert "75% of its 100 MiB" in (await kv.status())["reports"][0]["text"]
        write(tmp_path, unit(60))
        await eventually(lambda: len(node.driver.reports) == 0)
