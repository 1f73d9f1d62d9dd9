"""``kv init``."""

from __future__ import annotations

import json
from collections.abc import Mapping
from pathlib import Path as FilePath
from tempfile import TemporaryDirectory
from typing import Any, Final
from zoneinfo import available_timezones

import asyncclick as click

from kvhouse.commands.shared import folder_argument
from kvnode.cli.arguments.idle_options import only_with, overridden_by
from kvnode.cli.command import command
from kvnode.cli.console import Console
from kvnode.cli.errors import usage
from kvnode.data.system.local_zone import local_zone
from kvnode.data.text.printable import printable
from kvnode.data.text.yamlout import to_yaml
from kvnode.service.installation import Installation
from kvnode.service.installed_unit import typed

SCHEMA_FILE: Final = "house.schema.json"


@command(
    "init", local=True, examples=("kv init house", "kv init house --from /srv/homeassistant", "kv init house --schema")
)
@folder_argument
@click.option("--schema", "only_schema", is_flag=True, help="Only write the schema again, as after an upgrade.")
@click.option(
    "--from", "source", type=click.Path(path_type=FilePath), metavar="FOLDER", help="The folder of a Home Assistant."
)
@click.option("--zone", metavar="ZONE", help="The time zone, such as Europe/Berlin.")
@click.option("--place", metavar="LAT,LON", help="With --from: latitude and longitude, for sunrise and sunset.")
async def init(
    console: Console,
    folder: FilePath,
    only_schema: bool,
    source: FilePath | None = None,
    zone: str | None = None,
    place: str | None = None,
) -> None:
    """Write a small, commented house to DIR. It runs as it is, without any device.

    With --from, the house is converted from Home Assistant's knx, modbus and mqtt sections, and its ESPHome boards,
    helpers, scenes and automations. import-report.txt says what works, and what is left to do. No node is needed.
    Such a house starts as a trial, which switches nothing.

    Also writes a JSON Schema, which gives editors completion, and a .gitignore that keeps secrets out of git.
    """
    only_with("--from", "--place")
    overridden_by("--schema", "--zone")
    _check_options(folder, source, zone, only_schema=only_schema)
    texts: dict[str, str] = {}
    report: dict[str, Any] = {}
    lines: list[str] = []
    private: dict[str, bytes] = {}
    if source is not None:
        from kvagents.framework.toolbox.moved_in import REPORT
        from kvhouse.files.folder import SECRETS
        from kvhouse.importing.house import import_house
        from kvhouse.importing.source import read_source

        location = ({"zone": zone} if zone else {}) | ({"place": _place(place)} if place else {})
        imported = import_house(read_source(source), location, local_zone(), folder)
        texts = imported.texts
        if imported.secrets:
            private = {SECRETS: f"{to_yaml(dict(imported.secrets))}\n".encode(), **imported.secret_files}
        report = {
            "imported": imported.counts,
            "to_do": imported.to_do,
            "left": imported.left,
            "differences": imported.differences,
        }
        report |= {"automations": imported.outcome.counts(), "command": imported.command}
        lines = [*(f"{what}: {count}" for what, count in imported.counts.items()), str(imported.outcome)]
        lines.append(f"read {folder / REPORT}: {len(imported.to_do)} to do, {len(imported.left)} left out")
        lines.append("the house starts as a trial, which switches nothing; kv trial report compares its rules")
        lines.append(f"next: {imported.command or _how_to_start(folder)}")
    elif not only_schema:
        from kvhouse.editing.samples import starter_text

        starter = starter_text()
        if any(unit.name == "kvagent-series-house.service" for unit in Installation.of_this_host().outside_house):
            # The installed agent keeps its settings.
            starter = starter.replace("  series:", "  # series:").replace("    pattern:", "  #   pattern:")
        texts = {"house.yaml": starter.replace("ZONE", zone or local_zone())}
        lines = [f"next: {_how_to_start(folder)}"]
    written = [str(file) for file in _write(folder, texts, private)]
    lines = [*(f"wrote {file}" for file in written), *lines]
    console.output().one({"files": written} | report, lambda: "\n".join(map(printable, lines)))


def _how_to_start(folder: FilePath) -> str:
    installation = Installation.of_this_host()
    if installation.nodes and not installation.is_house:
        return typed(installation.places, "up", str(folder), "--install")
    return f"kv up {folder}"


def _check_options(folder: FilePath, source: FilePath | None, zone: str | None, *, only_schema: bool) -> None:
    from kvhouse.files.folder import files_in

    if folder.exists() and not folder.is_dir():
        raise usage(f"{folder} is not a folder")
    if only_schema and source is not None:
        raise usage("--schema cannot be combined with --from")
    if not only_schema and (found := files_in(folder)):
        raise usage(f"{folder} has a house already, in {found[0].name}; choose another folder")
    if zone is not None and zone not in available_timezones():
        raise usage("--zone takes a time zone, such as Europe/Berlin")


def _place(text: str) -> list[float]:
    try:
        latitude, longitude = map(float, text.split(","))
    except ValueError:
        raise usage("--place takes latitude and longitude, such as 52.5,13.4") from None
    return [latitude, longitude]


def _write(folder: FilePath, house: Mapping[str, str], private: Mapping[str, bytes]) -> list[FilePath]:
    """Write the files of a house, if any, with those that go with them. After a failure, none of them is left."""
    from kvhouse.files.folder import SECRETS
    from kvhouse.files.schema import house_schema

    texts = {**house, SCHEMA_FILE: json.dumps(house_schema(), indent=1, ensure_ascii=False) + "\n"}
    if house and not (folder / ".gitignore").exists():
        texts[".gitignore"] = f"{SECRETS}\n*.invitation\n*.knxkeys\n"
    for name in private:
        if (folder / name).exists():
            raise usage(f"{folder / name} exists, but the imported keys go there; move it away first")
    contents = {name: text.encode() for name, text in texts.items()} | dict(private)
    folder.mkdir(parents=True, exist_ok=True)
    with TemporaryDirectory(dir=folder, prefix=".") as scratch:
        for name, content in contents.items():
            FilePath(scratch, name).touch(0o600 if name in private else 0o666)
            FilePath(scratch, name).write_bytes(content)
        return [FilePath(scratch, name).replace(folder / name) for name in contents]
