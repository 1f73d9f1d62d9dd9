"""The rules that the docs show, and their scenarios in ``recipes``, where the line RECIPE starts the rule.

Those of docs/how-to/automate.md have the name of their rule. Those of other pages are in ``recipes/elsewhere``, where
pages share one: LINGER stands for the rule's ``linger``. ``RECIPE with NAME...`` starts further rules of the cookbook,
HELPERS stands for its helpers, and ADVISED for the settings that it advises for valves.
:mod:`.second_steps` explains the lines OPPOSITE and FIRST.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any

from kvhouse.files.compiling import compile_house
from kvhouse.files.folder import merge
from kvhouse.testing.twin import FAULTS, Story
from kvnode.data.text.yaml_text import documents

RECIPES = Path(__file__).parent / "recipes"
ROOT = Path(__file__).parents[2]
COOKBOOK = ROOT / "docs/how-to/automate.md"
CAUSES = {"while", "when", "at", "during"}


def rules_in(value: Any) -> Iterator[tuple[str, dict[str, Any]]]:
    for name, one in value.items() if isinstance(value, dict) else ():
        if isinstance(one, dict) and ("compute" in one or (one.keys() & CAUSES and one.keys() & {"do", "else"})):
            yield name.removeprefix("agent.rules.house."), one
        else:
            yield from rules_in(one)


def rules_of(page: Path) -> Iterator[tuple[str, dict[str, Any]]]:
    for block in re.findall(r"^```yaml[^\n]*\n(.*?)^```", page.read_text(), re.DOTALL | re.MULTILINE):
        if re.search(r"\b(do|else|compute):", block):
            for document in documents(block):
                yield from rules_in(document)


RULES = dict(rules_of(COOKBOOK))
SHOWN = {
    (f"{name}.txt" if page == COOKBOOK else f"elsewhere/{name}.txt", json.dumps(rule))
    for page in (ROOT / "README.md", *ROOT.glob("docs/**/*.md"))
    for name, rule in rules_of(page)
}
PLAYED = sorted((file, rule) for file, rule in SHOWN if (RECIPES / file).exists())


def companions(scenario: str) -> list[str]:
    return " ".join(re.findall(r"^RECIPE with (.*)", scenario, re.MULTILINE)).split()


@cache
def helpers() -> str:
    block = re.findall(r"^```yaml\n(values:.*?)^```", COOKBOOK.read_text(), re.DOTALL | re.MULTILINE)[0]
    entries = compile_house(merge({"house.yaml": block})).entries
    lines = [f"entry {path} {json.dumps(about)}" for path, about in entries.items()]
    first = {".".join(path[2:]): about["initial"] for path, about in entries.items() if "initial" in about}
    return "\n".join([*lines, *(f"set {path} {json.dumps(value)}" for path, value in first.items())])


def advised() -> str:
    sentence = re.search(r"Give each valve ([^,]*)", COOKBOOK.read_text())
    return "{" + ", ".join(re.findall("`(.*?)`", sentence[1])) + "}"


def scenario(file: str, rule: str) -> str:
    return re.sub(r"^(OPPOSITE|FIRST) .*\n", "", marked_scenario(file, rule), flags=re.MULTILINE)


def marked_scenario(file: str, rule: str) -> str:
    text = (RECIPES / file).read_text().replace("ADVISED", advised())
    others = "\n".join(f"entry agent.rules.house.{name} {json.dumps(RULES[name])}" for name in companions(text))
    start = f"""
        entry agent.rules.house {{zone: Europe/Berlin, place: [52.5, 13.4]}}
        entry agent.rules.house.{Path(file).stem} {rule}
        {others}
        agent rules house on pi
        run 2 s
    """
    text = re.sub(r"RECIPE.*", lambda _: start, text).replace("HELPERS", helpers())
    return text.replace("LINGER", json.loads(rule).get("linger", "0 s"))


def on_bus(text: str, bus: str) -> str:
    """Move a scenario's wires to one device, and wire the plain values that it checks. Messages go to a phone."""
    wires = {}
    computed = re.findall(r'"compute": \{"(?:\w+\.)*(\w+)"', text)
    for path, value in re.findall(r"expect (home\S+) = (true|false|\d+)$", text, re.MULTILINE):
        if path.rpartition(".")[2] not in computed:
            wires[path] = f"{'setpoint' if value.isdigit() else 'relay'} {path} on bus"
    lines = []
    for line in map(str.strip, text.splitlines()):
        if wire := re.fullmatch(r"(\w+) (home\S+) on \w+( \{.*)?", line):
            role, path, attributes = wire.groups("")
            wires[path] = f"{role} {path} on bus{attributes}"
        elif not line.startswith(("device ", "listen to ")):
            lines.append(line)
    devices = [f"device bus {bus} on pi", *wires.values()]
    if "home.notify" in text:
        devices += ["device phone notify on pi", "inbox home.notify on phone"]
    return "\n".join(lines).replace("hosts pi", "\n".join(["hosts pi", *devices, "run 6 s"]))


def twin_houses(bus: str) -> dict[str, Story]:
    """The cookbook's scenarios as stories, and on MQTT those of the other pages too."""
    recipes = {}
    examples = {}
    for file, rule in PLAYED:
        stories = examples if "/" in file else recipes
        stories[file.removesuffix(".txt")] = Story.parse(on_bus(scenario(file, rule), bus))
    houses = _packed(recipes, bus)
    if bus == "mqtt":
        houses |= _packed(examples, bus)
    return houses


def _packed(stories: dict[str, Story], bus: str) -> dict[str, Story]:
    """Let the stories of different rooms share a house, which saves most of the time."""
    houses: dict[str, Story] = {}
    for name in sorted(stories, key=lambda name: (not _date(stories[name]), -_length_s(stories[name]))):
        story = stories[name]
        if bus != "mqtt" and any(line.startswith("door ") for line in story.building):
            continue  # only the simulated MQTT device has motors
        costs = {
            names: _length_s(house.beside(story)) - _length_s(house)
            for names, house in houses.items()
            if _date(story) in ("", _date(house)) and _rooms(house).isdisjoint(_rooms(story))
        }
        if costs:
            names = min(costs, key=lambda names: (costs[names], len(names)))
            houses[f"{names}+{name}"] = houses.pop(names).beside(story)
        else:
            houses[name] = story
    return houses


def _date(story: Story) -> str:
    return next((line for line in story.building if line.startswith("date ")), "")


def _length_s(story: Story) -> float:
    return story.trial(FAULTS["cut-short"]).periods[-1].end


def _rooms(story: Story) -> set[str]:
    lines = {*story.building, *(line for beat in story.beats for line in beat.lines)} - set(helpers().splitlines())
    return set(re.findall(r"\bhome\.(\w+)", "\n".join(lines))) - {"notify"}
