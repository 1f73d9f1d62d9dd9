"""The easy way to write a driver: say how to read and write one value, and the framework polls it.

docs/how-to/write-an-agent.md has an example.
"""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Awaitable, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from typing import Any, ClassVar, Final

import anyio

from kvagents.framework.driving.drive import drive
from kvagents.framework.errors import Failed
from kvagents.framework.kind import AgentKind
from kvagents.framework.link import Link
from kvagents.framework.machine import Machine
from kvagents.framework.planning.attributes import Input, Output, plan_bindings, read_input, read_output
from kvagents.framework.planning.config import Config, Plan
from kvagents.framework.planning.convert import AttributeProblem
from kvagents.framework.planning.schema_check import Checker
from kvagents.framework.planning.use import Tie
from kvagents.framework.readings.feed import Feed
from kvagents.framework.readings.polling import Schedule
from kvnode.core.path import Path
from kvnode.data.schemas import read_schema
from kvnode.model.roles import Role

DEFAULT_INTERVAL_S: Final = 5.0
MISSED_POLLS: Final = 2.2
_INTERVAL: Final = {
    "type": "number",
    "minimum": 0.05,
    "maximum": 86_400,
    "x-duration": "s",
    "x-expected": "seconds, from 0.05 to 86400",
}


@dataclass(frozen=True, slots=True)
class PolledPoint:
    """One value of a device. ``point["host"]`` is an attribute of its entry, its own or an inherited one."""

    attributes: Mapping[str, Any]
    input: Input
    output: Output | None
    machine: Machine | None = field(default=None, compare=False)

    def __getitem__(self, key: str) -> Any:
        return self.attributes[key]

    def secret(self, name: str) -> Mapping[str, Any]:
        """Look up the secrets of a host or device. Raises :class:`Failed`."""
        return {} if self.machine is None else self.machine.secret(name)


class PolledDriver(AgentKind[PolledPoint]):
    """A kind whose entries each bind one value. A subclass gives its ``kind``, `attributes`, and :meth:`read`.

    :meth:`read` and :meth:`write` raise :class:`Failed`, OSError, or ValueError for a reply that makes no sense.
    """

    role = Role.DRIVER
    tie = Tie.DIALS
    attributes: ClassVar[Mapping[str, Mapping[str, Any]]] = {}
    """The JSON Schema of each attribute beside those that all agents share. One without a ``default`` is required."""
    timeout_s: ClassVar[float] = 5.0
    """The time that a read or a write may take."""

    @abstractmethod
    async def read(self, point: PolledPoint) -> Any:
        """Return the device's raw value, or None if it has none at the moment."""

    async def write(self, point: PolledPoint, value: Any) -> None:
        """Set the device to a raw value. It is read back afterwards. Without this method, values take no commands."""

    @cached_property
    def _checker(self) -> Checker:
        shared = read_schema("agent-binding")["properties"]
        return Checker({"type": "object", "properties": {**shared, "interval": _INTERVAL, **self.attributes}})

    def plan(self, config: Config) -> Plan[PolledPoint]:
        """Plan a binding for each entry that has a ``dest``, and no entries below it."""
        return plan_bindings(config, self._checker, self._point, f"an entry with dest, {', '.join(self.attributes)}")

    def _point(self, config: Config, path: Path) -> PolledPoint | None:
        input, output = read_input(config, path), read_output(config, path)
        if input is None or config.has_below(path):
            return None
        if output is not None and type(self).write is PolledDriver.write:
            raise AttributeProblem("src", f"values of {self.kind} take no commands")
        defaults = {key: schema["default"] for key, schema in self.attributes.items() if "default" in schema}
        attributes = {"interval": DEFAULT_INTERVAL_S, **defaults, **config.inherited(path)}
        for key in self.attributes:
            if key not in attributes:
                raise AttributeProblem(key, "this attribute is required")
        if "stale_after" not in attributes and input.stale_after_s is not None:
            input = replace(input, stale_after_s=max(input.stale_after_s, MISSED_POLLS * attributes["interval"]))
        return PolledPoint(attributes, input, output)

    def output_address(self, spec: PolledPoint, output: Output) -> str:
        """The values of the required attributes."""
        return " ".join(str(spec[key]) for key, schema in self.attributes.items() if "default" not in schema)

    async def run(self, path: Path, spec: PolledPoint, link: Link) -> None:
        """Poll one value, and carry out its commands in between."""
        point, feed, turn = replace(spec, machine=link.machine), Feed(link, spec.input), anyio.Lock()

        async def poll() -> Any:
            raw = await self._bounded(self.read(point))
            if raw is None:
                feed.unavailable()
            else:
                await feed.take(raw)
            return raw

        async def apply(raw: Any) -> Any:
            async with turn:
                await self._bounded(self.write(point, raw))
                return await poll()

        async def read_back(_: Any) -> Any:
            async with turn:
                return await poll()

        schedule = Schedule[Path](anyio.current_time(), random=link.random, policy=link.policy)
        schedule.add(path, point["interval"])
        async with anyio.create_task_group() as tasks:
            if spec.output is not None:
                tasks.start_soon(partial(drive, link, spec.output, apply, read_back=read_back))
            while True:
                await anyio.sleep_until(schedule.next_due)
                began = anyio.current_time()
                try:
                    async with turn:
                        await poll()
                except Failed as error:
                    schedule.failed([path], began, anyio.current_time())
                    link.failed(path, error.code, error.message, error.severity)
                else:
                    schedule.worked([path], began, anyio.current_time())

    async def _bounded(self, call: Awaitable[Any]) -> Any:
        try:
            with anyio.fail_after(self.timeout_s):
                return await call
        except TimeoutError:
            raise Failed("timeout", f"the device did not answer within {self.timeout_s:g} s") from None
        except (OSError, anyio.EndOfStream, anyio.IncompleteRead, anyio.BrokenResourceError) as error:
            raise Failed("unreachable", f"the device cannot be reached: {str(error) or 'it hung up'}") from None
        except ValueError as error:
            raise Failed("bad_value", f"the device's reply is not understood: {error}") from None
