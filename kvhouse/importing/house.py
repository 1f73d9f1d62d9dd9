"""Makes the files of a house, and a report, from the folder of a Home Assistant. Pure.

The files pass the checks of ``kv plan``: an entity or an automation with a mistake is left out, with that reason.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Collection, Hashable, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path as FilePath
from typing import Any, Final

from kvagents.framework.toolbox.moved_in import REPORT, UNCONNECTED
from kvagents.rules.home_assistant.automation import automations_in
from kvagents.rules.home_assistant.definitions import HELPERS, sections
from kvagents.rules.home_assistant.entities import EntityPoint
from kvagents.rules.home_assistant.house import ImportedHouse, house_of
from kvagents.rules.home_assistant.ownership import leave_shared_helpers, remaining_users
from kvagents.rules.home_assistant.storage import NEWER
from kvhouse.files.compiling import compile_house
from kvhouse.files.errors import Invalid, Where
from kvhouse.files.folder import merge
from kvhouse.importing.draft import STATE, Draft, Entity
from kvhouse.importing.esphome import add_esphome
from kvhouse.importing.gaps import Gaps, knx_attributes
from kvhouse.importing.knx import add_knx
from kvhouse.importing.modbus import add_modbus, leave_written_hubs
from kvhouse.importing.mqtt import add_mqtt
from kvhouse.importing.report import Outcome, report_text
from kvhouse.importing.source import Source
from kvhouse.importing.writing import File
from kvhouse.planning.applying import MAX_CHANGES
from kvhouse.planning.checks import Checked, check
from kvnode.core.path import Path
from kvnode.model.device_model.functions import FUNCTIONS

_SECTIONS: Final = {"knx": "KNX", "modbus": "Modbus", "mqtt": "MQTT"}
_TAKEN: Final = {*_SECTIONS, *HELPERS, "homeassistant", "automation", "scene", "script", "group", "esphome", "person"}
_ADVICE: Final = {
    r"run the hass agent with --allow \S+": "allow it for hass in house.yaml, and import it with kv rules import",
    r"; --turned-off imports it anyway": "",
    r"; --allow \S+ keeps it": "",
}
"""The translator's advice names options of other commands. This replaces it."""
Files = dict[str, File]


@dataclass(frozen=True, slots=True)
class Imported:
    """The `texts` of the files by name, the report among them, and the parts of that report.

    `command` connects what stays in Home Assistant, if anything does. `secrets` are not among the texts.
    """

    texts: dict[str, str]
    counts: dict[str, int]
    to_do: list[str]
    left: list[str]
    differences: list[str]
    outcome: Outcome
    command: str | None
    secrets: Mapping[str, Any]
    secret_files: Mapping[str, bytes] = field(default_factory=dict)


def import_house(source: Source, location: Mapping[str, Any], zone: str, folder: FilePath | None = None) -> Imported:
    """Convert a Home Assistant into the house at `folder`. Raises Invalid.

    `location` overrides its ``zone`` and ``place``, and `zone` is the fallback.
    """
    staying_hubs: dict[str, str] = {}
    while True:
        imported = _import_once(Draft(source, staying_hubs=staying_hubs), location, zone, folder)
        if imported is not None:
            return imported


def _leaves_more(draft: Draft, rules: ImportedHouse, refused: Mapping[Hashable, str]) -> bool:
    """Leave the helpers and hubs to Home Assistant that it still uses. Returns True if there are new ones."""
    folder = draft.source.folder
    translations = [replace(one, rules={}) if _refusal(one.rules, refused) else one for one in rules.automations]
    remaining = remaining_users(zip(automations_in(folder.config) or [], translations, strict=True), folder.definitions)
    has_new_helpers = leave_shared_helpers(remaining, rules.entities, folder.definitions)
    return leave_written_hubs(remaining, draft.staying_hubs) or has_new_helpers


