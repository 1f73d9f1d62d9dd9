"""``kv demo --cluster``: a tour of replication.

Three nodes form a chain, A - B - C, so A's writes reach C only through B. A 1-Wire agent writes to A, and a watch runs
on C. The demo cuts the link between B and C, writes to both sides, kills A, and then heals everything. Afterwards no
acknowledged write is missing, the conflict is visible, and all three nodes hold the same data.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Callable
from contextlib import AsyncExitStack
from hashlib import blake2b
from pathlib import Path as FilePath
from typing import TYPE_CHECKING, Any, Final

import anyio

from kvnode.cli.errors import CliError, Exit
from kvnode.cli.output.render import canonical_json, short_value
from kvnode.core.path import Path

from .demo_stage import LIMIT_S, Stage, StageNode

if TYPE_CHECKING:
    from kvnode.cli.processes.proxy import Proxy
    from kvnode.client import Change, Client

    from .demo_parts import Child

ROOMS: Final = ("attic", "kitchen", "cellar")
TARGET: Final = "home.heating.target"
NOTE: Final = "home.note"


class Follower:
    """A background watch that records the latest values, and counts changes and gaps."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self.values: dict[Path, Any] = {}
        self.changes = 0
        self.gaps = 0
        self.on_change: Callable[[Change], None] = lambda change: None

    async def run(self) -> None:
        """Watch until cancelled."""
        from kvnode.client import Change, Gap

        async with self._client.watch("home") as items:
            async for item in items:
                if isinstance(item, Change):
                    self.changes += 1
                    self.values[item.path] = item.value
                    self.on_change(item)
                self.gaps += isinstance(item, Gap)


