"""Makes the files of a house, and a report, from the folder of a Home Assistant. Pure.

The files pass the checks of ``kv plan``: an entity or an automation with a mistake is left out, with that reason.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Hashable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from kvagents.rules.home_assistant.definitions import HELPERS, sections
from kvagents.rules.home_assistant.entities import EntityPoint
from kvagents.rules.home_assistant.house import ImportedHouse, house_of
from kvhouse.applying import MAX_CHANGES
from kvhouse.checks import Checked, check
from kvhouse.compiling import compile_house
from kvhouse.errors import Invalid, Where
from kvhouse.folder import merge
from kvhouse.importing.draft import STATE, Draft, Entity
from kvhouse.importing.knx import add_knx
from kvhouse.importing.modbus import add_modbus
from kvhouse.importing.mqtt import add_mqtt
from kvhouse.importing.source import Source
from kvhouse.importing.writing import File
from kvnode.core.path import Path
from kvnode.data._devices.functions import FUNCTIONS

REPORT: Final = "import-report.txt"
_SECTIONS: Final = {"knx": "KNX", "modbus": "Modbus", "mqtt": "MQTT"}
_TAKEN: Final = {*_SECTIONS, *HELPERS, "homeassistant", "automation", "scene", "script", "group"}

Files = dict[str, File]


@dataclass(frozen=True, slots=True)
class Imported:
    """The `texts` of the files by name, the report among them, and the parts of that report."""

    texts: dict[str, str]
    counts: dict[str, int]
    to_do: list[str]
    left: list[str]
    differences: list[str]


def import_house(source: Source, location: Mapping[str, Any], zone: str) -> Imported:
    """Convert a folder. `location` overrides its ``zone`` and ``place``, and `zone` is the fallback. Raises Invalid."""
    draft = Draft(source)
    for add in (add_knx, add_modbus, add_mqtt):
        add(draft)
    if "zone" not in {**source.folder.definitions.location, **location}:
        draft.to_do.append(f"In house.yaml, check the time zone: {zone} is that of this machine.")
        location = {"zone": zone, **location}
    if not all(entity.id.isascii() for entity in draft.entities):
        draft.to_do.append("Automations cannot find names in other scripts than Latin: import with .storage present.")
    refused: dict[Hashable, str] = {}
    devices = _accepted(lambda: _device_files(draft, {}, refused), refused)
    draft.entities = [entity for entity in draft.entities if entity.id not in refused]
    rules = house_of(source.folder, _points(draft), devices.survey.points, location)

    def files(unconnected: Collection[Path]) -> Files:
        return _device_files(draft, rules.settings, refused) | _rule_files(rules, unconnected, refused)

    whole = _accepted(lambda: files(()), refused)
    unprovided = whole.survey.unprovided(whole.house.values)
    unconnected = {use.target for use, _ in unprovided if isinstance(use.target, Path)}
    texts = {name: file.text() for name, file in files(unconnected).items()}
    house = compile_house(merge(texts))
    if len(house.entries) > MAX_CHANGES:
        draft.to_do.append(f"One apply holds {MAX_CHANGES} of these {len(house.entries)} entries: apply them in parts.")
    return _with_report(texts, draft, rules, refused, check(house).warnings)


def _accepted(lay_out: Callable[[], Files], refused: dict[Hashable, str]) -> Checked:
    """Check the files until they pass. The owner of each mistake is added to `refused`, which `lay_out` heeds."""
    while True:
        files = lay_out()
        try:
            return check(compile_house(merge({name: file.text() for name, file in files.items()})), is_complete=False)
        except Invalid as error:
            owners = {Where(name, at).says(""): owner for name in files for at, owner in files[name].owners.items()}
            count = len(refused)
            for line in error.lines:
                words = line.split(": ")
                if (owner := owners.get(": ".join(words[:2]))) is not None:
                    refused.setdefault(owner, ": ".join(words[3:]))
            if len(refused) == count:
                raise


def _device_files(draft: Draft, settings: Mapping[str, Any], refused: Mapping[Hashable, str]) -> Files:
    house = File("yaml-language-server: $schema=house.schema.json")
    house.add_setting("zone", settings.get("zone", "UTC"))
    house.add("agents", "series", {"pattern": "home.#"}, comment="Records all values, for plots.")
    if "place" in settings:
        house.add("agents", "rules", {"place": settings["place"]})
    for key, attributes in draft.agents.items():
        if key not in refused:
            house.add("agents", key, attributes, key)
    files = {"house.yaml": house}
    for section, title in _SECTIONS.items():
        if entities := [one for one in draft.entities if one.section == section and one.id not in refused]:
            files[f"{section}.yaml"] = _entity_file(f"The devices on {title}.", entities)
    return files


def _entity_file(heading: str, entities: list[Entity]) -> File:
    file = File(heading)
    for entity in entities:
        if not any(part.name == STATE and not part.is_write_only for part in entity.parts):
            domain = entity.id.partition(".")[0]
            is_parent = domain in FUNCTIONS and all(part.name != STATE for part in entity.parts)
            file.add("values", str(entity.path), ({"kind": domain} if is_parent else {}) | entity.about, entity.id)
        for part in (part for part in entity.parts if not part.is_write_only):
            about = entity.about if part.name == STATE else {}
            own = dict(sorted((part.own | about).items(), key=lambda item: item[0] == "set"))
            file.add("values", str(entity.path_of(part)), own | {part.agent: part.binding}, entity.id)
        if entity.section == "mqtt" and len(entity.parts) > 1:
            file.share(entity.id, entity.parts[0].binding["entity"], len(entity.parts))
    for entity in entities:
        for part in (part for part in entity.parts if part.is_write_only):
            path, root = entity.path_of(part), "knx.house" if part.agent == "knx" else part.agent
            entry = {"src": f"{path}.set", "state": str(path), "kind": part.own["kind"], **part.binding}
            file.add("entries", f"agent.{root}.{'-'.join(map(str, path))}", entry, entity.id)
    return file


def _points(draft: Draft) -> dict[str, dict[str, EntityPoint]]:
    """Return the parts of each entity, as automations know them."""
    degrees = draft.source.folder.definitions.degrees
    points: dict[str, dict[str, EntityPoint]] = {}
    for entity in draft.entities:
        for part in entity.parts:
            is_main = part.name == "position" and entity.id.startswith("cover.")
            unit = degrees if degrees and part.own.get("kind") in ("temperature", "setpoint") else part.shown_unit
            points.setdefault(entity.id, {})[STATE if is_main else part.name] = EntityPoint(entity.path_of(part), unit)
    return points


def _rule_files(rules: ImportedHouse, unconnected: Collection[Path], refused: Mapping[Hashable, str]) -> Files:
    helpers = File("Helpers and scenes. People and rules set these values.")
    for path, value in rules.values.items():
        if path not in refused:
            helpers.add("values", path, value, path)
    missing = File("The rules use these values, but their devices are not connected yet. Give each one an agent.")
    for unprovided in sorted(unconnected, key=str):
        missing.add("values", str(unprovided), {})
    automations = File("Automations and scenes.")
    for one in (*rules.automations, *rules.scenes):
        owner = f"rule {next(iter(one.rules), '')}"
        for index, (name, rule) in enumerate(one.rules.items() if owner not in refused else ()):
            automations.add_rule(name, rule, owner, "" if index else one.title)
    files = {"helpers.yaml": helpers, "unconnected.yaml": missing, "rules.yaml": automations}
    return {name: file for name, file in files.items() if file.owners}


def _with_report(
    texts: dict[str, str], draft: Draft, rules: ImportedHouse, refused: Mapping[Hashable, str], warnings: list[str]
) -> Imported:
    automations = [one for one in rules.automations if one.rules and f"rule {next(iter(one.rules))}" not in refused]
    counts = {f"{section} entities": count for section, count in Counter(one.section for one in draft.entities).items()}
    counts |= {"helpers and scenes": len(rules.values.keys() - refused.keys()), "automations": len(automations)}
    to_do = [*draft.to_do, *warnings]
    if used := draft.source.used_secrets & draft.source.secrets.keys():
        to_do.append(
            f"Before you publish the files: they have the addresses {', '.join(sorted(used))} of secrets.yaml."
        )
    to_do += [f"{path}: {advice.partition(', or name its path')[0]}" for path, advice in rules.unconnected.items()]
    left = [*draft.source.folder.warnings, *draft.left, *(f"{name}: {why}" for name, why in refused.items())]
    left += [f"{title}: {why}" for title, why in rules.left]
    others = {domain for domain, _ in sections(draft.source.folder.config)}
    others |= {str(one.get("domain")) for one in draft.source.integrations}
    if others := others - _TAKEN:
        left.append(f"other integrations, whose entities kv hass adopt can bring in: {', '.join(sorted(others))}")
    differences = [f"{entity.id}: {note}" for entity in draft.entities for note in entity.notes]
    differences += [f"{one.title}: {note}" for one in (*automations, *rules.scenes) for note in one.notes]
    parts = {
        "Imported": [f"{what}: {count}" for what, count in counts.items()],
        "To do": to_do,
        "Left out": left,
        "Imported with a difference": differences,
    }
    blocks = [
        "\n  ".join([title, *(" ".join(line.split()) for line in lines)]) for title, lines in parts.items() if lines
    ]
    return Imported(texts | {REPORT: "\n\n".join(blocks) + "\n"}, counts, to_do, left, differences)
