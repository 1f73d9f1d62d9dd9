"""The contract of agents as a class of tests, which each agent's folder fills in with its bench."""

from __future__ import annotations

import logging
from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from functools import partial
from operator import eq
from typing import Any, ClassVar, Self

import anyio
import pytest

from kvagents.framework.running.agent import Agent, AgentKind
from kvagents.framework.running.run import machine_of
from kvagents.framework.testing.contract import CONTRACT, PATIENCE_S, QUICK, Check, until
from kvnode.client import connect
from kvnode.core.path import Path
from kvnode.security.agent_rights import agent_rules
from kvnode.security.identity import Identity
from kvnode.security.keys import PrivateKey
from kvnode.testing.processes import NodeProcess
from tests.integration.test_secured_cluster import ADMIN_KEY, cluster


class AgentBench(ABC):
    """An agent, its device or service, and a node that several benches share.

    :class:`kvagents.framework.testing.contract.Bench` says what each part means; `open` is the last moment to set it.
    """

    kind: AgentKind[Any]
    good: Mapping[str, Any]
    bad: Mapping[str, Any]
    bad_key: str
    reading: Path
    patience_s: float = PATIENCE_S
    is_device: ClassVar[bool] = True
    """Whether the agent connects a device, for which a simulated one can stand in, rather than a service."""

    def __init__(self, node: NodeProcess, name: str) -> None:
        self._node = node
        self.name = name
        self.address = node.address
        self.environ: Mapping[str, str] = {}

    def start_node(self) -> None:
        if not self._node.is_running:
            self._node.start()

    def kill_node(self) -> None:
        self._node.kill()

    @contextmanager
    def opened(self) -> Iterator[Self]:
        """The bench with its device, until the block ends."""
        with ExitStack() as stack:
            self.open(stack)
            yield self

    @abstractmethod
    def open(self, stack: ExitStack) -> None:
        """Start the device; what is on the stack ends it."""

    @abstractmethod
    def change(self) -> Any: ...

    @abstractmethod
    def lose_bus(self) -> None: ...

    @abstractmethod
    def restore_bus(self) -> None: ...


@pytest.mark.anyio
@pytest.mark.integration
class AgentContract:
    """Base of ``class TestContract`` in tests/agents/KIND/test_contract.py; tests/agents/conftest.py has the node."""

    bench_type: ClassVar[type[AgentBench]]
    backend: ClassVar[tuple[str, dict[str, Any]]] = ("trio", {})
    """One is enough, as the framework's own tests run on all: asyncio where a library needs it."""
    checks: ClassVar[tuple[Check, ...]] = CONTRACT
    """And OUTPUT_CONTRACT, if the agent sets something."""

    def pytest_generate_tests(self, metafunc: pytest.Metafunc) -> None:
        if "check" in metafunc.fixturenames:
            checks = self.checks[:1] if metafunc.function.__name__ == "test_its_own_rights_suffice" else self.checks
            metafunc.parametrize("check", checks, ids=[check.__name__ for check in checks])

    @pytest.fixture
    def anyio_backend(self) -> tuple[str, dict[str, Any]]:
        return self.backend

    @pytest.fixture
    def bench(self, node: NodeProcess, check: Check) -> Iterator[AgentBench]:
        with self.bench_type(node, check.__name__).opened() as made:
            yield made

    async def test_contract(self, bench: AgentBench, check: Check) -> None:
        await check(bench)

    @pytest.mark.proof
    @pytest.mark.parametrize("node", ["its own"], indirect=True)
    async def test_its_own_rights_suffice(self, node: NodeProcess, bench: AgentBench, tmp_path, caplog) -> None:
        """In a secured cluster, with the rules of ``kv user add --agent`` and a grant for ordinary values."""
        caplog.set_level(logging.DEBUG, "kvagents")
        (trust, keys), key = cluster("n", plain=True), PrivateKey.generate()  # the bench has no key
        values = [[["#"], ["agent.#"], mode] for mode in ("read", "write")]
        trust.sign(ADMIN_KEY, "user", "agent", {"key": key.public}, 5)
        trust.sign(ADMIN_KEY, "grant", "agent", {"rules": agent_rules(bench.kind.kind, bench.name) + values}, 5)
        node.kill()
        Identity.create(node.data, keys["n"], trust)
        bench.start_node()
        async with (
            connect(node.address) as kv,
            connect(node.listen, identity=Identity.create(tmp_path / "agent", key, trust)) as own,
            anyio.create_task_group() as tasks,
        ):
            assert own.user == "agent"
            machine = machine_of(bench.kind, bench.name, getattr(bench, "options", {}))
            agent = Agent(bench.kind, bench.name, own, overrides=bench.good, policy=QUICK, machine=machine)
            tasks.start_soon(agent.run)
            for _ in range(2):
                await until(kv, bench.reading, partial(eq, bench.change()))
            tasks.cancel_scope.cancel()
        assert "may not" not in caplog.text
