"""Each bug breaks a law in a scenario that ``test_scenarios`` plays without it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from pkgutil import resolve_name
from typing import Any, NamedTuple

import pytest

from kvagents.framework.driving.output_control import Control
from kvagents.framework.driving.output_policy import Apply
from kvnode.data.quality import FRESH
from kvnode.testing.house.search import breaches, shrink

Replace = Callable[[Callable[..., Any]], Callable[..., Any]]
COUNTER = "kvagents.framework.readings.counter"
DRIVING = "kvagents.framework.driving"


class Bug(NamedTuple):
    scenario: str
    law: str
    replacements: dict[str, Replace]


def returns(value: Any) -> Replace:
    return lambda original: lambda *_, **__: value


def yields(value: Any) -> Replace:
    async def replacement(*_: Any, **__: Any) -> Any:
        return value

    return lambda original: replacement


def repeats(original: Callable[..., Any]) -> Callable[..., Any]:
    def stands(self: Control, what: Apply, now: float) -> None:
        self._rules = replace(self._rules, repeat_s=5)
        original(self, what, now)

    return stands


def inverts(original: Callable[..., Any]) -> Callable[..., Any]:
    return lambda self, raw: original(self, -raw if isinstance(raw, float) else raw)


BUGS = {
    "a wish expires like a command": Bug(
        "wish-after-an-outage",
        "outputs_settle",
        {f"{DRIVING}.decider.Decider._mark": lambda original: lambda self, order: type(original(self, order))()},
    ),
    "retries go on after a wall switch": Bug(
        "wall-switch-beats-retry", "choices_stand", {f"{DRIVING}.output_control.Control.give_up": returns(None)}
    ),
    "a hand hold stops no rule": Bug(
        "hold-and-interlock", "holds_hold", {f"{DRIVING}.arbiter.Arbiter.objection": returns(None)}
    ),
    "the device's agent ignores safety holds": Bug(
        "hold-and-interlock", "interlocks_hold", {f"{DRIVING}.decider.Decider.impose": returns(None)}
    ),
    "the rules place no safety hold": Bug(
        "hold-and-interlock", "interlocks_hold", {"kvagents.rules.safety.Safety.writes": returns({})}
    ),
    "a write is repeated for ever": Bug(
        "hold-and-interlock", "retries_end", {f"{DRIVING}.output_control.Control.stands": repeats}
    ),
    "a restart forgets which commands were done": Bug(
        "door-opens-once", "actions_run_once", {f"{DRIVING}.outputs.Outputs.load": yields(None)}
    ),
    "the age of a command is not checked": Bug(
        "door-opens-once",
        "actions_run_once",
        {
            f"{DRIVING}.output_control.Control.hear": lambda original: (
                lambda self, command, now, wall, **lease: original(self, command, now, command.written, **lease)
            )
        },
    ),
    "outcomes are not recorded": Bug(
        "hold-and-interlock", "commands_work", {f"{DRIVING}.outputs.Outputs.answer": returns(None)}
    ),
    "every value counts as fresh": Bug(
        "dead-sensor", "fresh_is_true", {"kvnode.data.quality._of_source": returns(FRESH)}
    ),
    "a reading has the wrong sign": Bug(
        "dead-sensor", "fresh_is_true", {"kvagents.framework.planning.convert.Converter.to_tree": inverts}
    ),
    "failures are not reported": Bug(
        "dead-sensor", "errors_tell", {"kvagents.framework.tree.reporter.Reporter.failed": returns(None)}
    ),
    "errors are never resolved": Bug(
        "dead-sensor", "errors_tell", {"kvnode.data.errors.ErrorBook.works": returns(False)}
    ),
    "a counter starts again at 0": Bug(
        "counter-and-lease",
        "counters_grow",
        {f"{COUNTER}.stored_count": yields(0), f"{COUNTER}.Counter._catch_up": returns(None)},
    ),
    "there is no fail-safe value": Bug(
        "counter-and-lease", "leases_end", {f"{DRIVING}.output_policy.Commands.lost": returns(None)}
    ),
    "steps of the clock go unnoticed": Bug(
        "delay-across-a-clock-step", "delays_last", {"kvnode.data.clock.StepDetector.observe": returns(0.0)}
    ),
    "every controller is obeyed": Bug(
        "two-controllers", "one_controller", {f"{DRIVING}.turns.Turns.obeys": returns(True)}
    ),
}


def plant(bug: Bug, monkeypatch: pytest.MonkeyPatch) -> str:
    """Plant the bug, and return its scenario without the expectations, so that only the laws judge."""
    for target, make in bug.replacements.items():
        monkeypatch.setattr(target, make(resolve_name(target)))
    lines = (Path(__file__).parent / "scenarios" / f"{bug.scenario}.txt").read_text().splitlines()
    return "\n".join(line for line in lines if not line.startswith(("#", "expect", "within")))


@pytest.mark.parametrize("bug", BUGS.values(), ids=BUGS)
def test_a_law_catches_the_bug(bug: Bug, monkeypatch: pytest.MonkeyPatch) -> None:
    assert bug.law in [broken.law for broken in breaches(plant(bug, monkeypatch))]


def test_shrinking_leaves_what_the_bug_needs(monkeypatch: pytest.MonkeyPatch) -> None:
    bug = BUGS["a reading has the wrong sign"]
    assert shrink(plant(bug, monkeypatch), bug.law).splitlines() == [
        "hosts pi",
        "device meter modbus on pi",
        "sensor home.temp on meter",
        "turn home.temp 20",
        "check laws",
    ]
