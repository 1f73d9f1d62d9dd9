"""Whole automations and scripts. Each becomes one rule."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final

from kvagents.framework.toolbox.text import slug
from kvagents.rules.home_assistant.actions import SCRIPTS, Branch, Item, flattened, script_definition, sequence, waits
from kvagents.rules.home_assistant.blueprints import expanded
from kvagents.rules.home_assistant.conditions import all_hold
from kvagents.rules.home_assistant.definitions import Definitions, object_id, sections
from kvagents.rules.home_assistant.entities import Entities, entity_ids, words_in
from kvagents.rules.home_assistant.heads import Cause, Way, rule_of
from kvagents.rules.home_assistant.logic import FALSE, TRUE, words_of
from kvagents.rules.home_assistant.scope import RELAYS, Computed, Extras, Scope
from kvagents.rules.home_assistant.steps import StepWriter, expressions_of, written_by
from kvagents.rules.home_assistant.syntax import Unreadable, Unsupported, is_on, listed, mapping, only, require_readable
from kvagents.rules.home_assistant.templates import PRESENT, constant, with_variables
from kvagents.rules.home_assistant.triggers import START, causes
from kvnode.core.path import Path, PathError

MAX_NAME: Final = 60
LEAD_S: Final = 1.0
_NEVER_S: Final = 1_000_000_000
"""The time since the last run of an automation that has not run yet."""
_RICH: Final = ("climate", "device_tracker", "fan", "light", "media_player", "person", "vacuum", "weather")
"""Domains whose attributes often change while the state stays."""
_TURN_OFF: Final = ("automation.turn_off", "automation.toggle", "homeassistant.turn_off", "homeassistant.toggle")
_KEYS: Final = (
    *("trigger", "triggers", "condition", "conditions", "action", "actions", "use_blueprint", "variables"),
    *("mode", "max", "max_exceeded", "initial_state", "trace", "hide_entity", "trigger_variables", "icon"),
)


@dataclass(frozen=True, slots=True)
class Translation:
    """The rules for one automation by name, or the reason why it has none.

    Its own rule comes first. The others are scripts, timers and waits, which automations may share. The rules need
    `values` at their start, where None is a value that a rule sets. `notes` name differences from the original.
    """

    title: str
    rules: Mapping[str, dict[str, Any]] = field(default_factory=dict)
    problem: str | None = None
    values: Mapping[Path, Any] = field(default_factory=dict)
    notes: tuple[str, ...] = ()
    knx_events: Mapping[str, Any] = field(default_factory=dict)
    """The group addresses that its triggers name, with their types."""
    is_off: bool = False
    """True if it does not run in Home Assistant."""


def automations_in(document: Any) -> list[Any] | None:
    """The automations in automations.yaml, a configuration, or the text of the editor; None for a file of rules."""
    if not isinstance(document, dict):
        return document if isinstance(document, list) else None
    if _is_automation(document):
        return [document]
    found = [one for domain, section in sections(document) if domain == "automation" for one in listed(section)]
    return found if any(_is_automation(one) or isinstance(one, Unreadable) for one in found) else None


def has_automations(document: Any) -> bool:
    """Return True if a document has an automation, or an unreadable part in the place of one."""
    return any(_is_automation(one) or isinstance(one, Unreadable) for one in automations_in(document) or ())


def _kind(trigger: Mapping[str, Any]) -> Any:
    return trigger.get("trigger", trigger.get("platform"))


def _is_automation(value: Any) -> bool:
    keys = set(value) if isinstance(value, dict) else set()
    return "use_blueprint" in keys or bool(keys & {"trigger", "triggers"} and keys & {"action", "actions"})


def translate(automations: Sequence[Any], entities: Entities) -> list[Translation]:
    """One translation for each automation. Rules of the same name are equal."""
    found = []
    names: dict[str, int] = {}
    turned_off = _turned_off(automations, entities.definitions)
    switched = set(_switched_off([*automations, entities.definitions.scripts]))
    for number, given in enumerate(automations, 1):
        block = given if isinstance(given, dict) else {}
        title = " ".join(str(block.get("alias") or f"automation {block.get('id', number - 1)}").split())
        name = _unique(slug(title)[:MAX_NAME] or "automation", names)
        scope = Scope(entities, Extras(), owner=name)
        entities.assumed.clear()
        try:
            require_readable(given)
            if number in turned_off:
                raise Unsupported("it is turned off in Home Assistant; --turned-off imports it anyway")
            if f"automation.{object_id(block.get('alias'))}" in switched:
                raise Unsupported("an automation or script turns it off at times, which its rules would ignore")
            block = expanded("automation", block, entities.definitions)
            require_readable(block)
            rules = {name: _Automation(block, scope).rule()} | _shared_rules(scope)
        except (Unsupported, PathError) as error:
            found.append(Translation(title, problem=str(error), is_off=number in turned_off))
        except RecursionError:
            found.append(Translation(title, problem="its actions are nested too deeply"))
        else:
            rules = {key: _with_names(rule, entities) for key, rule in rules.items()}
            units = [
                f"the unit of {entity} is not known, so its numbers are taken as {unit}"
                for entity, unit in entities.assumed.items()
            ]
            extras = scope.extras
            found.append(Translation(title, rules, None, extras.values, (*extras.notes, *units), extras.knx_events))
    return found


def _turned_off(automations: Sequence[Any], definitions: Definitions) -> set[int]:
    """Return the positions, from 1, of the automations that are off. One without an id is named after its alias."""
    taken = dict.fromkeys(definitions.registry.values(), 1)
    aliases = Counter(str(block.get("alias")) for block in automations if isinstance(block, dict))
    positions = set()
    for index, block in enumerate(automations):
        if not isinstance(block, dict):
            continue
        name = block.get("alias") or f"automation {index}"
        if "id" in block:
            key = str(block["id"])
        elif object_id(name).isascii():
            key = _unique(f"automation.{object_id(name)}", taken)
        else:
            key = f"name {name}"
        is_only_one = aliases[str(name)] == 1
        is_off_by_name = "id" not in block and is_only_one and f"name {name}" in definitions.turned_off
        if key in definitions.turned_off or is_off_by_name:
            positions.add(index + 1)
    return positions


def _switched_off(node: Any) -> Iterator[str]:
    """Yield the automations that any action turns off."""
    if isinstance(node, dict) and node.get("service", node.get("action")) in _TURN_OFF:
        yield from re.findall(r"\bautomation\.\w+", str(node))
    for item in node.values() if isinstance(node, dict) else node if isinstance(node, list) else ():
        yield from _switched_off(item)


def _unique(base: str, counts: dict[str, int]) -> str:
    name = base
    while name in counts:
        counts[base] += 1
        name = f"{base}_{counts[base]}"
    counts[name] = 1
    return name


def _shared_rules(scope: Scope) -> dict[str, dict[str, Any]]:
    """Return the rules of scripts and helpers. Unlike those of automations, their names have two underscores."""
    rules: dict[str, dict[str, Any]] = {}
    while script := next((one for one in scope.extras.scripts if one.replace(".", "__") not in rules), None):
        name = script.replace(".", "__")
        rules[name] = _Automation(script_definition(script, scope.entities), replace(scope, owner=name)).script(script)
    return rules | scope.extras.rules


def _with_names(rule: dict[str, Any], entities: Entities) -> dict[str, Any]:
    texts = [rule.get("while", ""), rule.get("if", ""), *expressions_of(rule["do"])]
    for item in listed(rule.get("when")):
        if isinstance(item, dict):
            texts += [item["becomes"], *expressions_of(item.get("for", ""))]
        elif item in entities.names:
            texts.append(item)
    use = {name: str(path) for name, path in entities.paths_in(" ".join(texts)).items()}
    return {"use": use, **rule} if use else rule


class _Automation:
    """Translates one automation or script."""

    def __init__(self, block: Mapping[str, Any], scope: Scope) -> None:
        self._block: Final = block
        self._scope: Final = scope
        self._mode: Final = slug(str(block.get("mode", "single")))

    def rule(self) -> dict[str, Any]:
        if not _is_automation(self._block):
            raise Unsupported("expected an automation, with a list of triggers and a list of actions")
        only(self._block, "an automation", *_KEYS)
        runs = [(cause, *self._run(scope, "action")) for cause, scope in self._causes()]
        if not runs:
            raise Unsupported("it has no trigger, so it runs only when a person or another automation starts it")
        if all(cause.item == START and not written_by(items) for cause, _, items in runs):
            raise Unsupported("it only announces Home Assistant's start")
        self._check_attributes()
        return self._joined(runs)

    def script(self, entity: str) -> dict[str, Any]:
        cause = Cause("when", str(SCRIPTS / (entity.partition(".")[2],)))
        return self._joined([(cause, *self._run(self._scope, "sequence"))])

    def _part(self, key: str) -> Any:
        return self._block.get(f"{key}s", self._block.get(key))

    def _triggers(self, scope: Scope) -> Iterator[dict[str, Any]]:
        """Yield the triggers that are enabled, each with its id."""
        given = [mapping(one) for one in listed(self._part("trigger"))]
        flat = [one for item in given for one in (listed(item["triggers"]) if item.keys() == {"triggers"} else [item])]
        for index, trigger in enumerate(map(mapping, flat)):
            if is_on(constant(trigger.get("enabled", True), scope)) and trigger.get("entity_id") != []:
                yield {"id": index, **trigger}

    def _causes(self) -> Iterator[tuple[Cause, Scope]]:
        scope = with_variables(self._block.get("trigger_variables"), self._scope)
        for trigger in (one for block in self._triggers(scope) for one in self._by_state(block)):
            own = trigger.pop("variables", None)
            lead_s = LEAD_S if "for" in trigger or "offset" in trigger else 0.0
            for cause in causes(trigger, scope):
                variables = {
                    **scope.variables,
                    "trigger": PRESENT,
                    "trigger.id": str(trigger["id"]),
                    "trigger.platform": _kind(trigger),
                    **cause.variables,
                }
                inner = replace(scope, variables=variables, lead_s=lead_s, at=cause.item if cause.key == "at" else None)
                if "for" not in trigger:
                    inner = replace(inner, fresh=cause.paths(scope.entities))
                yield replace(cause, variables=variables), with_variables(own, inner)

    def _by_state(self, trigger: dict[str, Any]) -> list[dict[str, Any]]:
        """Split a trigger on any change of a switch in two, if templates use the new state. It is then a constant."""
        is_plain = not trigger.keys() & {"to", "from", "not_to", "not_from", "for", "attribute"}
        if not is_plain or _kind(trigger) != "state" or "trigger.to_state.state" not in str(self._block):
            return [trigger]
        if all(words_of(entity).get(True) == "on" for entity in entity_ids(trigger.get("entity_id"))):
            return [{**trigger, "to": state} for state in ("on", "off")]
        return [trigger]

    def _check_attributes(self) -> None:
        """A state trigger without ``to`` and ``from`` also fires when only an attribute changes. A rule does not."""
        extras = self._scope.extras
        for trigger in self._triggers(with_variables(self._block.get("trigger_variables"), self._scope)):
            if _kind(trigger) != "state" or trigger.keys() & {"to", "from", "not_to", "not_from", "attribute"}:
                continue
            for entity in map(str, listed(trigger.get("entity_id"))):
                if entity in extras.attributes:
                    raise Unsupported(f"it relies on changes of the attributes of {entity}; trigger on one of them")
                if entity.partition(".")[0] in _RICH:
                    extras.notes[f"only a new state of {entity} triggers it, not a change of an attribute"] = None

    def _run(self, scope: Scope, key: str) -> tuple[str, list[Item]]:
        """Return the test of the conditions, and the actions."""
        scope = with_variables(self._block.get("variables"), replace(scope, mode=self._mode))
        own: dict[str, Any] = {"this.entity_id": f"automation.{scope.owner}"}
        counting: list[Item] = []
        if "last_triggered" in str(self._part("condition")):
            path = RELAYS / (scope.owner, "runs")
            runs = scope.value(path, 0)
            own["this.attributes.last_triggered"] = Computed(f"(since({runs}) if {runs} else {_NEVER_S})", "moment")
            counting = [{str(path): {"expr": f"{runs} + 1"}}]
        guard = all_hold(self._part("condition"), replace(scope, variables=own | dict(scope.variables)))
        if guard == FALSE:
            return guard, []
        return guard, [*counting, *sequence(self._part(key), scope, is_last=self._mode != "restart")]

    def _joined(self, runs: Sequence[tuple[Cause, str, list[Item]]]) -> dict[str, Any]:
        """Build the rule. The mode matters only if it waits."""
        entities = self._scope.entities
        has_delay = any(waits(items) for _, _, items in runs)
        if has_delay and self._mode not in ("single", "restart"):
            raise Unsupported(f"mode {self._mode} is not supported together with a delay")
        restarts = has_delay and self._mode == "restart"
        writer = StepWriter(self._scope, {path for cause, _, _ in runs for path in cause.paths(entities)})
        ways = []
        for cause, guard, items in runs:
            steps = writer.write(items)
            if FALSE not in (guard, cause.test) and (steps or restarts):  # a run that does nothing ends the one before
                needs_old = "old" in words_in(" ".join([guard, *expressions_of(steps)]))
                ways.append(Way(replace(cause, first=None) if needs_old else cause, guard, steps))
        if not any(way.steps for way in ways):
            raise Unsupported(
                "it never does anything: its conditions cannot hold, or it has no action that a rule needs"
            )
        ways += [Way(Cause("when", path), TRUE, steps) for path, steps in writer.rounds.items()]
        rule = rule_of(ways, entities, restarts=restarts, overlaps=self._mode in ("queued", "parallel"))
        has_branch = any(isinstance(item, Branch) for _, _, items in runs for item in flattened(items))
        if restarts and (has_branch or any(way.steps != ways[0].steps for way in ways)):
            rule["again"] = "replace"
        elif has_delay and not restarts:
            rule["again"] = "ignore"
        if not is_on(self._block.get("initial_state", True)):
            rule["enabled"] = False
        return rule
