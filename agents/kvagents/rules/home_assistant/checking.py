"""Leaves out the automations whose rules the agent would refuse."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Mapping, Sequence
from typing import Any

from kvagents.framework import Config, Problem
from kvagents.rules.checking.checks import read_plan
from kvagents.rules.home_assistant.automation import Translation
from kvagents.rules.parsing.files import merged
from kvnode.core.path import Path


def new_problems(before: Config, new: Mapping[Path, Any]) -> list[Problem]:
    """Return the problems of the new entries, and those that they would cause in existing ones."""
    after = merged({path: before.value(path) for path in before}, new)
    known = set(read_plan(before).problems)
    problems = read_plan(Config(before.root, after, before.tree, memo=before.memo)).problems
    return [problem for problem in problems if not problem.is_warning and (problem.path in new or problem not in known)]


def entries_for(root: Path, translations: Sequence[Translation]) -> dict[Path, Any]:
    """Return the rules as entries below an agent's root."""
    return {root / (name,): rule for one in translations for name, rule in one.rules.items()}


def accepted(translations: Sequence[Translation], before: Config, own: Mapping[Path, Any]) -> list[Translation]:
    """Leave out automations until the agent would accept all rules, the existing ones too."""
    checked = list(translations)
    while problems := new_problems(before, {**own, **entries_for(before.root, checked)}):
        by_path = {one.path: one for one in problems}
        blamed = {
            index: by_path[path]
            for index, one in enumerate(checked)
            for path in entries_for(before.root, [one])
            if path in by_path
        } or _blame_for_existing(checked, before, own)
        if not blamed:
            break
        for index, problem in blamed.items():
            reason = f"it needs --{problem.key}" if problem.key in ("zone", "place") else problem.message
            checked[index] = Translation(checked[index].title, problem=reason)
    return checked


def _blame_for_existing(checked: Sequence[Translation], before: Config, own: Mapping[Path, Any]) -> dict[int, Problem]:
    """Find the first automation with which an existing rule has a new problem."""

    def problems(count: int) -> list[Problem]:
        found = new_problems(before, {**own, **entries_for(before.root, checked[:count])})
        return [one for one in found if one.path not in own]

    count = bisect_left(range(len(checked) + 1), True, key=lambda count: bool(problems(count)))
    return {count - 1: problems(count)[0]} if 0 < count <= len(checked) else {}
