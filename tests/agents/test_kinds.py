"""What every kind of agent of this project brings: CONTRIBUTING.md has the list."""

from __future__ import annotations

import ast
import re
import subprocess
import sys
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from typing import Any

import pytest

import kvagents.framework
from kvagents.framework import AgentKind
from kvagents.framework.running import registry
from kvagents.framework.testing.contract import OUTPUT_CONTRACT, survives_a_loss_of_its_bus
from kvagents.framework.testing.freshness import DEVICE_CONTRACT, output_is_true_after_power_on
from kvnode.data.schemas import read_schema
from kvnode.data.system.entry_points import COMMANDS, installed
from tests.docs.console import steps_of

HERE = Path(__file__).parent
ROOT = HERE.parents[1]
KINDS = sorted(registry.known())
CONTRACTS = {file.parent.name: file for file in HERE.glob("**/test_contract.py")}


def contract_of(kind: str) -> Any:
    """The class of tests that holds the kind to the contract."""
    return import_module(".".join(CONTRACTS[kind].relative_to(ROOT).with_suffix("").parts)).TestContract


def attributes_of(kind: str) -> dict[str, Any]:
    """The schema of its entries."""
    name = registry.load(kind).schema
    assert name is not None
    properties: dict[str, Any] = read_schema(name)["properties"]
    return properties


def page_of(kind: str) -> Path:
    return ROOT / "docs/agents" / f"{kind}.md"


def has_device(kind: str) -> bool:
    contract = contract_of(kind)
    return survives_a_loss_of_its_bus in contract.checks and contract.bench_type.is_device


WITH_DEVICE = [kind for kind in KINDS if kind in CONTRACTS and has_device(kind)]


@pytest.mark.parametrize("kind", KINDS)
def test_it_keeps_the_contract(kind: str):
    assert kind in CONTRACTS
    if kind in WITH_DEVICE and "src" in attributes_of(kind):
        assert set(OUTPUT_CONTRACT) <= set(contract_of(kind).checks), "it sets something"


@pytest.mark.parametrize("kind", WITH_DEVICE)
def test_its_fresh_values_are_checked_and_its_guide_has_the_bound(kind: str):
    checks = contract_of(kind).checks
    assert set(DEVICE_CONTRACT) <= set(checks)
    assert "src" not in attributes_of(kind) or output_is_true_after_power_on in checks
    assert "# Freshness\n" in page_of(kind).read_text()


@pytest.mark.parametrize("kind", WITH_DEVICE)
def test_its_bench_has_the_habits_of_real_devices(kind: str):
    bench = contract_of(kind).bench_type
    assert hasattr(bench, "normal_states")
    if "src" in attributes_of(kind) and kind != "satellite":  # its firmware sets a pin before it answers
        assert hasattr(bench, "obey_late")


@pytest.mark.parametrize("kind", KINDS)
def test_its_values_say_what_they_mean(kind: str):
    attributes = attributes_of(kind)
    has_fixed_meanings = kind in ("ems", "heat", "inv", "meter", "ocpp")  # below their dest, each name has one meaning
    assert has_fixed_meanings or "dest" not in attributes or {"kind", "unit"} <= attributes.keys()


@pytest.mark.parametrize("kind", KINDS)
def test_it_declares_how_it_behaves_in_a_trial(kind: str):
    assert type(registry.load(kind)).in_trial is not AgentKind.in_trial


def test_each_container_is_included():
    for file in (ROOT / "compose").glob("*.yml"):
        if file.stem in KINDS:
            assert f"- {file.name}" in (ROOT / "compose/agents.yml").read_text()
            assert re.search(rf"^  {file.stem}:$", file.read_text(), re.MULTILINE)


@pytest.mark.slow
@pytest.mark.parametrize("kind", [kind for kind in WITH_DEVICE if find_spec(f"kvagents.{kind}.simulated")])
def test_a_simulated_device_runs_as_a_program(kind: str):
    command = [sys.executable, "-m", f"kvagents.{kind}.simulated", "--help"]
    assert subprocess.run(command, check=True, capture_output=True, timeout=60).stdout.startswith(b"usage: ")


@pytest.mark.parametrize(
    ("words", "code", "text"),
    [
        ("onewire --help", 0, "--sensors"),
        ("ems --help", 0, "usage: kv agent simulate ems"),
        ("akumuli --port x", 2, "kv agent simulate akumuli: error: argument --port"),
        ("rules", 2, "no simulator for 'rules'; choose one of akumuli, dbus, ems, gpio"),
    ],
)
def test_kv_passes_the_arguments_to_a_simulator(words: str, code: int, text: str):
    command = [sys.executable, "-m", "kvnode", "agent", "simulate", *words.split()]
    done = subprocess.run(command, check=False, capture_output=True, text=True, timeout=60)
    assert done.returncode == code
    assert text in done.stdout + done.stderr


@pytest.mark.parametrize("kind", WITH_DEVICE)
def test_a_command_finds_the_devices_that_there_are(kind: str):
    (entry,) = (entry for entry in installed(COMMANDS) if entry.name == kind)
    assert entry.load().commands.keys() & {"scan", "list", "discovered"}


@pytest.mark.parametrize("kind", WITH_DEVICE)
def test_its_page_leads_from_the_device_to_the_tree(kind: str):
    """By steps that a test carries out, see tests/docs/test_examples.py."""
    typed = [step.command for step in steps_of(page_of(kind)) if step.command]
    run = next(n for n, command in enumerate(typed) if command.startswith(("kv up", f"kv agent run {kind} ")))
    assert any(re.match(r"kv (watch|list|get) ", command) for command in typed[run:])


@pytest.mark.parametrize("kind", KINDS)
def test_python_on_its_page_uses_what_there_is(kind: str):
    for block in re.findall(r"^```python\n(.*?)^```", page_of(kind).read_text(), re.DOTALL | re.MULTILINE):
        for node in ast.walk(ast.parse(block)):
            if isinstance(node, ast.ImportFrom) and node.module:
                assert all(hasattr(import_module(node.module), alias.name) for alias in node.names)


def test_the_help_of_kv_says_what_each_command_is_for(kv_here):
    agents = kv_here("help", "--all").out.partition("Agents:")[2]
    assert "1-Wire" in agents
    assert "(from kvnode)" not in agents


@pytest.mark.slow
def test_built_in_agents_import_only_the_declared_names_of_the_framework():
    declared = [f"kvagents.framework.{module}." for module in kvagents.framework.MODULES]
    strays = []
    for file in (ROOT / "agents/kvagents").rglob("*.py"):
        for node in ast.walk(ast.parse(file.read_bytes())) if "framework" not in file.parts else ():
            if isinstance(node, ast.ImportFrom) and (node.module or "").startswith("kvagents.framework."):
                names = [f"{node.module}.{alias.name}." for alias in node.names]
                strays += [f"{file.name}: {name}" for name in names if not name.startswith(tuple(declared))]
    assert strays == []


@pytest.mark.parametrize("kind", [entry.name for entry in installed("kvnode.agents")])
def test_it_declares_its_role(kind: str):
    assert registry.load(kind).role is not None
