"""The helpers, scenes and automations of a Home Assistant as the ``values`` and ``rules`` of a house file."""

from __future__ import annotations

from collections.abc import Container, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from kvagents.framework import Config
from kvagents.framework.toolbox.moved_in import HOME
from kvagents.rules.checking.checks import read_plan
from kvagents.rules.home_assistant.automation import Translation, automations_in, translate
from kvagents.rules.home_assistant.checking import accepted, entries_for
from kvagents.rules.home_assistant.entities import Entities, EntityPoint, TreeFacts
from kvagents.rules.home_assistant.folder import Folder
from kvagents.rules.home_assistant.needs import Need, Usage, needs_of
from kvagents.rules.home_assistant.syntax import Unsupported, is_number, listed, number, require_readable
from kvagents.rules.parsing.rule import Write
from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.model.literals import Domain, Misfit
from kvnode.model.sources import Source

ROOT: Final = Path(("agent", "rules", "house"))
_HELPER_KINDS: Final = {
    "input_boolean": "switch",
    "input_select": "choice",
    "input_text": "text",
    "input_button": "button",
    "input_datetime": "time_of_day",
    "counter": "count",
    "timer": "text",
    "schedule": "week",
}


@dataclass(slots=True)
class ImportedHouse:
    """The sections of a house file, and a report. `settings` are the attributes of the rules agent."""

    values: dict[str, dict[str, Any]] = field(default_factory=dict)
    rules: dict[str, dict[str, Any]] = field(default_factory=dict)
    settings: dict[str, Any] = field(default_factory=dict)
    automations: Sequence[Translation] = ()
    scenes: Sequence[Translation] = ()
    left: list[tuple[str, str]] = field(default_factory=list)
    """The title of each helper, scene and automation that was left out, with the reason."""
    unconnected: dict[Path, Need] = field(default_factory=dict)
    """The need of each path that the rules use, and that nothing writes, obeys or delivers."""
    usages: dict[str, Usage] = field(default_factory=dict)
    """The paths that each rule uses."""
    notifiers: set[Path] = field(default_factory=set)
    """The paths of the messages that a service of Home Assistant can deliver."""
    notes: list[tuple[str, str]] = field(default_factory=list)
    """Helpers that differ from their originals, and how."""
    entities: Sequence[str] = ()
    """The entities and attributes that the rules use."""


def house_of(
    folder: Folder,
    adopted: Mapping[str, Mapping[str, EntityPoint]],
    sources: Mapping[Path, Source],
    location: Mapping[str, Any],
    *,
    unread: Container[Path] = (),
    has_knx: bool = False,
) -> ImportedHouse:
    """Translate a folder for a house whose points have these `sources`.

    `adopted` has the parts of each entity among them. `location` overrides the folder's ``zone`` and ``place``.
    """
    definitions = folder.definitions
    parts = {entity: dict(points) for entity, points in adopted.items()}
    scenes = {f"activate {scene}": HOME / tuple(scene.split(".")) for scene in definitions.scenes}
    tree = TreeFacts(sources, parts, dict(definitions.registry), unread=unread, has_knx=has_knx)
    entities = Entities(scenes, (), tree, definitions)
    house = ImportedHouse(settings={**definitions.location, **location})
    for helper in definitions.helpers:
        try:
            if definitions.moves(helper) and not entities.is_bound(helper):
                house.values[str(entities.path(helper))] = helper_value(helper, entities)
        except (Unsupported, Misfit) as error:
            house.left.append((helper, str(error)))
    automations = automations_in(folder.config) or []
    given = [*automations, *map(_scene_automation, definitions.scenes)]
    declared = {SOURCES / path: source.value() for path, source in sources.items()}
    declared |= {ABOUT / Path.parse(path): value for path, value in house.values.items()}
    own = {ROOT: house.settings}
    translations = accepted(translate(given, entities), Config(ROOT, {}, declared), own)
    house.automations, house.scenes = translations[: len(automations)], translations[len(automations) :]
    house.rules = {name: rule for one in translations for name, rule in one.rules.items()}
    house.left += [(one.title, one.problem) for one in translations if one.problem]

    plan = read_plan(Config(ROOT, own | entries_for(ROOT, translations), declared))
    house.usages = {rule.name: Usage.of([rule], house.rules) for rule in plan.bindings.values()}
    needs = needs_of(translations, Usage.of(plan.bindings.values(), house.rules), (), entities, {}, adopts_helpers=True)
    house.unconnected, house.notifiers = needs.gaps, entities.notifiers
    house.entities = list(needs.paths)
    for path, value in needs.values.items():
        house.values.setdefault(str(path), {} if value is None else {"initial": value})
    _add_steps(house, entities, [write for rule in plan.bindings.values() for write in rule.writes])
    buttons = [path for path, scene in zip(scenes.values(), house.scenes, strict=True) if scene.rules]
    house.values |= {str(path): {"kind": "button"} for path in buttons}
    return house


def _scene_automation(scene: str) -> dict[str, Any]:
    """Return an automation that activates a scene on an event at the scene's path."""
    trigger = {"trigger": "event", "event_type": f"activate {scene}"}
    return {"alias": scene, "triggers": trigger, "actions": {"scene": scene}}


def _add_steps(house: ImportedHouse, entities: Entities, writes: Sequence[Write]) -> None:
    """Give each number its step, unless a rule may set it in between, which Home Assistant allows."""
    for helper, given in entities.definitions.helpers.items():
        value = house.values.get(str(entities.paths.get(helper)))
        if value is None:
            continue
        if helper.startswith("input_text.") and (rules := sorted(given.keys() & {"min", "max", "pattern"})):
            house.notes.append((helper, f"it takes any text, without its {' and '.join(rules)}"))
        if not helper.startswith("input_number.") or not is_number(step := given.get("step", 1)):
            continue
        numbers = [value.get("initial"), *(write.value for write in writes if write.path == entities.paths[helper])]
        domain = Domain(min=value.get("min"), step=number(step))
        if number(step) > 0 and all(_fits(domain, one) for one in numbers if one is not None):
            value["step"] = number(step)
        else:
            house.notes.append(
                (helper, "it takes numbers between its steps, because a rule or its last value needs that")
            )


def _fits(domain: Domain, value: Any) -> bool:
    try:
        return isinstance(value, int | float) and domain.fit(value) is not None
    except Misfit:
        return False


def helper_value(helper: str, entities: Entities) -> dict[str, Any]:
    """Return the description of a helper, with its initial value. Raises Unsupported and Misfit."""
    given = entities.definitions.helpers[helper]
    require_readable(given)
    if entities.definitions.has_date(helper):
        raise Unsupported("a helper with a date is not supported")
    options = tuple(map(str, listed(given.get("options"))))
    value = {
        "kind": _HELPER_KINDS.get(helper.partition(".")[0]),
        "name": str(given.get("name") or "") or None,
        "unit": str(given.get("unit_of_measurement") or "") or None,
        "options": list(options) or None,
        **(_limits(given) if helper.startswith(("input_number.", "counter.")) else {}),
        "initial": Domain(options=options).fit(entities.definitions.initial(helper)),
    }
    if value["kind"] == "week" and value["initial"] is None:
        raise Unsupported("a schedule is supported only with times in whole minutes")
    return {key: item for key, item in value.items() if item is not None}


def _limits(given: Mapping[str, Any]) -> dict[str, float]:
    limits = {key: given.get(key, given.get(f"{key}imum")) for key in ("min", "max")}
    return {key: number(limit) for key, limit in limits.items() if limit is not None}
