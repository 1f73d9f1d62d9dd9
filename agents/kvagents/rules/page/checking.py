"""The calls behind the rule editor: a rule as a form and as text, and the check of an edit."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final, NamedTuple

import msgspec

from kvagents.framework import AttributeProblem, Config, Failed, Plan, Problem
from kvagents.framework.planning.memo import Memo
from kvagents.framework.tree.reads import entries_below, reading_at
from kvagents.rules.checking.checks import SCHEMA, problems_of, read_plan
from kvagents.rules.page.reading import read_form
from kvagents.rules.page.recipes import limit_of, made_by, recipe_of
from kvagents.rules.page.shapes import Branch, Form, OtherAction, WrittenCause
from kvagents.rules.page.wording.complaints import complaint
from kvagents.rules.page.wording.sentences import Meaning, meanings
from kvagents.rules.page.writing import edited
from kvagents.rules.parsing.catalogue import catalogue_of, surroundings
from kvagents.rules.parsing.files import merged
from kvagents.rules.parsing.language import CAUSES
from kvagents.rules.parsing.names import Names
from kvagents.rules.parsing.rule import RULES, Rule
from kvnode.client import Client
from kvnode.client.house import house_zone
from kvnode.core.path import Path, PathError
from kvnode.data.schemas import read_schema
from kvnode.data.text import yaml_text
from kvnode.data.text.value_text import parse_json, to_data
from kvnode.data.text.yamlout import to_flow, to_yaml


class _LastCheck:
    """The rules as the last check has parsed them, for any visitor. The editor checks after each keystroke."""

    memo: Memo | None = None


_LAST_CHECK: Final = _LastCheck()


class Draft(NamedTuple):
    """The place of a rule that is being edited, among the entries of its agent."""

    path: Path
    entries: Mapping[Path, Any]
    tree: Mapping[Path, Any]
    memo: Memo | None = None

    def config(self, entry: Mapping[str, Any]) -> Config:
        """Return the agent's configuration with this rule in it, running."""
        running = {key: value for key, value in entry.items() if key != "paused"} | {"enabled": True}
        entries = merged(self.entries, {self.path: running})
        return Config(Path(self.path[: len(RULES) + 1]), entries, self.tree, memo=self.memo)

    def form(self, entry: Mapping[str, Any]) -> Form | None:
        """Return the form of an entry, if it has one."""
        if not isinstance(entry.get("use", {}), dict):
            return None
        try:
            names = Names(self.config({key: entry[key] for key in ("in", "use") if key in entry}), self.path)
        except AttributeProblem:
            return None
        return read_form(entry, names)

    def meaning(self, entry: Mapping[str, Any], zone: str | None = None) -> Meaning:
        """Word an entry, or a piece of one."""
        return meanings(self.config(entry), [self.path], zone)[self.path]

    def complaints(self, messages: Iterable[str]) -> list[dict[str, Any]]:
        """Word the messages of the check."""
        catalogue = catalogue_of(self.config({}))
        return [complaint(catalogue, message) for message in messages]

    def twin(self, entry: Mapping[str, Any]) -> Path | None:
        """For a new rule, return a rule beside it that is exactly the same."""
        if self.path in self.entries:
            return None
        beside = (path for path in self.entries if path.parent == self.path.parent)
        return next((path for path in beside if self.entries[path] == entry), None)

    def check(self, entry: Mapping[str, Any]) -> tuple[Plan[Rule], list[Problem]]:
        """Return the agent's plan with this rule, and the rule's problems."""
        plan = read_plan(self.config(entry))
        _LAST_CHECK.memo = self.memo
        return plan, problems_of(plan, self.path)


class _FilledRecipe(msgspec.Struct):
    name: str
    blanks: dict[str, Any]


async def read_draft(client: Client, arguments: Mapping[str, Any]) -> Draft:
    """Read the surroundings of the rule at `path`. Raises Failed."""
    path = _path_of_rule(arguments)
    entries = await entries_below(client, Path(path[: len(RULES) + 1]))
    return Draft(path, entries, await surroundings(client), Memo(_LAST_CHECK.memo))


