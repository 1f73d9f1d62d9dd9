"""``kv init``."""

from __future__ import annotations

import json
import os
from importlib.resources import files
from pathlib import Path as FilePath
from typing import Final
from zoneinfo import available_timezones

import asyncclick as click

from kvhouse.commands.shared import folder_argument
from kvnode.cli.command import command
from kvnode.cli.errors import usage
from kvnode.cli.render import Output
from kvnode.cli.settings import settings_of
from kvnode.cli.text import printable

SCHEMA_FILE: Final = "house.schema.json"


@command(
    "init",
    local=True,
    help="""Write a small, commented house to DIR. It runs as it is, without any device.

    Also writes a JSON Schema, which gives editors completion, and a .gitignore that keeps secrets.yaml out of git.""",
    examples=("kv init house", "kv init house --schema"),
)
@folder_argument
@click.option("--schema", "only_schema", is_flag=True, help="Only write the schema again, as after an upgrade.")
@click.pass_context
async def init(ctx: click.Context, folder: FilePath, only_schema: bool) -> None:
    """See the help text above."""
    written = [str(file) for file in _write(folder, only_schema=only_schema)]
    lines = [*(f"wrote {file}" for file in written), *([] if only_schema else [f"next: kv up {folder}"])]
    Output(settings_of(ctx).format).one({"files": written}, lambda: "\n".join(map(printable, lines)))


def _write(folder: FilePath, *, only_schema: bool) -> list[FilePath]:
    from kvhouse.folder import SECRETS, files_in
    from kvhouse.schema import house_schema

    texts = {SCHEMA_FILE: json.dumps(house_schema(), indent=1, ensure_ascii=False) + "\n"}
    if folder.exists() and not folder.is_dir():
        raise usage(f"{folder} is not a folder")
    if not only_schema:
        if found := files_in(folder):
            raise usage(f"{folder} has a house already, in {found[0].name}; choose another folder")
        starter = (files("kvhouse") / "starter.yaml").read_text(encoding="utf-8")
        texts = {"house.yaml": starter.replace("ZONE", _local_zone()), **texts}
        if not (folder / ".gitignore").exists():
            texts[".gitignore"] = f"{SECRETS}\n"
    folder.mkdir(parents=True, exist_ok=True)
    for name, text in texts.items():
        (folder / name).write_text(text, encoding="utf-8")
    return [folder / name for name in texts]


def _local_zone() -> str:
    names = (os.environ.get("TZ", "").lstrip(":"), os.path.realpath("/etc/localtime").partition("zoneinfo/")[2])
    return next((name for name in names if name in available_timezones()), "UTC")
