"""Each bug breaks a law in a plain random house that keeps all laws without it.

A change of the generator needs new seeds: plant the bug, and try seeds until its law breaks.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from importlib import import_module
from pathlib import Path
from pkgutil import resolve_name
from typing import Any, NamedTuple

import pytest

from kvagents.framework.driving.machine import DeviceMachine
from kvagents.framework.driving.parts import PartState
from kvhouse.testing import cause_laws
from kvhouse.testing.generate import generate
from kvhouse.testing.laws import LAWS
from kvhouse.testing.search import breaches, shrink
from kvnode.model.holds import Mark
from kvnode.model.quality import FRESH

Replace = Callable[[Callable[..., Any]], Callable[..., Any]]
COUNTER = "kvagents.framework.toolbox.counter"
DRIVING = "kvagents.framework.driving"
MACHINE = f"{DRIVING}.machine.DeviceMachine"
SENDER = f"{DRIVING}.delivery.Sender"
SHORT = 16


class Bug(NamedTuple):
    seed: int
    law: str
    replacements: dict[str, Replace]


def returns(value: Any) -> Replace:
    return lambda original: lambda *_, **__: value


def yields(value: Any) -> Replace:
    async def replacement(*_: Any, **__: Any) -> Any:
        return value

    return lambda original: replacement


def repeats(original: Callable[..., Any]) -> Callable[..., Any]:
    def accepted(self: DeviceMachine, part: PartState, answer: Any) -> None:
        original(self, part, answer)
        part.repeat.restart(part.tried_at, 5)

    return accepted


def inverts(original: Callable[..., Any]) -> Callable[..., Any]:
    return lambda self, raw: original(self, -raw if isinstance(raw, float) else raw)


BUGS = {
    "a wish expires like a command": Bug(
        1469,
        "causes_have_writes",
        {f"{DRIVING}.followed_commands._command": lambda original: lambda item: replace(original(item), mark=Mark())},
    ),
    "retries go on after a wall switch": Bug(
        183,
        "writes_have_causes",
        {f"{SENDER}.give_up": returns(None), f"{DRIVING}.device_reports._confirm": returns(None)},
    ),
    "a hand hold stops no rule": Bug(215, "holds_hold", {"kvnode.model.holds.Decision.admits": returns(True)}),
    "the device's agent ignores safety holds": Bug(
        466, "interlocks_hold", {f"{DRIVING}.safety._ruling_part": returns(None)}
    ),
    "the rules place no safety hold": Bug(
        466, "interlocks_hold", {"kvagents.rules.runtime.safety.Safety.writes": returns({})}
    ),
    "a write is repeated for ever": Bug(404, "retries_end", {f"{MACHINE}.accepted": repeats}),
    "a restart forgets which commands were done": Bug(
        1356, "writes_have_causes", {f"{DRIVING}.outputs.Outputs._take": returns(None)}
    ),
    "the age of a command is not checked": Bug(
        2000,
        "writes_have_causes",
        {
            f"{DRIVING}.admission._take_command": lambda original: (
                lambda device, part, command: original(device, part, replace(command, written=device.wall))
            ),
            "kvnode.client.outcomes._Waiting.given_up": returns({}),
        },
    ),
    "outcomes are not recorded": Bug(1916, "causes_have_writes", {f"{DRIVING}.parts.PartState.answer": returns(None)}),
    "every value counts as fresh": Bug(1983, "fresh_is_true", {"kvnode.model.quality._of_source": returns(FRESH)}),
    "a reading has the wrong sign": Bug(
        1282, "fresh_is_true", {"kvagents.framework.planning.convert.Converter.to_tree": inverts}
    ),
    "failures are not reported": Bug(
        1983, "errors_tell", {"kvagents.framework.tree.reporter.Reporter.failed": returns(None)}
    ),
    "errors are never resolved": Bug(1983, "errors_tell", {"kvnode.data.errors.ErrorBook.works": returns(False)}),
    "a counter starts again at 0": Bug(
        1810,
        "counters_grow",
        {f"{COUNTER}.stored_count": yields(0), f"{COUNTER}.Counter._catch_up": returns(None)},
    ),
    "there is no fail-safe value": Bug(559, "causes_have_writes", {f"{DRIVING}.fail_safe.fall_back": returns(None)}),
    "steps of the clock go unnoticed": Bug(
        372, "delays_last", {"kvnode.data.clock.StepDetector.observe": returns(0.0)}
    ),
    "every controller is obeyed": Bug(1916, "one_controller", {f"{DRIVING}.turns.Turns.obeys": returns(True)}),
    "the range of a setpoint is not checked": Bug(
        277, "limits_hold", {"kvagents.modbus.writes._check_range": returns(None)}
    ),
}


def plant(bug: Bug, monkeypatch: pytest.MonkeyPatch) -> None:
    for target, make in bug.replacements.items():
        monkeypatch.setattr(target, make(resolve_name(target)))


def test_each_law_has_a_bug() -> None:
    assert {bug.law for bug in BUGS.values()} >= {law.__name__ for law in (*LAWS, *cause_laws.LAWS)}


def test_the_bugs_of_all_laws_replace_functions_that_exist() -> None:
    """Most are planted only by proofs, which run long after a function has moved."""
    files = Path(__file__).parent.glob("test_*_laws.py")
    tables = [getattr(import_module(f"tests.houses.{file.stem}"), "BUGS", {}) for file in files]
    bugs = [row if isinstance(row, Bug) else row[-1] for table in tables for row in table.values()]
    assert bugs
    assert all(resolve_name(target) is not None for bug in bugs for target in bug.replacements)


@pytest.mark.slow
@pytest.mark.parametrize("bug", BUGS.values(), ids=BUGS)
def test_a_law_catches_the_bug(bug: Bug, monkeypatch: pytest.MonkeyPatch) -> None:
    plant(bug, monkeypatch)
    assert bug.law in [broken.law for broken in breaches(generate(bug.seed), bug.seed)]


@pytest.mark.slow
def test_shrinking_leaves_what_the_bug_needs(monkeypatch: pytest.MonkeyPatch) -> None:
    bug = BUGS["a reading has the wrong sign"]
    plant(bug, monkeypatch)
    needed = ["hosts pi", "device meter modbus on pi", "sensor home.temp on meter", "turn home.temp 20"]
    text = "\n".join([*needed, "power off meter", "run 5 s", "check laws"])
    assert shrink(text, bug.law).splitlines() == [*needed, "check laws"]


@pytest.mark.proof
@pytest.mark.parametrize("bug", BUGS.values(), ids=BUGS)
def test_the_house_shrinks_to_a_short_scenario_that_passes_without_the_bug(bug: Bug) -> None:
    with pytest.MonkeyPatch.context() as monkeypatch:
        plant(bug, monkeypatch)
        text = shrink(generate(bug.seed), bug.law, bug.seed)
    assert len(text.splitlines()) <= SHORT, text
    assert bug.law not in [broken.law for broken in breaches(text, bug.seed)]
