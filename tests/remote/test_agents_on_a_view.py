"""Each kind of agent works with its test bench on a secured node whose view names only that agent and its values."""

from __future__ import annotations

import logging
from importlib import import_module
from pathlib import Path

import anyio
import pytest

from kvagents.framework.running.survey import survey
from kvagents.framework.testing import contract
from kvnode.core.path import Path as TreePath
from kvnode.data.system.entry_points import AGENTS, installed
from tests.support.agents import house_node

ROOT = Path(__file__).parents[2]
NAME = "remote"


@pytest.mark.proof
@pytest.mark.needs("dbus-daemon")
@pytest.mark.parametrize("kind", sorted({entry.name for entry in installed(AGENTS)}))
def test_an_agent_works_on_a_view(kind: str, caplog: pytest.LogCaptureFixture) -> None:
    (file,) = ROOT.glob(f"tests/agents/**/{kind}/test_contract.py")
    suite = import_module(".".join(file.relative_to(ROOT).with_suffix("").parts)).TestContract
    backend, options = suite.backend
    caplog.set_level(logging.DEBUG, "kvagents")
    root = TreePath(("agent", kind, NAME))
    with house_node() as node:
        node.args += (f"--view={root}", "--view=home", f"--view={NAME}")  # some benches start it as they open
        node.args += (f"--view=@.homekit.{NAME}2",)  # that bench prepares a second bridge
        with suite.bench_type(node, NAME).opened() as bench:
            uses = survey({root: dict(bench.good)}, [root]).uses
            paths = [bench.reading, *(use.pattern.prefix for use in uses)]
            tops = {str(path[0]) for path in paths if path} - {"@", "agent", "inv"}
            node.args += tuple(f"--view={top}" for top in sorted(tops))
            for check in (
                contract.is_told_of_a_bad_configuration_and_takes_a_good_one,
                contract.ends_in_order_on_sigterm,
            ):
                anyio.run(check, bench, backend=backend, backend_options=options)
    assert [line for line in caplog.messages if "holds only" in line] == []
