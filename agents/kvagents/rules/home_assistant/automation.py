"""Whole automations. A rule has one cause and no branches, so one automation may become several rules."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import islice, takewhile
from typing import Any, Final

from kvagents.rules.home_assistant.actions import targets
from kvagents.rules.home_assistant.conditions import all_hold
from kvagents.rules.home_assistant.definitions import sections
from kvagents.rules.home_assistant.entities import Entities, entity_ids, slug
from kvagents.rules.home_assistant.logic import FALSE, TRUE, all_of
from kvagents.rules.home_assistant.scope import RELAYS, Extras, Scope
from kvagents.rules.home_assistant.sequences import SCRIPTS, Branch, Item, Stop, flattened, merged, sequence, waits
from kvagents.rules.home_assistant.syntax import (
    Unreadable,
    Unsupported,
    blocks,
    duration,
    is_on,
    listed,
    mapping,
    only,
    require_readable,
    seconds,
)
from kvagents.rules.home_assistant.templates import with_variables
from kvagents.rules.home_assistant.triggers import Cause, causes
from kvnode.core.path import Path, PathError

MAX_RULES: Final = 100
"""The most rules that one automation may become."""
MAX_NAME: Final = 60
LEAD_S: Final = 1.0
_KEYS: Final = (
    *("trigger", "triggers", "condition", "conditions", "action", "actions", "use_blueprint", "variables"),
    *("mode", "max", "max_exceeded", "initial_state", "trace", "hide_entity"),
)


@dataclass(frozen=True, slots=True)
class Translation:
    """The rules for one automation by name, or the reason why it has none.

    The rules need `values` at their start. `notes` name differences from the original.
    """

    title: str
    rules: Mapping[str, dict[str, Any]] = field(default_factory=dict)
    problem: str | None = None
    values: Mapping[Path, Any] = field(default_factory=dict)
    notes: tuple[str, ...] = ()


def automations_in(document: Any) -> list[Any] | None:
    """The automations in automations.yaml, a configuration, or the text of the editor; None for a file of rules."""
    if not isinstance(document, dict):
        return document if isinstance(document, list) else None
    if _is_automation(document):
        return [document]
    found = [one for domain, section in sections(document) if domain == "automation" for one in listed(section)]
    return found if any(_is_automation(one) or isinstance(one, Unreadable) for one in found) else None


def _is_automation(value: Any) -> bool:
    keys = set(value) if isinstance(value, dict) else set()
    return "use_blueprint" in keys or bool(keys & {"trigger", "triggers"} and keys & {"action", "actions"})


def translate(automations: Sequence[Any], entities: Entities) -> list[Translation]:
    """One translation for each automation. Rules of the same name are equal."""
    found = []
    names: dict[str, int] = {}
    held: set[str] = set()
    for number, given in enumerate(automations, 1):
        block = given if isinstance(given, dict) else {}
        title = " ".join(str(block.get("alias") or f"automation {block.get('id', number)}").split())
        name = _unique(slug(title)[:MAX_NAME] or "automation", names)
        scope = Scope(entities, Extras())
        try:
            require_readable(given)
            own = _Automation(block, name, scope, held).rules()
            rules = {_unique(name, names) if n else name: one for n, one in enumerate(own)} | _shared_rules(scope)
        except (Unsupported, PathError) as error:
            found.append(Translation(title, problem=str(error)))
        except RecursionError:
            found.append(Translation(title, problem="its actions are nested too deeply"))
        else:
            rules = {key: _with_names(rule, entities) for key, rule in rules.items()}
            found.append(Translation(title, rules, None, scope.extras.values, tuple(scope.extras.notes)))
    return found


def _unique(base: str, counts: dict[str, int]) -> str:
    name = base
    while name in counts:
        counts[base] += 1
        name = f"{base}_{counts[base]}"
    counts[name] = 1
    return name


def _shared_rules(scope: Scope) -> dict[str, dict[str, Any]]:
    """Return the rules of flags and scripts. Their names have two underscores in a row, unlike those of automations."""
    rules: dict[str, dict[str, Any]] = {}
    done: set[str] = set()
    while script := next((one for one in scope.extras.scripts if one not in done), None):
        done.add(script)
        name = script.replace(".", "__")
        found = _Automation(scope.entities.definitions.scripts[script], name, scope, set()).script(script)
        rules |= {f"{name}__{number + 1}" if number else name: rule for number, rule in enumerate(found)}
    return rules | {f"flag__{name}": rule for name, rule in scope.extras.rules.items()}


def _expressions(steps: Sequence[Item]) -> list[str]:
    values = (value for step in steps if isinstance(step, dict) for value in step.values())
    return [value["expr"] for value in values if isinstance(value, dict) and "expr" in value]


def _with_names(rule: dict[str, Any], entities: Entities) -> dict[str, Any]:
    texts = [rule.get("while", ""), rule.get("if", ""), *_expressions(listed(rule["do"]))]
    use = {name: str(path) for name, path in entities.paths_in(" ".join(texts)).items()}
    return {"use": use, **rule} if use else rule


def _written(items: Sequence[Item]) -> set[str]:
    return {path for item in flattened(items) if isinstance(item, dict) for path in item} - {"event"}


class _Automation:
    """`held` collects the paths that state rules set: a second state rule for one of them would need a rank."""

    def __init__(self, block: Mapping[str, Any], name: str, scope: Scope, held: set[str]) -> None:
        self._block: Final = block
        self._name: Final = name
        self._scope: Final = scope
        self._held: Final = held
        self._mode: Final = slug(str(block.get("mode", "single")))
        self._rules: Final[list[dict[str, Any]]] = []
        self._continuations: Final[list[tuple[Sequence[Item], str]]] = []

    def rules(self) -> list[dict[str, Any]]:
        if not _is_automation(self._block):
            raise Unsupported("expected an automation, with a list of triggers and a list of actions")
        only(self._block, "an automation", *_KEYS)
        if "use_blueprint" in self._block:
            self._blueprint(mapping(self._block["use_blueprint"]))
        else:
            self._connect([way for cause, scope in self._causes() for way in self._ways(cause, scope, "action")])
        if not self._rules:
            raise Unsupported("it never does anything")
        return self._rules

    def script(self, entity: str) -> list[dict[str, Any]]:
        cause = Cause({"when": str(SCRIPTS / (entity.partition(".")[2],))})
        self._connect(self._ways(cause, self._scope, "sequence"))
        return self._rules

    def _part(self, key: str) -> Any:
        return self._block.get(f"{key}s", self._block.get(key))

    def _causes(self) -> Iterator[tuple[Cause, Scope]]:
        for index, given in enumerate(listed(self._part("trigger"))):
            for trigger in blocks(given):
                is_timed = "for" in trigger or "offset" in trigger
                for cause in causes(trigger, self._scope.entities, self._scope.extras):
                    variables = {"trigger.id": str(trigger.get("id", index)), **cause.variables}
                    yield cause, replace(self._scope, variables=variables, lead_s=LEAD_S if is_timed else 0.0)

    def _ways(self, cause: Cause, scope: Scope, key: str) -> list[tuple[Cause, str, list[Any]]]:
        """Return the test and the steps of each way through the actions."""
        scope = with_variables(self._block.get("variables"), scope)
        guard = all_hold(self._part("condition"), scope)
        items = [] if guard == FALSE else sequence(self._part(key), scope, is_last=self._mode != "restart")
        return [(cause, test, do) for test, do in self._branches(items, guard)]

    def _branches(self, items: Sequence[Item], guard: str) -> list[tuple[str, list[Any]]]:
        found = (way for part in self._independent(items) for way in self._paths(part, guard, []))
        ways = list(islice(found, MAX_RULES + 1))
        if len(ways) > MAX_RULES:
            raise Unsupported(f"it would need more than {MAX_RULES} rules")
        return [(test, do) for test, do in ways if do]

    def _independent(self, items: Sequence[Item]) -> list[Sequence[Item]]:
        """Split off the branches that have nothing to do with the rest, so that their ways do not multiply."""
        if any(isinstance(item, str | Stop) for item in flattened(items)):
            return [items]
        plain = [item for item in items if not isinstance(item, Branch)]
        parts: list[Sequence[Item]] = [plain, *([item] for item in items if isinstance(item, Branch))]
        writes = [_written(part) for part in parts]
        for index, part in enumerate(parts):
            others = set[str]().union(*writes[:index], *writes[index + 1 :])
            if others & (writes[index] | self._read(list(flattened(part)))):
                return [items]
        return parts

    def _read(self, items: Sequence[Item]) -> set[str]:
        tests = [test for item in items if isinstance(item, Branch) for test, _ in item.options]
        return set(map(str, self._scope.entities.paths_in(" ".join([*tests, *_expressions(items)])).values()))

    def _paths(self, items: Sequence[Item], test: str, done: list[Item]) -> Iterator[tuple[str, list[Any]]]:
        done = list(done)
        for index, item in enumerate(items):
            if isinstance(item, Stop):
                break
            read = self._read([item])
            since_delay = takewhile(lambda one: not isinstance(one, str), reversed(done))
            if read and (stale := read & _written(list(since_delay))):
                raise Unsupported(f"it reads {min(stale)} right after setting it")
            if isinstance(item, Branch) and waits(done):
                done.append(self._continuation(items[index:]))
                break
            if isinstance(item, Branch):
                for own, body in item.options:
                    if (both := all_of([test, own])) != FALSE:
                        yield from self._paths([*body, *items[index + 1 :]], both, done)
                return
            done.append(item)
        yield test, merged(done)

    def _continuation(self, items: Sequence[Item]) -> dict[str, Any]:
        """Add the rules for a branch after a delay, and return the step that triggers them."""
        if waits(items):
            raise Unsupported("a condition between two delays is not supported")
        path = next((path for known, path in self._continuations if known == items), None)
        if path is None:
            path = self._new_relay()
            self._continuations.append((items, path))
            for test, do in self._branches(items, TRUE):
                self._add({"when": path}, test, do)
        return {"event": {path: True}}

    def _connect(self, ways: list[tuple[Cause, str, list[Any]]]) -> None:
        """Add the rules. While one of them waits, the mode applies to all."""
        if len(ways) > MAX_RULES:
            raise Unsupported(f"it would need more than {MAX_RULES} rules")
        if len(ways) > 1 and any(waits(do) for _, _, do in ways):
            shared = ways[0][2]
            if all(do == shared for _, _, do in ways):
                relay = self._relay(TRUE, shared)
                ways = [(cause, test, relay) for cause, test, _ in ways]
            elif self._mode == "single":
                path = RELAYS / (self._name, "busy")
                idle, begin, end = f"not {self._scope.boolean(path)}", {str(path): True}, {str(path): False}
                ways = [
                    (cause, all_of([idle, test]), merged([begin, *do, end]) if waits(do) else do)
                    for cause, test, do in ways
                ]
            else:
                raise Unsupported(f"a delay in one of several branches is not supported in mode {self._mode}")
        for way in ways:
            self._way(*way)

    def _way(self, cause: Cause, test: str, do: list[Any]) -> None:
        if "while" in cause.attributes:
            # Home Assistant tests the conditions once, when `for` is over, and then runs all steps whatever happens.
            if test != TRUE or waits(do) or _expressions(do) or _written(do) & self._held:
                test, do = TRUE, self._relay(test, do)
            else:
                self._held.update(_written(do))
        self._add(cause.attributes, all_of([cause.test, test]), do)

    def _new_relay(self) -> str:
        return str(RELAYS / (self._name, f"part{len(self._rules) + len(self._continuations) + 1}"))

    def _relay(self, test: str, do: list[Any]) -> list[Any]:
        """Add a rule that runs on an event, and return the steps that send this event."""
        path = self._new_relay()
        self._add({"when": path}, test, do)
        return [{"event": {path: True}}]

    def _add(self, cause: Mapping[str, Any], test: str, do: list[Any]) -> None:
        rule = {**cause, **({} if test == TRUE else {"if": test}), "do": do[0] if len(do) == 1 else do}
        if waits(do) and self._mode != "restart":
            if self._mode != "single":
                raise Unsupported(f"mode {self._mode} is not supported together with a delay")
            rule["again"] = "ignore"
        if not is_on(self._block.get("initial_state", True)):
            rule["enabled"] = False
        self._rules.append(rule)

    def _blueprint(self, blueprint: Mapping[str, Any]) -> None:
        if blueprint.get("path") != "homeassistant/motion_light.yaml":
            raise Unsupported(f"the blueprint {blueprint.get('path')} is not supported")
        inputs = mapping(blueprint.get("input"))
        motion = self._scope.entities.name(entity_ids(inputs.get("motion_entity"))[0])
        lights = [str(self._scope.entities.path(one)) for one in targets(mapping(inputs.get("light_target")))]
        linger = duration(seconds(inputs.get("no_motion_wait", 120)))
        self._held.update(lights)
        self._add({"while": motion, "linger": linger}, TRUE, [dict.fromkeys(lights, True)])
        self._rules[-1]["else"] = dict.fromkeys(lights, False)
