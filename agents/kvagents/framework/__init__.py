"""The framework shared by all agents.

An agent connects something outside, a field bus or a service, to the tree. It is a subclass of :class:`AgentKind` with
two methods: ``plan`` turns the entries of its configuration into specifications, one per binding, and is pure; ``run``
does the work of one binding and may fail. The framework does the rest: it follows the configuration, declares the
points, keeps each binding running, and reports its status and errors. docs/how-to/write-an-agent.md has an example.

Plug-ins import these names from here:

=============== ================================================================
for             names
=============== ================================================================
the agent       ``AgentKind``, ``Option``, ``Terms``, ``Machine``
its plan        ``Config``, ``Plan``, ``Problem``, ``AttributeProblem``, ``Checker``, ``plan_bindings``
its points      ``Input``, ``Output``, ``Details``, ``read_input``, ``read_output``
its connection  ``Connection``, ``network_bus``, ``local_bus``
its work        ``Link``, ``Feed``, ``Failed``, ``Lost``
=============== ================================================================

Outputs use ``drive`` from ``driving.drive``. Commands and demos use ``cli.console`` and ``cli.demo``, and tests
``testing.contract``.

The folders follow the flow of data:

=============== ================================================================
folder          contents
=============== ================================================================
planning        from entries to a plan, with its points
running         the agent as a process: its bindings and connections
claims          which of several instances drives
readings        from a device to the tree, and from the tree to a controller
control         the parts of controllers: process image, PID, limiter chain
driving         from a command to a device, and back as an outcome
tree            the traffic with the node: following, writing, reporting
past            queries of time series
toolbox         optional parts: alarms, outgoing HTTP, TLS, a durable queue
cli             ``kv agent``, and the parts of agents' commands, demos and pages
testing         the contract that every agent must meet
=============== ================================================================
"""

from __future__ import annotations

from importlib import import_module
from importlib.util import find_spec
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from kvagents.framework.claims.buses import local_bus as local_bus
    from kvagents.framework.claims.buses import network_bus as network_bus
    from kvagents.framework.claims.claim import Terms as Terms
    from kvagents.framework.errors import Failed as Failed
    from kvagents.framework.kind import AgentKind as AgentKind
    from kvagents.framework.kind import Option as Option
    from kvagents.framework.link import Link as Link
    from kvagents.framework.planning.attributes import Details as Details
    from kvagents.framework.planning.attributes import Input as Input
    from kvagents.framework.planning.attributes import Output as Output
    from kvagents.framework.planning.attributes import plan_bindings as plan_bindings
    from kvagents.framework.planning.attributes import read_input as read_input
    from kvagents.framework.planning.attributes import read_output as read_output
    from kvagents.framework.planning.config import Config as Config
    from kvagents.framework.planning.config import Plan as Plan
    from kvagents.framework.planning.config import Problem as Problem
    from kvagents.framework.planning.convert import AttributeProblem as AttributeProblem
    from kvagents.framework.planning.schema_check import Checker as Checker
    from kvagents.framework.readings.feed import Feed as Feed
    from kvagents.framework.running.connection import Connection as Connection
    from kvagents.framework.running.connection import Lost as Lost
    from kvagents.framework.running.machine import Machine as Machine

_PUBLIC: Final = {
    "claims.buses": ("local_bus", "network_bus"),
    "claims.claim": ("Terms",),
    "errors": ("Failed",),
    "kind": ("AgentKind", "Option"),
    "link": ("Link",),
    "planning.attributes": ("Details", "Input", "Output", "plan_bindings", "read_input", "read_output"),
    "planning.config": ("Config", "Plan", "Problem"),
    "planning.convert": ("AttributeProblem",),
    "planning.schema_check": ("Checker",),
    "readings.feed": ("Feed",),
    "running.connection": ("Connection", "Lost"),
    "running.machine": ("Machine",),
}
"""The names for plug-ins, by module. They are imported on first use, because ``kv`` must start quickly."""

if not TYPE_CHECKING:

    def __getattr__(name: str) -> Any:
        for module, names in _PUBLIC.items():
            if name in names:
                return getattr(import_module(f"{__name__}.{module}"), name)
        if not name.startswith("_") and find_spec(f"{__name__}.{name}") is not None:
            return import_module(f"{__name__}.{name}")  # a module under its former name
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
