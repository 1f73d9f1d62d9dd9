"""Moves other people's houses in, and counts what works: ``python -m tests.house.public_houses FOLDER [RESULTS]``.

FOLDER has a copy of one Home Assistant in each of its subfolders. After ``kv init --from``, the command in the report
runs against a stand-in that has every entity, device trigger and notify service which the original files name.
"""

from __future__ import annotations

import contextlib
import io
import json
import re
import shlex
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import anyio.from_thread

from kvagents.hass.adopted.parts import PARTS
from kvagents.rules.home_assistant.folder import load_folder
from kvhouse.files.compiling import compile_house
from kvhouse.files.folder import files_in, merge
from kvhouse.planning.checks import RULES, check, unconnected_paths
from kvnode.cli.main import main
from tests.agents.hass.fake_api import TOKEN, FakeApi

COLUMNS = (
    "automations",
    "now",
    "with_home_assistant",
    "need_something",
    "left_out",
    "rules",
    "gaps",
    "gaps_after",
    "lines",
)


def kv(*words: object) -> str:
    with contextlib.redirect_stdout(io.StringIO()) as output, contextlib.redirect_stderr(io.StringIO()) as messages:
        code = main([str(word) for word in words])
    assert code == 0, messages.getvalue()
    return output.getvalue()


def blocks(node: Any) -> Iterator[dict[str, Any]]:
    if isinstance(node, dict):
        yield node
    for item in node.values() if isinstance(node, dict) else node if isinstance(node, list) else ():
        yield from blocks(item)


def stand_in(old: Path) -> FakeApi:
    api, folder = FakeApi(), load_folder(old)
    parts = [folder.config, folder.definitions.blueprints]
    text = f"{parts} {list(folder.definitions.registry.values())}".lower().replace("states.", "")
    for entity in set(re.findall(rf"\b(?:{'|'.join(PARTS)})\.[a-z0-9_]+", text)):
        api.add(entity, "unknown")
    on_devices = [block for block in blocks(parts) if isinstance(block.get("device_id"), str) and "domain" in block]
    for block in (block for block in on_devices if re.fullmatch(r"[0-9a-f]{32}", str(block.get("entity_id")))):
        api.add(entity := f"{block['domain']}.entity_{block['entity_id']}", "unknown")
        api.registry[entity]["id"] = block["entity_id"]
    keys = ("device_id", "domain", "type", "subtype")
    triggers = [{key: one[key] for key in keys if key in one} for one in on_devices if "entity_id" not in one]
    api.others["device"] = [{"id": id} for id in {trigger["device_id"] for trigger in triggers}]
    api.answers = {
        "device_automation/trigger/list": [{"platform": "device", **trigger} for trigger in triggers],
        "get_services": {"notify": dict.fromkeys(re.findall(r"\bnotify\.(\w+)", text))},
    }
    return api


def gaps_and_rules(house: Path) -> tuple[int, int]:
    """Return the number of paths that rules use in vain, and of the rules beside those of scenes."""
    checked = check(compile_house(merge({file.name: file.read_text() for file in files_in(house)})))
    names = [str(path[-1]) for path in checked.house.entries if path.is_below(RULES) and len(path) > 3]
    scenes = {f"scene_{path[-1]}" for path in checked.house.values if path[1] == "scene"}
    return len(unconnected_paths(checked.house, checked.survey)), sum(name not in scenes for name in names)


def move_in(old: Path, house: Path) -> dict[str, int]:
    place = ("--zone", "Europe/Berlin", "--place", "52.5,13.4")
    answer = json.loads(kv("init", house, "--from", old, *place, "--format", "json"))
    gaps, rules = gaps_and_rules(house)
    api = stand_in(old)
    with anyio.from_thread.start_blocking_portal() as portal, portal.wrap_async_context_manager(api.serving()):
        (house / "secrets.yaml").touch(0o600)
        (house / "secrets.yaml").write_text(json.dumps({"hass": {api.url: {"token": TOKEN}}}))
        if answer["command"]:
            kv(*shlex.split(re.sub(r"--url \S+", f"--url {api.url}", answer["command"]))[1:])
    lines = len((house / "import-report.txt").read_text().splitlines())
    counts = {"automations": sum(answer["automations"].values()), **answer["automations"]}
    return counts | {"rules": rules, "gaps": gaps, "gaps_after": gaps_and_rules(house)[0], "lines": lines}


if __name__ == "__main__":
    totals = dict.fromkeys(COLUMNS, 0)
    sys.stdout.write("\t".join(["house", *COLUMNS]) + "\n")
    with tempfile.TemporaryDirectory() as scratch:
        for copy in sorted(Path(sys.argv[1]).iterdir()):
            main_file = min(copy.rglob("configuration.yaml"), key=lambda file: len(file.parts))
            row = move_in(main_file.parent, Path(sys.argv[2] if sys.argv[2:] else scratch) / copy.name)
            totals = {column: totals[column] + row[column] for column in COLUMNS}
            sys.stdout.write("\t".join([copy.name, *(str(row[column]) for column in COLUMNS)]) + "\n")
    sys.stdout.write("\t".join(["all", *map(str, totals.values())]) + "\n")
