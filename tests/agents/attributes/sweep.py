"""Adds each attribute of a kind to each configuration of ``settings.yaml``, and sees whether the plan changes."""

from __future__ import annotations

import pathlib
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from kvagents.framework import AgentKind, Config, Problem, checker_for
from kvagents.framework.planning.known_names import KnownNames
from kvagents.framework.planning.schema_check import resolved
from kvagents.framework.running import registry
from kvagents.framework.running.lint import lint
from kvagents.framework.running.planned import planned
from kvagents.framework.running.survey import survey
from kvnode.core.path import Path
from kvnode.data.schemas import read_schema
from kvnode.data.text.yaml_text import YamlTextError, load

GROUPS = load(pathlib.Path(__file__).with_name("settings.yaml").read_text(encoding="utf-8"))
KINDS = sorted({group["kind"] for group in GROUPS})
_ANY_VALUES = [True, False, 7, "home.other", "other", "https://other.example/a", ["other"], {"other": "a"}]
_LISTS = [[51, 9], [3.3, 3.4, 3.5], [1, 11, 41, 51], [{"by": "06:00"}]]
_SHARED_VALUES = {"table": {"0": 1, "1": 0}, "expr": "value * 2", "inverse": "value / 2"}


@dataclass
class Setting:
    """A working configuration, and the entry at `path` that is varied."""

    kind: AgentKind
    path: Path
    entries: dict[Path, Any]
    tree: dict[Path, Any]
    values: dict[str, Any]

    def __str__(self) -> str:
        return f"{self.kind.kind} {self.entries[self.path]}"

    @property
    def schema(self) -> str:
        return "agent-hass-adopted" if "adopted" in self.path else self.kind.schema

    @property
    def attributes(self) -> dict[str, Any]:
        return resolved(read_schema(self.schema))["properties"]

    def config(self, more: dict[str, Any]) -> Config:
        return Config(Path(self.path[:3]), self.entries | {self.path: self.entries[self.path] | more}, self.tree)

    def plan(self, more: dict[str, Any]):
        return planned(self.kind, self.config(more)).plan

    def warnings(self, more: dict[str, Any]) -> list[Problem]:
        entries = self.tree | self.entries | {self.path: self.entries[self.path] | more}
        return lint(survey(entries), KnownNames())

    def samples(self, key: str) -> list[Any]:
        """Return some values that the schema accepts, other than the default."""
        rule = self.attributes[key]
        if key in self.values:
            return [self.values[key]]
        candidates = [*rule.get("enum", ()), *(rule[end] for end in ("minimum", "maximum") if end in rule)]
        if example := rule["x-expected"].partition("such as ")[2]:
            with suppress(YamlTextError):
                candidates.append(load(example if example[0] in "[{" else example.split()[0].rstrip(",")))
        candidates += [*_ANY_VALUES, *_LISTS]
        checker = checker_for(self.schema)
        return [
            value
            for value in candidates
            if value != rule.get("default") and not list(checker.entry(self.path, {key: value}))
        ]

    def outcomes(self) -> Iterator[tuple[str, Any, str]]:
        """Yield each attribute that the entry lacks, a value, and whether it `acts`, is `refused` or is `idle`."""
        before = self.plan({})
        assert before.bindings, (str(self), before.problems)
        assert all(problem.is_warning for problem in before.problems), (str(self), before.problems)
        for key in sorted(self.attributes.keys() - self.entries[self.path].keys()):
            results = {}
            for value in self.samples(key):
                after = self.plan({key: value})
                if set(after.problems) - set(before.problems):
                    results["refused"] = value
                elif after != before:
                    results.setdefault("acts", value)
                elif value is not False or self.attributes[key].get("default") is True:
                    results["idle"] = value
            assert results, f"settings.yaml needs a value for {key} of {self.kind.kind}"
            outcome = min(results, key=("acts", "idle", "refused").index)
            yield key, results[outcome], outcome


def settings_of(name: str) -> Iterator[Setting]:
    root = Path(("agent", name, "test"))
    for group in GROUPS:
        if group["kind"] != name:
            continue
        others = {root: group.get("root", {})}
        others |= {root / Path.parse(text): entry for text, entry in group.get("beside", {}).items()}
        tree = {Path.parse(text): entry for text, entry in group.get("tree", {}).items()}
        path = root / Path.parse(group.get("name", "x"))
        values = _SHARED_VALUES | group.get("values", {})
        for entry in group["entries"]:
            yield Setting(registry.load(name), path, others | {path: entry}, tree, values)
