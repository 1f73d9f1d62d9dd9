"""The one check of an agent's rules, which ``kv plan``, the page and the running agent share. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from kvagents.framework import Config, Plan, Problem, checker_for, plan_bindings
from kvagents.rules.checking.loops import loops
from kvagents.rules.checking.order import with_orders
from kvagents.rules.checking.references import References
from kvagents.rules.checking.unused import unused_attributes
from kvagents.rules.parsing.language import INHERITED, is_rule, read_rule
from kvagents.rules.parsing.rule import Rule
from kvagents.rules.parsing.weeks import misfitting_weeks
from kvnode.core.path import Path

SCHEMA: Final = "agent-rules"
IGNORED: Final = "ignored"
"""The code of a problem that stops no rule."""
HINT: Final = (
    '{"zone": "Europe/Berlin"}, and below it '
    '{"in": "home.hall", "while": "motion", "do": {"lamp": true}, "else": {"lamp": false}}'
)


def read_plan(config: Config) -> Plan[Rule]:
    """Parse and check all rules. The rule that has closed a loop is left out and reported."""
    plan = plan_bindings(config, checker_for(SCHEMA), read_rule, HINT)
    problems = [*plan.problems, *_ignored(config, {problem.path for problem in plan.problems})]
    references = References(config, plan.bindings.values())
    rules = {path: references.without_missing_parts(rule) for path, rule in plan.bindings.items()}
    for path, rule in plan.bindings.items():
        if unprovided := references.unprovided(rule):
            rules[path] = replace(rules[path], unprovided=unprovided)
        problems += [*rule.problems, *references.problems(rule), *unused_attributes(rule, config.own(rule.path))]
        problems += [*misfitting_weeks(rule, config), *rule.warnings]
    for path, message in loops(rules, config.oldest_first):
        problems.append(Problem(path, message, None, "conflict"))
        del rules[path]
    return Plan(with_orders(rules), tuple(dict.fromkeys(problems)))


def problems_of(plan: Plan[Rule], rule: Path) -> list[Problem]:
    """Return the problems at a rule's entry, at its attributes, and at the entries from which it inherits."""
    return [
        problem
        for problem in plan.problems
        if rule.is_below(problem.path) or (problem.path.parent == rule and problem.path not in plan.bindings)
    ]


def _ignored(config: Config, faulty: set[Path]) -> Iterator[Problem]:
    """Find attributes that have no effect.

    Each is reported below its entry, because an error at a group counts as an error of all its rules.
    """
    for path in config:
        own = config.own(path)
        key = next((key for key in own if key not in INHERITED), None)
        if key is None or path in faulty or not config.inherited(path).get("enabled", True):
            continue
        if not is_rule(own):
            message = "is not inherited, and this entry is not a rule: set it in each rule"
            yield Problem(path / key, message, code=IGNORED)
        elif path == config.root:
            yield Problem(path / key, f"a rule needs its own entry, such as {path}.hall", code=IGNORED)
