"""Each law between a command and its device catches a bug in a random house behind a gateway."""

from __future__ import annotations

import pytest

from kvhouse.testing import device_laws
from kvhouse.testing.generate_gateways import generate
from kvhouse.testing.search import breaches
from tests.houses.test_planted_bugs import DRIVING, MACHINE, SENDER, Bug, plant, returns

BUGS = {
    "each part stands alone": Bug(
        7, "lamps_are_whole", {f"{DRIVING}.outputs.place_of": lambda _: lambda point, *__: (point, "")}
    ),
    "sent counts as reached": Bug(
        80,
        "wishes_arrive",
        {f"{SENDER}._retry": lambda _: lambda self, *what: self.finish(*what)},
    ),
    "a lock is tried again after it has failed": Bug(
        689, "failed_is_final", {f"{DRIVING}.verdicts.fails_for_good": returns(False)}
    ),
    "a return is a wall switch": Bug(110, "causes_have_writes", {f"{MACHINE}.away": returns(None)}),
    "a lock gets no more time than a relay": Bug(
        281, "slow_is_not_failed", {f"{DRIVING}.drive.TIMEOUT_S": lambda _: {"lock": 0.0}}
    ),
    "false is never late": Bug(21, "writes_have_causes", {"kvagents.rules.runtime.outbox._is_late": returns(False)}),
    "any path takes commands": Bug(
        408, "commands_are_not_writes", {"kvnode.model.points.Points.misdirected": returns(None)}
    ),
    "each point reports its device": Bug(
        110,
        "one_cause_one_error",
        {"kvagents.framework.tree.reporter.Reporter.offline": lambda _: lambda self, *what: self.failed(*what[:3])},
    ),
}


def test_each_law_has_a_bug() -> None:
    assert {bug.law for bug in BUGS.values()} >= {law.__name__ for law in device_laws.LAWS}


@pytest.mark.slow
def test_the_laws_hold() -> None:
    assert breaches(generate(1), 1) == []


@pytest.mark.proof
@pytest.mark.parametrize("bug", BUGS.values(), ids=BUGS)
def test_a_law_catches_the_bug(bug: Bug, monkeypatch: pytest.MonkeyPatch) -> None:
    plant(bug, monkeypatch)
    assert bug.law in [broken.law for broken in breaches(generate(bug.seed), bug.seed)]
