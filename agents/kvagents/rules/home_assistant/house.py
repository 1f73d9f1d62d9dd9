"""The helpers, scenes and automations of a Home Assistant as the ``values`` and ``rules`` of a house file."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from kvagents.framework import Config
from kvagents.rules.checks import read_plan
from kvagents.rules.home_assistant.automation import Translation, automations_in, translate
from kvagents.rules.home_assistant.checking import accepted, entries_for
from kvagents.rules.home_assistant.entities import HOME, Entities, EntityPoint, TreeFacts
from kvagents.rules.home_assistant.folder import Folder
from kvagents.rules.home_assistant.needs import Usage, needs_of
from kvagents.rules.home_assistant.syntax import Unsupported, listed, require_readable
from kvnode.core.path import Path
from kvnode.data.about import ABOUT
from kvnode.data.literals import Domain, Misfit
from kvnode.data.sources import SOURCES, Source

ROOT: Final = Path(("agent", "rules", "house"))
_HELPER_KINDS: Final = {
    "input_boolean": "switch",
    "input_select": "choice",
    "input_text": "text",
    "input_button": "button",
    "input_datetime": "time_of_day",
    "counter": "count",
    "timer": "text",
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
    unconnected: dict[Path, str] = field(default_factory=dict)
    """Advice for each path that the rules use, and that nothing writes, obeys or delivers."""


def house_of(
    folder: Folder,
    adopted: Mapping[str, Mapping[str, EntityPoint]],
    sources: Mapping[Path, Source],
    location: Mapping[str, Any],
) -> ImportedHouse:
    """Translate a folder for a house whose points have these `sources`.

    `adopted` has the parts of each entity among them. `location` overrides the folder's ``zone`` and ``place``.
    """
    definitions = folder.definitions
    parts = {entity: dict(points) for entity, points in adopted.items()}
    scenes = {f"activate {scene}": HOME / tuple(scene.split(".")) for scene in definitions.scenes}
    entities = Entities(scenes, (), TreeFacts(sources, parts, dict(definitions.registry)), definitions)
    house = ImportedHouse(settings={**definitions.location, **location})
    for helper in definitions.helpers:
        try:
            if not entities.is_bound(helper):
                house.values[str(entities.path(helper))] = _helper_value(helper, entities)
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
    needs = needs_of(translations, Usage.of(plan.bindings.values(), house.rules), (), entities, {})
    house.unconnected = needs.unconnected
    for path, value in needs.values.items():
        house.values.setdefault(str(path), {"initial": value})
    buttons = [path for path, scene in zip(scenes.values(), house.scenes, strict=True) if scene.rules]
    house.values |= {str(path): {"kind": "button"} for path in buttons}
    return house


def _scene_automation(scene: str) -> dict[str, Any]:
    """Return an automation that activates a scene on an event at the scene's path."""
    trigger = {"trigger": "event", "event_type": f"activate {scene}"}
    return {"alias": scene, "triggers": trigger, "actions": {"scene": scene}}


def _helper_value(helper: str, entities: Entities) -> dict[str, Any]:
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
        "initial": Domain(options=options).fit(entities.definitions.initial(helper)),
    }
    return {key: item for key, item in value.items() if item is not None}
