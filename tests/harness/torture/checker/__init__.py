"""An independent checker that finds violated laws from a run's history and final dumps.

It shares no code with kvnode, which an import contract enforces, and derives causality independently, so it cannot
share a bug with the nodes. It reports only violations that the history proves, and may therefore miss some.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from tests.harness.torture.history import Record

from .causality import Causality
from .evidence import Evidence
from .laws import (
    Violation,
    conditions_were_kept,
    different_words,
    names_are_unique,
    nodes_agree,
    nothing_returns,
    nothing_vanishes,
    readings_are_kept,
    reads_go_forward,
    values_were_written,
    watches_are_true,
)
from .moments import reads_show_one_moment
from .tools import tools_keep_their_promises

__all__ = ["Violation", "check", "different_words"]


def check(
    records: Iterable[Record], dumps: Mapping[str, str], statuses: Mapping[str, Mapping[str, Any]]
) -> list[Violation]:
    """Return all violations, given the history and each node's final ``kv dump --format jsonl`` and status."""
    evidence = Evidence(records, dumps)
    causality = Causality(evidence)
    return [
        *nothing_vanishes(evidence, causality),
        *nothing_returns(evidence, causality),
        *nodes_agree(evidence, statuses),
        *names_are_unique(evidence),
        *values_were_written(evidence),
        *readings_are_kept(evidence),
        *reads_go_forward(evidence, causality),
        *conditions_were_kept(evidence, causality),
        *watches_are_true(evidence),
        *tools_keep_their_promises(evidence.tool_records, dumps),
        *reads_show_one_moment(evidence.tool_records),
    ]
