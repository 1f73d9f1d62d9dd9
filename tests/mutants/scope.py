"""The code that decides, and the tests that are searched for those which cover it.

In the environment, ``MUTANTS=access`` selects the code that decides on access, and ``MUTANTS=outputs`` the rules and
the outputs.
"""

from __future__ import annotations

import os
from collections.abc import Iterable
from pathlib import Path

ROOT = Path(__file__).parents[2]

ACCESS = (
    "kvnode/building/access/agent_rights.py",
    "kvnode/building/access/authors.py",
    "kvnode/building/access/child_guard.py",
    "kvnode/building/access/device_guard.py",
    "kvnode/building/access/device_rights.py",
    "kvnode/building/access/guests.py",
    "kvnode/building/access/household.py",
    "kvnode/model/household.py",
    "kvnode/building/access/policy.py",
    "kvnode/building/access/renamed_grants.py",
    "kvnode/node/clients/counter_rights.py",
    "kvnode/node/clients/gate.py",
    "kvnode/security/people.py",
    "kvnode/security/rights.py",
)

RULES_AND_OUTPUTS = (
    "agents/kvagents/framework/driving/*.py",
    "agents/kvagents/framework/driving/part/*.py",
    "agents/kvagents/rules/engine/*.py",
    "agents/kvagents/rules/model/*.py",
)

DECIDING = (
    # The core and the store
    "kvnode/core/*.py",
    "kvnode/core/peer/*.py",
    "kvnode/store/*.py",
    *ACCESS,
    "kvnode/security/statements.py",
    "kvnode/security/trustset.py",
    # The election. Not the code that sends its probes: a mutant must not choose where a packet goes.
    "kvnode/building/election/absences.py",
    "kvnode/building/election/candidate.py",
    "kvnode/building/election/election.py",
    "kvnode/building/election/fitness.py",
    "kvnode/building/election/instances.py",
    "kvnode/building/election/late_*.py",
    "kvnode/building/election/ranking.py",
    "kvnode/building/election/reachability.py",
    "kvnode/building/election/verdicts.py",
    *RULES_AND_OUTPUTS,
    # The trial's guard. Its outputs are in `driving`.
    "agents/kvagents/framework/running/trial.py",
    "kvnode/model/trial.py",
)

TESTS = (
    "tests/unit/core/test_*.py",
    "tests/unit/store/test_*.py",
    "tests/unit/security/test_*.py",
    "tests/unit/kvagents/**/test_*.py",
    "tests/unit/node/**/test_*.py",
    "tests/unit/building/**/test_*.py",
    "tests/unit/data/test_*.py",
    "tests/unit/model/test_*.py",
    "tests/unit/test_stored_memories.py",
    "tests/property/test_*.py",
    "tests/contract/test_store*.py",
    "tests/model/test_*.py",
    "tests/agents/rules/test_*.py",
    "tests/agents/test_*.py",
    "tests/agents/web/test_children.py",
    "tests/agents/web/test_household.py",
    "tests/agents/web/test_rights.py",
    "tests/agents/web/test_roles.py",
    "tests/integration/points/test_*.py",
    "tests/integration/test_*rights.py",
    "tests/integration/test_store_*.py",
    "tests/integration/test_trust_admin.py",
    "tests/serial/test_view.py",
    "tests/sim/test_*.py",
    "tests/houses/test_*.py",
)

WORK = ROOT / "build/mutants"

if os.environ.get("MUTANTS") == "outputs":
    WORK /= "outputs"
    DECIDING = RULES_AND_OUTPUTS
    _OF_THE_STORE = ("tests/unit/core/", "tests/unit/store/", "tests/unit/node/", "tests/sim/", "tests/contract/")
    TESTS = tuple(pattern for pattern in TESTS if not pattern.startswith(_OF_THE_STORE))

if os.environ.get("MUTANTS") == "access":
    WORK /= "access"
    DECIDING = ACCESS
    TESTS = (
        "tests/unit/security/test_rights.py",
        "tests/unit/building/access/test_*.py",
        "tests/unit/node/clients/test_gate*.py",
        "tests/unit/node/clients/test_totals.py",
        "tests/agents/test_grants.py",
        "tests/agents/web/test_children.py",
        "tests/agents/web/test_rights.py",
        "tests/agents/web/test_roles.py",
        "tests/integration/points/test_device_guard.py",
        "tests/integration/test_*rights.py",
    )

TESTS_OF_THE_LAWS = ("tests/sim/test_mutants.py", "tests/houses/test_planted_bugs.py")
"""These plant a bug themselves, and fail if a mutant hides it. That says nothing about the mutant."""


def files(patterns: Iterable[str]) -> list[str]:
    """Return the files that the patterns match. Exit if one matches nothing, as after a move."""
    names = []
    for pattern in patterns:
        matches = sorted(ROOT.glob(pattern))
        if not matches:
            raise SystemExit(f"{pattern} matches no file; correct it in {__file__}")
        names += [str(path.relative_to(ROOT)) for path in matches]
    return list(dict.fromkeys(names))


def files_of_tests() -> list[str]:
    excluded = files(TESTS_OF_THE_LAWS)
    return [name for name in files(TESTS) if name not in excluded]
