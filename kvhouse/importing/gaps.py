"""Finds what the imported rules still lack, who can supply it, and so which automations work. Pure."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from kvagents.framework.toolbox.moved_in import HOME
from kvagents.hass.adopted.parts import PARTS
from kvagents.rules.home_assistant.automation import Translation
from kvagents.rules.home_assistant.definitions import DEFAULT_HOST
from kvagents.rules.home_assistant.house import ImportedHouse
from kvagents.rules.home_assistant.needs import Need
from kvagents.rules.home_assistant.scope import CALLS, KNX_EVENT, KNX_SEND
from kvhouse.importing.draft import Draft
from kvhouse.importing.esphome import board_value
from kvhouse.importing.report import Outcome
from kvnode.core.path import Path
from kvnode.data.text.plural import counted

USUAL_URL: Final = f"http://{DEFAULT_HOST}:8123"
"""For a folder that names no port. Each release that can default to port 80 writes it to ``.storage/http``."""
_NOT_DEVICES: Final = ("script", "scene", "update")
"""Domains whose entities are adopted only if a rule uses them."""


def knx_attributes(rules: ImportedHouse, bus: Mapping[str, Any]) -> dict[str, Any]:
    """Return the ``events`` and ``sends`` that the rules need of the bus."""
    events = {address: dpt or True for one in rules.automations for address, dpt in one.knx_events.items()}
    attributes = {"events": events | bus.get("events", {}), "sends": sorted(set(_sent_addresses(rules.rules)))}
    return {key: value for key, value in attributes.items() if value}


def _sent_addresses(node: Any) -> Iterator[str]:
    if isinstance(node, dict) and str(KNX_SEND) in node:
        yield node[str(KNX_SEND)]["address"]
    for item in node.values() if isinstance(node, dict) else node if isinstance(node, list) else ():
        yield from _sent_addresses(item)


class Gaps:
    """The gaps of the house at `folder`.

    ESPHome boards fill those in `board_values`. Home Assistant supplies the paths in `awaited`, each with its labels,
    and the `services`, once the `command` has been run.
    """

    def __init__(self, draft: Draft, rules: ImportedHouse, folder: str) -> None:
        self._draft: Final = draft
        self._rules: Final = rules
        definitions = draft.source.folder.definitions
        self._url: Final = definitions.url or definitions.default_url or USUAL_URL
        written = {path for usage in rules.usages.values() for path in usage.written}
        bound = {path: board_value(draft, path, written) for path in rules.unconnected}
        self.board_values: Final = draft.board_labels | {path: value for path, value in bound.items() if value}
        self._needs: Final = {path: need for path, need in rules.unconnected.items() if path not in self.board_values}
        self._kept: Final = {path for path, need in self._needs.items() if self._stays_there(path, need)}
        calls = [self._needs[path].subject for path in self._kept if self._needs[path].kind in ("service", "message")]
        self.services: Final = sorted(calls)
        self.awaited: Final[dict[Path, dict[str, Any]]] = {path: {} for path in self._kept if not path.is_below(CALLS)}
        self.awaited.update(self._labels())
        has_work = self.awaited or self.services
        words = ["kv", "hass", "adopt", "--url", self._url, "--into", folder]
        self._folder: Final = shlex.quote(folder)
        self._adopt: Final = shlex.join(words)
        self.command: Final = self._adopt if has_work else None

    def _stays_there(self, path: Path, need: Need) -> bool:
        if need.kind == "entity":
            return need.subject.partition(".")[0] in PARTS
        return need.kind in ("event", "service") or path in self._rules.notifiers

    def _labels(self) -> Iterator[tuple[Path, dict[str, Any]]]:
        """Yield the path, the name and the area of each entity that stays in Home Assistant."""
        draft, definitions = self._draft, self._draft.source.folder.definitions
        converted = {*(entity.id for entity in draft.entities), *draft.board_entities}
        converted |= {*definitions.helpers, *definitions.groups, *definitions.scenes}
        everyday = {name for name in definitions.everyday if name.partition(".")[0] in PARTS.keys() - _NOT_DEVICES}
        used = {self._needs[path].subject for path in self._kept if self._needs[path].kind == "entity"}
        for entity in sorted((everyday | used) - converted):
            labels = {
                "name": definitions.titles.get(entity),
                "area": definitions.areas.get(entity),
                "options": definitions.everyday.get(entity),
            }
            if entity in everyday or any(labels.values()):
                yield HOME / tuple(entity.split(".")), {key: label for key, label in labels.items() if label}

    def judge(self, automations: Sequence[Translation]) -> tuple[Outcome, list[str]]:
        """Sort the imported automations by what they lack. Also return the tasks, each with its automations."""
        outcome = Outcome()
        agents = {one.path_of(part): part.agent for one in self._draft.entities for part in one.parts}
        agents |= dict.fromkeys((KNX_EVENT, KNX_SEND), "knx")
        used = {*agents.values()} & {*self._draft.agents, "mqtt"}
        tasks: dict[str, dict[str, set[str]]] = {task: {} for key, task in self._draft.pending.items() if key in used}
        for one in automations:
            usages = [self._rules.usages[name] for name in one.rules if name in self._rules.usages]
            paths = {path for usage in usages for path in (*usage.read, *usage.written, *usage.sent)}
            own = list(filter(None, (self._task(path, agents) for path in sorted(paths, key=str))))
            for task, detail in own:
                tasks.setdefault(task, {}).setdefault(one.title, set()).add(detail)
            group = (
                outcome.need_something if own else outcome.with_home_assistant if paths & self._kept else outcome.now
            )
            group.append(one.title)
        lines = [f"{task}\nNeeded by: {_users(users)}" if users else task for task, users in tasks.items()]
        return outcome, [*self._adoption(), *lines]

    def _task(self, path: Path, agents: Mapping[Path, str]) -> tuple[str, str] | None:
        """Return what a person has to do before a path works, and the detail that concerns this path."""
        if (task := self._draft.pending.get("mqtt" if path[0] == "mqtt" else agents.get(path, ""))) is not None:
            return task, ""
        if path == KNX_EVENT and "events" not in self._draft.agents["knx"]:
            return "In house.yaml, give knx the events that these rules wait for.", ""
        need = self._needs.get(path)
        if need is None or path in self._kept:
            return None
        if need.kind == "message":
            return "Add a notify channel whose events name these paths, or no message reaches anyone.", str(path)
        if need.kind == "entity":
            return "Give these values in unconnected.yaml an agent, because they cannot be adopted.", str(path)
        return "Set these helpers with kv set, or add a rule that starts these timers.", need.subject

    def _adoption(self) -> list[str]:
        if self.command is None:
            return []
        entities = {path[1:3] for path in self.awaited if path[1] in PARTS}
        return [
            f"Connect what stays in Home Assistant: {counted(len(entities), 'entity', 'entities')}, and the events and "
            "services that the rules use.\n"
            f"{self._how_to_connect()}"
        ]

    def _how_to_connect(self) -> str:
        return (
            "Create a long-lived access token in your profile there, and add it to secrets.yaml, with mode 600:\n"
            f'  hass: {{"{self._url}": {{token: TOKEN}}}}\n'
            "Correct the address in both lines if need be. Then run this, and start the house or apply it again:\n"
            f"  {self._adopt}"
        )

    def trial_tasks(self) -> list[str]:
        """Return the tasks that lead through the trial."""
        tasks = [
            "Start the house beside Home Assistant. It is a trial, which switches nothing:\n"
            f"  kv up {self._folder}\n"
            "After some days, see where the rules differ, and hand them over one at a time:\n"
            "  kv trial report\n"
            f"  kv trial hand-over RULE --dir {self._folder}\n"
            "Turn off each automation then, if the command does not. At the end, remove trial from house.yaml."
        ]
        if self.command is None and self._rules.rules:
            purpose = "Optional: connect Home Assistant, to follow its helpers and turn its automations off."
            return [f"{purpose}\n{self._how_to_connect()}", *tasks]
        return tasks


def _users(details: Mapping[str, set[str]]) -> str:
    return "; ".join(f"{title} ({', '.join(sorted(own))})" if any(own) else title for title, own in details.items())