def _path_of_rule(arguments: Mapping[str, Any]) -> Path:
    try:
        path = Path.parse(str(arguments.get("path", "")))
    except PathError as error:
        raise Failed("bad_request", str(error)) from None
    if not (isinstance(arguments.get("entry"), dict) and path.is_below(RULES) and len(path) > len(RULES) + 1):
        raise Failed("bad_request", "path must be that of a rule, and entry its attributes")
    return path


async def form(client: Client, arguments: dict[str, Any]) -> dict[str, Any]:
    """Return the rule `entry` as text, and as a form and a recipe if it has those. Raises Failed."""
    draft = await read_draft(client, arguments)
    entry = arguments["entry"]
    shown = draft.form(entry)
    if shown is not None:
        names = {key: entry[key] for key in ("in", "use") if key in entry}
        for item, piece in _kept_pieces([*shown.causes, *shown.spans, *shown.do, *shown.otherwise]):
            item.sentences = draft.meaning(names | piece).sentences
    return {"form": msgspec.to_builtins(shown), "text": as_text(entry), "recipe": recipe_of(to_data(entry))}


def _kept_pieces(items: Iterable[Any]) -> Iterator[tuple[WrittenCause | OtherAction, dict[str, Any]]]:
    """Yield the items that a form only carries along, each with its piece of the rule."""
    for item in items:
        if isinstance(item, WrittenCause):
            yield item, {item.key: parse_json(item.text) if item.is_json else item.text}
        elif isinstance(item, OtherAction):
            yield item, {"do": [parse_json(item.json)]}
        elif isinstance(item, Branch):
            yield from _kept_pieces([*(action for case in item.cases for action in case.actions), *item.otherwise])


def as_text(entry: Mapping[str, Any]) -> str:
    """Write a rule as in a house file: a line for each attribute, and for each of several steps."""
    lines = []
    for key, value in to_data(dict(entry)).items():
        if key in ("do", "else") and isinstance(value, list) and value:
            lines += [f"{key}:", *(f"  - {to_flow(step)}" for step in value)]
        elif isinstance(value, dict | list):
            lines.append(f"{to_flow(key)}: {to_flow(value)}")
        else:
            lines.append(to_yaml({key: value}))
    return "\n".join(lines)


async def check(client: Client, arguments: dict[str, Any]) -> dict[str, Any]:
    """Apply a `recipe`, a `form` or a `text`, and the attributes in `more`, to `entry`. Return it with its verdict."""
    draft = await read_draft(client, arguments)
    try:
        entry = _applied(draft, arguments)
    except (ValueError, RecursionError) as error:
        (problem,) = draft.complaints([str(error)])
        return {"problem": problem, "is_unfinished": isinstance(error, msgspec.ValidationError)}
    zone = await house_zone(client)
    plan, problems = draft.check(entry)
    for key in ("zone", "place"):
        if any(problem.key == key for problem in problems) and key not in entry:
            elsewhere = (other[key] for other in draft.entries.values() if isinstance(other, dict) and key in other)
            known = str(zone) if zone and key == "zone" else next(elsewhere, arguments.get(key))
            if known is not None:
                entry[key] = known
                plan, problems = draft.check(entry)
    mistakes = [problem for problem in problems if not problem.is_warning]
    mistakes += _mistakes_in_switches(draft, entry)
    if twin := draft.twin(entry):
        mistakes.append(Problem(draft.path, f"the same rule exists as {twin[-1]}"))
    if mistakes or draft.path not in plan.bindings:
        return {
            "entry": entry,
            "problem": draft.complaints([_with_key(mistakes[0]) if mistakes else "the rule is empty"])[0],
            "is_unfinished": _is_unfinished(entry),
            "needs_place": any(problem.key == "place" for problem in mistakes),
        }
    rule = plan.bindings[draft.path]
    return {
        "entry": entry,
        "meaning": draft.meaning(entry, str(zone) if zone else None).row(),
        "warnings": draft.complaints(problem.message for problem in problems),
        "rivals": rivals(rule, plan.bindings),
    }