class Story(Stage):
    """Three nodes and a bus. Raises CliError if a check fails."""

    def __init__(self, folder: FilePath, stack: AsyncExitStack, *, simulated: bool) -> None:
        super().__init__(folder, stack)
        self._simulated = simulated
        self._started = time.monotonic()
        self._acknowledged: dict[str, set[str]] = {}
        self._nodes: dict[str, StageNode] = {}
        self._agent: Child | None = None
        self._follower: Follower

    async def tell(self) -> None:
        """Run the whole demo."""
        link = await self._start_nodes()
        await self._start_bus()
        await self._watch()
        await self._cut(link)
        await self._kill()
        await self._heal(link)
        await self._settle()
        await self._compare()
        self.say("", f"That took {time.monotonic() - self._started:.0f} s.")
        a, c = self._nodes["a"].address, self._nodes["c"].address
        self.hints += [f"kv watch home --node {c}", f"kv set {NOTE} hello --node {a}", f"kv status --node {c}"]

    # -- the steps -------------------------------------------------------------------------------------------

    async def _start_nodes(self) -> Proxy:
        from kvnode.cli.processes.proxy import proxy

        self.step("Three nodes in a row: a - b - c. Writes on a reach c through b.")
        b = self._nodes["b"] = await self.node("b")
        link = await self.stack.enter_async_context(proxy(int(b.address.rpartition(":")[2])))
        self._nodes["a"] = await self.node("a", [b.address])
        self._nodes["c"] = await self.node("c", [link.address])
        for name, node in sorted(self._nodes.items()):
            self.done(f"node {name} is ready on {node.address}")
        await self.until("the nodes are linked", self._all_linked)
        return link

    async def _all_linked(self) -> bool:
        return await self._states("b") >= {("a", "linked"), ("c", "linked")}

    async def _states(self, name: str) -> set[tuple[str, str]]:
        """Return the name and state of each of a node's peers."""
        status = await self._nodes[name].client.status()
        return {(peer["name"], peer["state"]) for peer in status["peers"]}

    async def _start_bus(self) -> None:
        from .demo_parts import Child, running, start_bus

        self.step("A 1-Wire bus, and the agent that reads its thermometers into node a.")
        bus = await start_bus(self.folder, self.stack, simulated=self._simulated)
        self.done(f"{bus.what} serves {len(bus.sensors)} thermometers on {bus.address}")
        root = Path(("agent", "onewire", "demo"))
        await self._set("a", str(root), {"server": bus.address, "interval": 1})
        for room, rom in zip(ROOMS, bus.sensors, strict=False):
            await self._set("a", str(root / rom), {"dest": f"home.{room}.temp"})
        command = [sys.executable, "-m", "kvagents.onewire", "demo", "--node", self._nodes["a"].address]
        self._agent = await self.stack.enter_async_context(running(Child("agent", command, self.folder)))
        await self._agent.start(first_line=False)

    async def _watch(self) -> None:
        self.step("Watch the tree at c, two links away.")
        self.done(f"$ kv watch home --node {self._nodes['c'].address}")
        follower = self._follower = Follower(self._nodes["c"].client)
        tasks = await self.stack.enter_async_context(anyio.create_task_group())
        self.stack.callback(tasks.cancel_scope.cancel)

        def show(change: Change) -> None:
            if len(follower.values) <= len(ROOMS):
                self.done(f"  {change.path} = {short_value(change.value)}  (written at {change.node})")

        async def all_rooms() -> bool:
            return len(follower.values) >= len(ROOMS)

        follower.on_change = show
        tasks.start_soon(follower.run)
        await self.until("temperatures arrive at c", all_rooms)
        follower.on_change = lambda change: None

    async def _cut(self, link: Proxy) -> None:
        self.step("Cut the link between b and c, and write on both sides.")
        link.cut()
        self._follower.changes = 0

        async def is_cut() -> bool:
            return ("c", "linked") not in await self._states("b")

        await self.until("b notices the cut", is_cut)
        self.done("b and c can no longer reach each other")
        await self._set("a", TARGET, 21)
        await self._set("c", TARGET, 18)
        await self._set("c", NOTE, "written at c while it was alone")

    async def _kill(self) -> None:
        self.step("Kill node a with SIGKILL, right after it acknowledges a write.")
        await self._set("a", "home.attic.window", "open")
        await self._nodes["a"].kill()
        self.done("a is dead; the agent waits for it, and b and c keep working")
        await self._set("b", "home.cellar.window", "closed")
        await self._nodes["a"].start()
        self.done("a has restarted from its disk")

        async def is_back() -> bool:
            return ("a", "linked") in await self._states("b")

        await self.until("a is linked again", is_back)
        await self.until("the agent writes again", self._fresh_temperatures)
        self.done("a is linked to b again, and the agent writes again")

    async def _fresh_temperatures(self) -> bool:
        """Return True once node b has a temperature from the new incarnation of node a."""
        incarnation = (await self._nodes["a"].client.status())["incarnation"]
        async with self._nodes["b"].client.tree("home", "home.+.temp") as rows:
            return any([reading.dot.inc == incarnation async for reading in rows])

    async def _heal(self, link: Proxy) -> None:
        self.step("Heal the link.")
        link.heal()
        await self.until("b and c are linked again", self._all_linked)
        self.done("b and c are linked again")
        await self.until("the watch at c has caught up", self._caught_up)
        self.done(f"the watch at c resumed by itself: {self._follower.changes} changes since the cut, no gap")
        await self.until("the conflict shows at a", lambda: self._in_conflict("a"))
        await self.until("the conflict shows at c", lambda: self._in_conflict("c"))
        self.done(f"$ kv conflicts show {TARGET}")
        reading = await self._nodes["c"].client.get(TARGET)
        for at, sibling in enumerate(reading.siblings):
            reads = "  <- shown until someone decides" if at == 0 else ""
            self.done(f"  {short_value(sibling.value)}  written at {sibling.node}{reads}")
        if {s.value for s in reading.siblings} != {18, 21}:
            raise CliError(f"the conflict at {TARGET} does not hold both values", Exit.FAILED)

    async def _caught_up(self) -> bool:
        return self._follower.values.get(Path.parse("home.cellar.window")) == "closed"

    async def _in_conflict(self, name: str) -> bool:
        return (await self._nodes[name].client.get(TARGET)).conflict

    async def _settle(self) -> None:
        self.step("Decide: any write that has seen both values ends the conflict.")
        reading = await self._nodes["c"].client.get(TARGET)
        await self._nodes["c"].client.set(TARGET, 20, expect=reading.dots, ack="all", timeout=LIMIT_S)
        self._acknowledged[TARGET] = {"20"}
        self.done(f"$ kv conflicts resolve {TARGET} --value 20 --ack all   (written, all nodes have it on disk)")

    async def _compare(self) -> None:
        self.step("Stop the agent, and compare the nodes.")
        assert self._agent is not None
        await self._agent.stop()
        await self.until("all nodes hold the same data", self._same)
        for name in sorted(self._nodes):
            self.done(f"$ kv dump --node {self._nodes[name].address} | b2sum   {await self._digest(name)}")
        await self._check_acknowledged()
        self.done("equal, and nothing that was acknowledged is missing")
        await self.until("the watch at c shows what c holds", self._watch_is_right)
        if self._follower.gaps:
            raise CliError("the watch on node c reported a gap")
        self.done("and the watch at c has shown exactly that")

    async def _same(self) -> bool:
        return len({await self._digest(name) for name in self._nodes}) == 1

    async def _digest(self, name: str) -> str:
        """Hash the output of ``kv dump``."""
        from .dump import dump_row

        now_ms = time.time_ns() // 1_000_000
        digest = blake2b(digest_size=8)
        async with self._nodes[name].client.dump() as rows:
            async for row in rows:
                if line := dump_row(row.key, row.record, now_ms):
                    digest.update(canonical_json(line).encode() + b"\n")
        return digest.hexdigest()

    # -- writing ---------------------------------------------------------------------------------------------

    async def _set(self, name: str, path: str, value: Any) -> None:
        """Write, wait for the acknowledgement, and remember it."""
        node = self._nodes[name]
        shown = short_value(value)
        quoted = f"'{shown}'" if set(shown) & set(' {["') else shown
        await self._nodes[name].client.set(path, value, timeout=LIMIT_S)
        self._acknowledged.setdefault(path, set()).add(shown)
        self.done(f"$ kv set {path} {quoted} --node {node.address}")

    async def _check_acknowledged(self) -> None:
        """Check that every node has every acknowledged write."""
        for name, node in self._nodes.items():
            for path, values in self._acknowledged.items():
                found = await node.client.get(path)
                if short_value(found.value) not in values:
                    raise CliError(f"node {name} lost {path}: it reads {found.value!r}")

    async def _watch_is_right(self) -> bool:
        async with self._nodes["c"].client.tree("home") as rows:
            tree = {reading.path: reading.value async for reading in rows}
        return tree == self._follower.values
