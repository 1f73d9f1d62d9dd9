"""Whole automations. Each rule gets one cause and no branches, so one automation may become several rules."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import groupby, islice, takewhile
from typing import Any, Final

from kvagents.framework.planning.fade import FADE
from kvagents.rules.home_assistant.actions import (
    SCRIPTS,
    Branch,
    Item,
    Loop,
    Stop,
    flattened,
    merged,
    script_definition,
    sequence,
    waits,
)
from kvagents.rules.home_assistant.blueprints import blueprint_path, expanded
from kvagents.rules.home_assistant.conditions import all_hold
from kvagents.rules.home_assistant.definitions import object_id, sections
from kvagents.rules.home_assistant.entities import Entities, entity_ids, slug, words_in
from kvagents.rules.home_assistant.logic import FALSE, TRUE, all_of, words_of
from kvagents.rules.home_assistant.scope import CALLS, RELAYS, Computed, Extras, Scope
from kvagents.rules.home_assistant.syntax import (
    Unreadable,
    Unsupported,
    duration,
    is_on,
    listed,
    mapping,
    only,
    require_readable,
    seconds,
)
from kvagents.rules.home_assistant.targets import targets
from kvagents.rules.home_assistant.templates import PRESENT, constant, with_variables
from kvagents.rules.home_assistant.triggers import START, Cause, causes
from kvagents.rules.values import PLACEHOLDER, read_value
from kvnode.core.path import Path, PathError

MAX_RULES: Final = 100
"""The most rules that one automation may become."""
MAX_NAME: Final = 60
LEAD_S: Final = 1.0
_RICH: Final = ("climate", "device_tracker", "fan", "light", "media_player", "person", "vacuum", "weather")
"""Domains whose attributes often change while the state stays."""
_TURN_OFF: Final = ("automation.turn_off", "automation.toggle", "homeassistant.turn_off", "homeassistant.toggle")
_MOTION_LIGHT: Final = "automation/homeassistant/motion_light.yaml"
_KEYS: Final = (
    *("trigger", "triggers", "condition", "conditions", "action", "actions", "use_blueprint", "variables"),
    *("mode", "max", "max_exceeded", "initial_state", "trace", "hide_entity", "trigger_variables", "icon"),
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
    held: set[str] = set()
    switched = set(_switched_off([*automations, entities.definitions.scripts]))
    for number, given in enumerate(automations, 1):
        block = given if isinstance(given, dict) else {}
        title = " ".join(str(block.get("alias") or f"automation {block.get('id', number)}").split())
        name = _unique(slug(title)[:MAX_NAME] or "automation", names)
        scope = Scope(entities, Extras())
        entities.assumed.clear()
        try:
            require_readable(given)
            if str(block.get("id")) in entities.definitions.turned_off:
                raise Unsupported("it is turned off in Home Assistant; --turned-off imports it anyway")
            if f"automation.{object_id(block.get('alias'))}" in switched:
                raise Unsupported("an automation or script turns it off at times, which its rules would ignore")
            path = blueprint_path("automation", block)
            if path != _MOTION_LIGHT or path in entities.definitions.blueprints:
                block = expanded("automation", block, entities.definitions)
                require_readable(block)
            own = _Automation(block, name, scope, held).rules()
            rules = {_unique(name, names) if n else name: one for n, one in enumerate(own)} | _shared_rules(scope)
        except (Unsupported, PathError) as error:
            found.append(Translation(title, problem=str(error)))
        except RecursionError:
            found.append(Translation(title, problem="its actions are nested too deeply"))
        else:
            rules = {key: _with_names(rule, entities) for key, rule in rules.items()}
            units = [
                f"the unit of {entity} is not known, so its numbers are taken as {unit}"
                for entity, unit in entities.assumed.items()
            ]
            found.append(Translation(title, rules, None, scope.extras.values, (*scope.extras.notes, *units)))
    return found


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
    """Return the rules of flags and scripts. Their names have two underscores in a row, unlike those of automations."""
    rules: dict[str, dict[str, Any]] = {}
    done: set[str] = set()
    while script := next((one for one in scope.extras.scripts if one not in done), None):
        done.add(script)
        name = script.replace(".", "__")
        found = _Automation(script_definition(script, scope.entities), name, scope, set()).script(script)
        rules |= {f"{name}__{number + 1}" if number else name: rule for number, rule in enumerate(found)}
    return rules | {f"flag__{name}": rule for name, rule in scope.extras.rules.items()}


def _expressions(steps: Sequence[Item]) -> list[str]:
    """Return the expressions in values, templates and waits."""
    delays = [step for step in steps if isinstance(step, str)]
    found = [text for delay in delays for text in (*PLACEHOLDER.findall(delay), delay.partition("until ")[2]) if text]

    def collect(text: Any) -> Any:
        found.append(str(text))

    for step in steps:
        for value in step.values() if isinstance(step, dict) else ():
            read_value(value, collect)
    return found


def _uses_trigger(test: str, do: Sequence[Item]) -> bool:
    """Return True if an expression needs ``value`` or ``old``, which only the triggered rule has."""
    return bool({"value", "old"} & set(words_in(" ".join([test, *_expressions(do)]))))


def _with_names(rule: dict[str, Any], entities: Entities) -> dict[str, Any]:
    texts = [rule.get("while", ""), rule.get("if", ""), *_expressions(listed(rule["do"]))]
    use = {name: str(path) for name, path in entities.paths_in(" ".join(texts)).items()}
    return {"use": use, **rule} if use else rule


def _written(items: Sequence[Item]) -> set[str]:
    paths = {path for item in flattened(items) if isinstance(item, dict) for path in item} - {"event"}
    return paths | {path.removesuffix(f".{FADE}") for path in paths}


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
        self._later: Final[list[tuple[Cause, str, list[Any]]]] = []
        """The ways of continuations that wait again, so that the mode applies to them too."""

    def rules(self) -> list[dict[str, Any]]:
        if not _is_automation(self._block):
            raise Unsupported("expected an automation, with a list of triggers and a list of actions")
        only(self._block, "an automation", *_KEYS)
        if "use_blueprint" in self._block:
            self._blueprint(mapping(self._block["use_blueprint"]))
        else:
            ways = [way for cause, scope in self._causes() for way in self._ways(cause, scope, "action")]
            if ways and all(cause.attributes == START and not _written(do) for cause, _, do in ways):
                raise Unsupported("it only announces Home Assistant's start")
            self._connect(ways)
            self._check_attributes()
        if not self._rules:
            raise Unsupported("it never does anything")
        return self._rules

    def script(self, entity: str) -> list[dict[str, Any]]:
        cause = Cause({"when": str(SCRIPTS / (entity.partition(".")[2],))})
        self._connect(self._ways(cause, self._scope, "sequence"))
        return self._rules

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
            for cause in causes(trigger, scope.entities, scope.extras, scope.variables):
                variables = {
                    **scope.variables,
                    "trigger": PRESENT,
                    "trigger.id": str(trigger["id"]),
                    "trigger.platform": _kind(trigger),
                    **cause.variables,
                }
                inner = replace(scope, variables=variables, lead_s=lead_s, at=cause.attributes.get("at"))
                if "for" not in cause.attributes:
                    inner = replace(inner, fresh=cause.paths(scope.entities))
                yield cause, with_variables(own, inner)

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

    def _ways(self, cause: Cause, scope: Scope, key: str) -> list[tuple[Cause, str, list[Any]]]:
        """Return the test and the steps of each way through the actions."""
        scope = with_variables(self._block.get("variables"), replace(scope, mode=self._mode, owner=slug(self._name)))
        ran = str(RELAYS / (self._name, "ran"))
        own = {"this.entity_id": f"automation.{self._name}", "this.attributes.last_triggered": Computed(ran, "moment")}
        guard = all_hold(self._part("condition"), replace(scope, variables=own | dict(scope.variables)))
        is_last = self._mode != "restart"
        items = [] if guard == FALSE else sequence(self._part(key), scope, is_last=is_last)
        if "last_triggered" in str(self._part("condition")):
            items.insert(0, {"event": {ran: True}})
        return [(cause, test, do) for test, do in self._branches(items, guard)]

    def _branches(self, items: Sequence[Item], guard: str) -> list[tuple[str, list[Any]]]:
        found = (way for part in self._independent(items) for way in self._paths(part, guard, []))
        ways = list(islice(found, MAX_RULES + 1))
        if len(ways) > MAX_RULES:
            raise Unsupported(f"it would need more than {MAX_RULES} rules")
        return [(test, do) for test, do in ways if test != FALSE]

    def _independent(self, items: Sequence[Item]) -> list[Sequence[Item]]:
        """Split off the branches that have nothing to do with the rest, so that their ways do not multiply."""
        if any(isinstance(item, str | Stop) for item in flattened(items)):
            return [items]
        plain = [item for item in items if not isinstance(item, Branch)]
        parts: list[Sequence[Item]] = [plain, *([item] for item in items if isinstance(item, Branch))]
        writes = [_written(part) | self._called(part) for part in parts]
        for index, part in enumerate(parts):
            others = set[str]().union(*writes[:index], *writes[index + 1 :])
            if others & (writes[index] | self._read(list(flattened(part)))):
                return [items]
        return parts

    def _called(self, items: Sequence[Item]) -> set[str]:
        """Return the paths of the entities that these steps have Home Assistant act on."""
        events = [item.get("event", {}) for item in flattened(items) if isinstance(item, dict)]
        calls = [data for event in events for path, data in event.items() if path.startswith(f"{CALLS}.")]
        named = tuple(f"{one}." for data in calls for one in re.findall(r"\w+\.\w+", str(data.get("entity_id"))))
        paths = self._scope.entities.paths.items() if named else ()
        return {str(path) for entity, path in paths if f"{entity}.".startswith(named)}

    def _is_press(self, path: str) -> bool:
        source = self._scope.entities.tree.sources.get(Path.parse(path))
        return source is not None and source.kind == "button"

    def _read(self, items: Sequence[Item]) -> set[str]:
        tests = [test for item in items if isinstance(item, Branch) for test, _ in item.options]
        paths = map(str, self._scope.entities.paths_in(" ".join([*tests, *_expressions(items)])).values())
        return {one for path in paths for one in self._scope.extras.watched.get(path, [path])}

    def _paths(self, items: Sequence[Item], test: str, done: list[Item]) -> Iterator[tuple[str, list[Any]]]:
        done = list(done)
        for index, item in enumerate(items):
            if isinstance(item, Stop):
                break
            read = self._read([item])
            since_delay = list(takewhile(lambda one: not isinstance(one, str), reversed(done)))
            if read and (stale := read & _written(since_delay)):
                raise Unsupported(f"it reads {min(stale)} right after setting it")
            if read and (stale := read & self._called(since_delay)):
                raise Unsupported(f"it reads {min(stale)} right after a service of Home Assistant has changed it")
            for path in filter(self._is_press, _written([item]) if isinstance(item, dict) else ()):
                if path in _written(since_delay):  # the second write would replace the first
                    raise Unsupported(f"it presses {path} twice without a delay")
            if isinstance(item, Branch) and waits(done):
                done.append(self._continuation(items[index:]))
                break
            if isinstance(item, Branch):
                for number, (own, body) in enumerate(item.options):
                    goes_on_at = index if isinstance(item, Loop) and number == 0 else index + 1
                    if (both := all_of([test, own])) != FALSE:
                        yield from self._paths([*body, *items[goes_on_at:]], both, done)
                return
            done.append(item)
        yield test, merged(done)

    def _continuation(self, items: Sequence[Item]) -> dict[str, Any]:
        """Add the rules for a branch after a delay, and return the step that triggers them."""
        if len(self._continuations) > MAX_RULES:
            raise Unsupported(f"it would need more than {MAX_RULES} rules")
        path = next((path for known, path in self._continuations if known == items), None)
        if path is None:
            path = self._new_relay()
            self._continuations.append((items, path))
            for test, do in self._branches(items, TRUE):
                if waits(do):
                    self._later.append((Cause({"when": path}), test, do))
                elif do:
                    self._add({"when": path}, test, do)
        return {"event": {path: True}}

    def _connect(self, ways: list[tuple[Cause, str, list[Any]]]) -> None:
        """Add the rules. While one of them waits, the mode applies to all."""
        has_delay = any(waits(do) for _, _, do in ways)
        if not (has_delay and self._mode == "restart"):  # or else a run that does nothing ends the one before
            ways = [way for way in ways if way[2]]
        if len(ways) + len(self._later) > MAX_RULES:
            raise Unsupported(f"it would need more than {MAX_RULES} rules")
        if self._later or (len(ways) > 1 and has_delay):
            shared = ways[0][2]
            if not self._later and all(do == shared for _, _, do in ways):
                relay = self._relay(TRUE, shared)
                ways = [(cause, test, relay) for cause, test, _ in ways]
            elif self._mode == "single":
                path = RELAYS / (self._name, "busy")
                idle = f"not {self._scope.boolean(path)}"
                begin = {str(path): True}
                end = {str(path): False}
                ways = [(cause, all_of([idle, test]), do) for cause, test, do in ways] + self._later
                ways = [(cause, test, merged([begin, *do, end]) if waits(do) else do) for cause, test, do in ways]
            elif self._mode == "restart":
                ways += self._later
                ways = [(cause, test, self._until_next(do, n)) for n, (cause, test, do) in enumerate(ways, 1)]
            else:
                raise Unsupported(f"a delay in one of several branches is not supported in mode {self._mode}")
        for way in ways:
            self._way(*way)

    def _until_next(self, do: list[Any], number: int) -> list[Any]:
        """Note which way was taken last, and let the steps after a delay act only if it is still this one."""
        path = RELAYS / (self._name, "last")
        is_last = f"{self._scope.boolean(path)} == {number}"
        steps: list[Item] = [{str(path): number}]
        for is_delay, group in groupby(do, lambda step: isinstance(step, str)):
            own = [step for step in group if step]
            steps += self._relay(is_last, own) if own and not is_delay and waits(steps) else own
        return merged(steps)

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
        if _uses_trigger(test, do):
            raise Unsupported("the data of one of several triggers is not supported together with a delay")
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
        """Stand in for the blueprint that comes with Home Assistant, whose file people seldom keep."""
        inputs = mapping(blueprint.get("input"))
        motion = self._scope.entities.name(entity_ids(inputs.get("motion_entity"))[0])
        lights = [str(self._scope.entities.path(one)) for one in targets(mapping(inputs.get("light_target")))]
        linger = duration(seconds(inputs.get("no_motion_wait", 120)))
        self._held.update(lights)
        self._add({"while": motion, "linger": linger}, TRUE, [dict.fromkeys(lights, True)])
        self._rules[-1]["else"] = dict.fromkeys(lights, False)