def _import_once(draft: Draft, location: Mapping[str, Any], zone: str, folder: FilePath | None) -> Imported | None:
    """Return None if more has to stay in Home Assistant than this attempt assumed."""
    source = draft.source
    for add in (add_knx, add_modbus, add_mqtt, add_esphome):
        add(draft)
    if "zone" not in {**source.folder.definitions.location, **location}:
        draft.to_do.append(f"In house.yaml, check the time zone: {zone} is that of this machine.")
        location = {"zone": zone, **location}
    if not all(entity.id.isascii() for entity in draft.entities):
        draft.to_do.append("Automations cannot find names in other scripts than Latin: import with .storage present.")
    refused: dict[Hashable, str] = {}
    devices = _accepted(lambda: _device_files(draft, {}, refused), refused)
    draft.entities = [entity for entity in draft.entities if entity.id not in refused]
    unread = {one.path_of(part) for one in draft.entities for part in one.parts if part.binding.get("read") is False}
    has_knx = "knx" in draft.agents and "knx" not in refused
    rules = house_of(source.folder, _points(draft), devices.survey.points, location, unread=unread, has_knx=has_knx)
    if has_knx:
        draft.agents["knx"] |= knx_attributes(rules, draft.agents["knx"])
    gaps = Gaps(draft, rules, "." if folder is None else str(folder.absolute()))

    def files(unprovided: Collection[Path]) -> Files:
        own = _device_files(draft, rules.settings, refused, gaps)
        return own | _gap_files(gaps, unprovided, refused) | _rule_files(rules, refused)

    whole = _accepted(lambda: files(()), refused)
    if _leaves_more(draft, rules, refused):
        return None
    unprovided = {use.target for use, _ in whole.survey.unprovided(whole.house.values) if isinstance(use.target, Path)}
    texts = {name: file.text() for name, file in files(unprovided).items()}
    house = compile_house(merge(texts))
    if len(house.entries) > MAX_CHANGES:
        draft.to_do.append(f"One apply holds {MAX_CHANGES} of these {len(house.entries)} entries: apply them in parts.")
    draft.to_do += [warning for warning in check(house).warnings if not _is_about_a_gap(warning, gaps)]
    return _with_report(texts, draft, rules, gaps, refused)


def _is_about_a_gap(warning: str, gaps: Gaps) -> bool:
    """The report has its own words for these."""
    lacks_kind = any(f"{path} has no kind" in warning for path in (*gaps.awaited, *gaps.board_values))
    return lacks_kind or UNCONNECTED in warning or "no channel takes" in warning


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


def _device_files(
    draft: Draft, settings: Mapping[str, Any], refused: Mapping[Hashable, str], gaps: Gaps | None = None
) -> Files:
    house = File("yaml-language-server: $schema=house.schema.json")
    house.add_setting("zone", settings.get("zone", "UTC"))
    house.add_setting("trial", True, "Nothing is switched until you hand it over: see kv trial report.")
    house.add("agents", "series", {"pattern": "home.#"}, comment="Records all values, for plots.")
    if "place" in settings:
        house.add("agents", "rules", {"place": settings["place"]})
    for key, attributes in draft.agents.items():
        if key not in refused:
            house.add("agents", key, attributes, key)
    if gaps is not None and gaps.command is not None:
        house.add("agents", "hass", {}, comment="Connects what stays in Home Assistant.")
    if gaps is not None and gaps.services:
        comment = "The services of Home Assistant that the rules may call."
        house.add("hosts", "house", {"hass": {"allow": gaps.services}}, comment=comment)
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
            key = str(entity.path_of(part))
            value = own | {part.agent: part.binding}
            if entity.section == "mqtt" and len(entity.parts) > 1:
                file.add_sharing(key, value, entity.id, shared={"entity": entity.parts[0].binding["entity"]})
            else:
                file.add("values", key, value, entity.id)
    for entity in entities:
        for part in (part for part in entity.parts if part.is_write_only):
            path, root = entity.path_of(part), "knx.house" if part.agent == "knx" else part.agent
            kind = {"kind": part.own["kind"]} if "kind" in part.own else {}
            entry = {"src": f"{path}.set", "state": str(path), **kind, **part.binding}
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


def _gap_files(gaps: Gaps, unprovided: Collection[Path], refused: Mapping[Hashable, str]) -> Files:
    boards = File("The ESPHome boards, and those of their values that the rules use.")
    for path, value in gaps.board_values.items():
        if str(path) not in refused:
            boards.add("values", str(path), value, str(path))
    missing = File(f"These values have no device yet. {REPORT} has the command that connects them.")
    for path in sorted({*unprovided, *gaps.awaited}, key=str):
        missing.add("values", str(path), gaps.awaited.get(path, {}) if str(path) not in refused else {}, str(path))
    return {name: file for name, file in {"esphome.yaml": boards, UNCONNECTED: missing}.items() if file.owners}