def _mistakes_in_switches(draft: Draft, entry: Mapping[str, Any]) -> list[Problem]:
    """Check ``enabled`` and ``paused``, which the check of a running rule does not see."""
    switches = entry.keys() & {"enabled", "paused"}
    if not switches:
        return []
    above = {path: given for path, given in draft.entries.items() if draft.path.is_below(path)}
    plan = read_plan(Config(Path(draft.path[: len(RULES) + 1]), above | {draft.path: entry}, draft.tree))
    return [problem for problem in problems_of(plan, draft.path) if problem.key in switches]


def _with_key(problem: Problem) -> str:
    return problem.message if problem.key is None else f"{problem.key}: {problem.message}"


def _is_unfinished(entry: Mapping[str, Any]) -> bool:
    """Return True if a rule lacks a cause or an action, and no misspelt attribute may stand for it."""
    if entry.keys() - read_schema(SCHEMA)["properties"].keys():
        return False
    return entry.keys().isdisjoint(CAUSES) or entry.keys().isdisjoint(("do", "else", "compute"))


def _from_text(text: str) -> dict[str, Any]:
    entry, *others = [document for document in yaml_text.load_all(text) if document is not None] or [{}]
    if others:
        raise ValueError("the text has several documents: remove the line ---")
    if not isinstance(entry, dict):
        raise ValueError("expected attributes such as when: and do:")
    return entry


def _applied(draft: Draft, arguments: Mapping[str, Any]) -> dict[str, Any]:
    entry = arguments["entry"]
    if isinstance(arguments.get("text"), str):
        entry = _from_text(arguments["text"])
    elif arguments.get("recipe") is not None:
        recipe = msgspec.convert(arguments["recipe"], _FilledRecipe)
        entry = entry | made_by(recipe.name, recipe.blanks)
    elif arguments.get("form") is not None:
        before = draft.form(entry)
        if before is None:
            raise ValueError("this rule can be changed only as text")
        entry = edited(entry, before, msgspec.convert(arguments["form"], Form))
    more = msgspec.convert(arguments.get("more", {}), dict[str, Any])
    return {key: value for key, value in (entry | more).items() if value is not None or key not in more}


async def companions(client: Client, arguments: dict[str, Any]) -> dict[str, Any]:
    """Return the `writes` that keep a thermostat's second rule in line with the thermostat's next `entry`.

    An empty entry stands for its deletion. A second rule that was edited by itself stays as it is. A missing one is
    added only to a new rule, or if the entry `is_recipe`. Raises Failed.
    """
    path = _path_of_rule(arguments)
    second = path.parent / (f"{path[-1]}_limit",)
    before = await reading_at(client, path)
    present = await reading_at(client, second)
    limit = limit_of(arguments["entry"])
    if present is None:
        is_wanted = limit is not None and (before is None or arguments.get("is_recipe"))
        return {"writes": [{"path": str(second), "value": limit, "expect": []}] if is_wanted else []}
    if before is None or present.value != limit_of(before.value) or present.value == limit:
        return {"writes": []}
    change = {"delete": True} if limit is None else {"value": limit}
    return {"writes": [{"path": str(second), "expect": sorted(map(str, present.dots)), **change}]}


def rivals(rule: Rule, rules: Mapping[Path, Rule]) -> list[dict[str, Any]]:
    """Return the other rules that set each of a rule's values, and which of them wins.

    `tiers` is the order of the state rules, and `keepers` are those that keep all others out while they are active.
    In both, None is the rule itself.
    """
    orders = {order.path: order for order in rule.orders}
    rows = []
    for path in dict.fromkeys(write.path for write in rule.writes):
        writers = [other for other in rules.values() if any(write.path == path for write in other.writes)]
        others = [other.name for other in writers if other.path != rule.path]
        if not others:
            continue
        order = orders.get(path)
        tiers = [[None if name == rule.name else name for name in tier] for tier in order.tiers] if order else []
        keeping = (one for one in writers if one.is_state and (one.is_safety or path in one.restored_outputs))
        keepers = [None if one.path == rule.path else one.name for one in keeping]
        is_guess = order is not None and order.is_guess
        rows.append({"path": str(path), "others": others, "tiers": tiers, "keepers": keepers, "is_guess": is_guess})
    return rows
