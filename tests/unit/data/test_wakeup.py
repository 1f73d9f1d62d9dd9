"""A wakeup behaves alike on each event loop."""

import anyio
import pytest

from kvnode.data.system.wakeup import Wakeup
from tests.support.loops import anyio_backend

__all__ = ["anyio_backend"]


@pytest.mark.parametrize("backend", ["asyncio", "trio"])
def test_it_wakes_all_waiters_and_stays_set_until_cleared(backend):
    async def main():
        wakeup, woken = Wakeup(), []

        async def wait(name):
            await wakeup.wait()
            woken.append(name)

        async with anyio.create_task_group() as tasks:
            tasks.start_soon(wait, "a")
            tasks.start_soon(wait, "b")
            await wakeup.wait(0.01)
            assert woken == []
            wakeup.set()
        await wait("c")
        wakeup.clear()
        with anyio.move_on_after(0.01):
            await wait("d")
        return sorted(woken)

    assert anyio.run(main, backend=backend) == ["a", "b", "c"]