def _refusal(names: Collection[str], refused: Mapping[Hashable, str]) -> str | None:
    """Return the reason why ``kv plan`` would refuse one of an automation's rules."""
    return next((refused[f"rule {name}"] for name in names if f"rule {name}" in refused), None)


def _rule_files(rules: ImportedHouse, refused: Mapping[Hashable, str]) -> Files:
    helpers = File("Helpers and scenes. People and rules set these values.")
    for path, value in rules.values.items():
        if path not in refused:
            helpers.add("values", path, value, path)
    automations = File("Automations, scripts and scenes.")
    written: set[str] = set()
    for one in (*rules.automations, *rules.scenes):
        if _refusal(one.rules, refused) is not None:
            continue
        for index, (name, rule) in enumerate(one.rules.items()):
            if name not in written:  # automations share scripts and timers
                written.add(name)
                automations.add_rule(name, rule, f"rule {name}", "" if index else one.title)
    return {name: file for name, file in {"helpers.yaml": helpers, "rules.yaml": automations}.items() if file.owners}


def _with_report(
    texts: dict[str, str], draft: Draft, rules: ImportedHouse, gaps: Gaps, refused: Mapping[Hashable, str]
) -> Imported:
    translations = (*rules.automations, *rules.scenes)
    automations = [one for one in rules.automations if one.rules and _refusal(one.rules, refused) is None]
    outcome, tasks = gaps.judge(automations)
    outcome.left_out = [one.title for one in rules.automations if not one.rules or _refusal(one.rules, refused)]
    counts = {f"{section} entities": count for section, count in Counter(one.section for one in draft.entities).items()}
    counts |= {"ESPHome boards": len(draft.board_labels)} if draft.board_labels else {}
    counts |= {"helpers and scenes": len(rules.values.keys() - refused.keys()), "automations": len(automations)}
    to_do = [*tasks, *draft.to_do]
    if used := draft.source.used_secrets & draft.source.secrets.keys():
        to_do.append(
            f"Before you publish the files: they have the addresses {', '.join(sorted(used))} of secrets.yaml."
        )
    warnings = draft.source.folder.warnings
    to_do += [f"{warning}." for warning in warnings if NEWER in warning]
    to_do += gaps.trial_tasks()

    left = [("a file", warning) for warning in warnings if NEWER not in warning]
    left += [_subject_and_reason(line) for line in draft.left]
    left += [(str(name), why) for name, why in refused.items() if not str(name).startswith("rule ")]
    left += [(one.title, why) for one in translations if (why := _refusal(one.rules, refused))]
    left += rules.left
    others = {domain for domain, _ in sections(draft.source.folder.config)}
    others |= {str(one.get("domain")) for one in draft.source.integrations}
    if others := others - _TAKEN:
        left.append((", ".join(sorted(others)), "other integrations, whose entities kv hass adopt can bring in"))
    differences = [(entity.id, note) for entity in draft.entities for note in entity.notes]
    differences += [*rules.notes, *((one.title, note) for one in (*automations, *rules.scenes) for note in one.notes)]
    staying = list(draft.source.folder.definitions.staying.items())
    staying += [(f"the Modbus hub {hub}", reason) for hub, reason in draft.staying_hubs.items()]
    left = _for_a_house(left)
    differences = _for_a_house(differences)
    texts = texts | {REPORT: report_text(outcome, counts, to_do, left, differences, staying)}
    lines = [[f"{subject}: {reason}" for subject, reason in pairs] for pairs in (left, differences)]
    return Imported(texts, counts, to_do, lines[0], lines[1], outcome, gaps.command, draft.secrets, draft.secret_files)


def _for_a_house(reasons: list[tuple[str, str]]) -> list[tuple[str, str]]:
    for pattern, advice in _ADVICE.items():
        reasons = [(subject, re.sub(pattern, advice, reason)) for subject, reason in reasons]
    return reasons


def _subject_and_reason(line: str) -> tuple[str, str]:
    """Split a line such as ``knx: light.hall: its reason``."""
    section, _, rest = line.partition(": ")
    name, colon, reason = rest.partition(": ")
    return (f"{section}: {name}", reason) if colon else (section, rest)
