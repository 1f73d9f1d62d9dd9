"""The contract of agents as a class of tests, which each agent's folder fills in with its bench."""

from __future__ import annotations

import logging
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path as FilePath
from tempfile import TemporaryDirectory
from typing import Any, ClassVar, Self
from unittest.mock import patch

import pytest

from kvagents.framework.kind import AgentKind
from kvagents.framework.testing.contract import CONTRACT, PATIENCE_S, Check
from kvagents.framework.testing.freshness import DEVICE_CONTRACT, DEVICE_OUTPUT_CONTRACT
from kvagents.framework.testing.habits import HEALTHY_CONTRACT, HUNG_CONTRACT, LATE_CONTRACT, ON_OFF_CONTRACT
from kvhouse.testing import HouseNode
from kvnode.core.path import Path
from kvnode.testing.processes import NodeProcess
from tests.support.lag import Lag

HABITS = {
    "obey_late": LATE_CONTRACT,
    "hang": HUNG_CONTRACT,
    "normal_states": HEALTHY_CONTRACT,
    "on_off": ON_OFF_CONTRACT,
}
"""The checks that a bench gets for having a method of this name."""
SLOW_CHECKS = (
    "ends_in_order_on_sigterm",
    "survives_a_loss_of_its_bus",
    "of_two_agents_on_one_bus_one_drives",
    "survives_a_restart_of_its_node",
    *(check.__name__ for check in (*DEVICE_CONTRACT, *DEVICE_OUTPUT_CONTRACT)),
    *(check.__name__ for checks in HABITS.values() for check in checks),
)


@contextmanager
def house_node() -> Iterator[HouseNode]:
    """A secured node, not yet started, in a folder whose path is short enough for sockets."""
    with TemporaryDirectory(prefix="kv") as folder:
        node = HouseNode("n", FilePath(folder))
        try:
            yield node
        finally:
            node.kill()


def spy_on(device: type, method: str) -> Any:
    """Record the calls with which a simulated device takes its requests."""
    return patch.object(device, method, autospec=True, side_effect=getattr(device, method))


def name_for(check: Check) -> str:
    """The name of a check's agent. A house limits its length."""
    return check.__name__[:24]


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
    prompt: Mapping[str, Any] = {}
    is_device: ClassVar[bool] = True
    """Whether the agent connects a device, for which a simulated one can stand in, rather than a service."""

    def __init__(self, node: NodeProcess, name: str) -> None:
        self._node = node
        self.name = name
        self.address = node.address
        self.environ: Mapping[str, str] = {}
        if isinstance(node, HouseNode):
            self.apply = node.apply

    def start_node(self) -> None:
        if not self._node.is_running:
            self._node.start()

    def kill_node(self) -> None:
        self._node.kill()

    @contextmanager
    def opened(self) -> Iterator[Self]:
        """The bench with its device, until the block ends."""
        with ExitStack() as stack:
            self.stack = stack
            self.open(stack)
            yield self

    def delay(self, device: object, method: str, delay_s: float, late: Callable[..., Any] | None = None) -> None:
        """Make a method of the device return at once, and act later on another thread; through `late`, if given."""
        delayed = partial(Lag(self.stack, delay_s).call, late or getattr(device, method))
        self.stack.enter_context(patch.object(device, method, delayed))

    @abstractmethod
    def open(self, stack: ExitStack) -> None:
        """Start the device; what is on the stack ends it."""

    @abstractmethod
    def change(self) -> Any: ...

    @abstractmethod
    def lose_bus(self) -> None: ...

    @abstractmethod
    def restore_bus(self) -> None: ...


def _marked(check: Check, *, is_proof: bool) -> Any:
    speed = pytest.mark.slow if check.__name__ in SLOW_CHECKS else pytest.mark.smoke
    return pytest.param(check, id=check.__name__, marks=pytest.mark.proof if is_proof else speed)


@pytest.mark.anyio
@pytest.mark.integration
class AgentContract:
    """Base of ``class TestContract`` in tests/agents/KIND/test_contract.py; its node is secured, as in a house."""

    bench_type: ClassVar[type[AgentBench]]
    backend: ClassVar[tuple[str, dict[str, Any]]] = ("trio", {})
    """One is enough: asyncio where a library needs it."""
    checks: ClassVar[tuple[Check, ...]] = CONTRACT
    """And OUTPUT_CONTRACT, if the agent sets something; and the two of ``testing.freshness``, if it has devices."""
    proofs: ClassVar[tuple[Check, ...]] = ()
    """The checks that wait too long for the gate."""
    gate_habits: ClassVar[tuple[Check, ...]] = ()
    """The checks of `HABITS` that the gate has time for. The others are proofs."""

    def pytest_generate_tests(self, metafunc: pytest.Metafunc) -> None:
        if "check" not in metafunc.fixturenames:
            return
        marked = [_marked(check, is_proof=check in self.proofs) for check in self.checks]
        for method, checks in HABITS.items():
            if getattr(getattr(self, "bench_type", None), method, None):
                marked += [_marked(check, is_proof=check not in self.gate_habits) for check in checks]
        metafunc.parametrize("check", marked)

    @pytest.fixture
    def anyio_backend(self) -> tuple[str, dict[str, Any]]:
        return self.backend

    @pytest.fixture(scope="class")
    @classmethod
    def node(cls) -> Iterator[HouseNode]:
        with house_node() as made:
            yield made

    @pytest.fixture
    def bench(self, node: HouseNode, check: Check) -> Iterator[AgentBench]:
        with self.bench_type(node, name_for(check)).opened() as made:
            yield made

    @pytest.fixture(autouse=True)
    def _nothing_is_denied(self, caplog: pytest.LogCaptureFixture) -> Iterator[None]:
        """Agents carry on after many refusals, so a missing right need not fail a check."""
        caplog.set_level(logging.DEBUG, "kvagents")
        yield
        lines = [record.getMessage() for record in caplog.get_records("call")]
        assert [line for line in lines if "you may not" in line or "grants are missing" in line] == []

    async def test_contract(self, bench: AgentBench, check: Check) -> None:
        await check(bench)
