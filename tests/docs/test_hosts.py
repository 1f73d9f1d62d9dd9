"""The page for operators lists exactly the ports, folders and variables that the product has."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from kvagents.web.command import PORT as WEB_PORT
from kvhouse.host.hosts import Layout
from kvnode.cli.trust.key_files import admin_folder
from kvnode.node.config.load import leaves, variable_of
from kvnode.service.plugin_folder import PluginFolder
from tests.docs.literals import default_ports, port_of, product
from tests.docs.sources import ROOT

PAGE = (ROOT / "docs/reference/hosts.md").read_text(encoding="utf-8")
VARIABLE = re.compile(r"_?KV(?:NODE)?_[A-Z0-9_]*[A-Z0-9]")
OWN_FOLDER = re.compile(r'"(/(?:etc|opt|run|srv|usr|var)/(?:\w+/)*?kv[\w-]+)')
CONTAINER_FILES = (
    "Dockerfile",
    "docker-compose.yml",
    "compose/**/*.yml",
    "compose/**/*.py",
    "compose/host/env.example",
    "distribution/home_assistant/*.py",
)


def column(heading: str, number: int) -> str:
    """Return one column of all tables in a section."""
    section = PAGE.partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
    return " ".join(row.split("|")[number] for row in section.splitlines() if row.startswith("| "))


def ports_in_schema(schema: Any, name: str = "") -> Iterator[int]:
    if isinstance(schema, list):
        for part in schema:
            yield from ports_in_schema(part, name)
    elif isinstance(schema, dict):
        default = schema.get("default")
        if isinstance(default, int) and name.split("_")[-1] == "port":
            yield default
        elif port := port_of(str(default)):
            yield port
        for key, part in schema.items():
            yield from ports_in_schema(part, key)


def folders_of(layout: Layout, admin: Path) -> set[str]:
    places = layout.places
    folders = (places.state, places.agents, places.configs, places.units, layout.backups, layout.socket.parent, admin)
    return set(map(str, (*folders, PluginFolder.of(places).path)))


@pytest.mark.slow
def test_the_variables_are_those_of_the_product() -> None:
    containers = [file.read_text(encoding="utf-8") for pattern in CONTAINER_FILES for file in ROOT.glob(pattern)]
    used = {name for source in (*product(), *containers) for name in VARIABLE.findall(source)}
    used |= {variable_of(key) for key, _ in leaves()}
    used.remove("KVNODE_COMPRESS")  # still accepted, but without effect
    assert set(VARIABLE.findall(column("Environment variables", 1))) == used


@pytest.mark.slow
def test_the_ports_are_those_of_the_product() -> None:
    used = default_ports(product())
    used.add(WEB_PORT + 1)  # for phones
    for file in ROOT.glob("schema/*.schema.json"):
        used.update(ports_in_schema(json.loads(file.read_text(encoding="utf-8"))))
    image = (ROOT / "Dockerfile").read_text(encoding="utf-8")
    used.update(map(int, re.findall(r"(?:EXPOSE |KVNODE_\w+=\S*:)(\d+)", image)))
    assert set(map(int, re.findall(r"\d+", column("Ports", 1)))) == used


def test_the_folders_of_services_are_those_of_the_product() -> None:
    used = folders_of(Layout.of("attic", {}, user=False), admin_folder({"HOME": "~root"}))
    used |= {folder for source in product() for folder in OWN_FOLDER.findall(source)}
    assert set(re.findall(r"`(.*?)`", column("Folders", 2))) == used


def test_the_folders_of_a_user_are_those_of_the_product() -> None:
    environ = {"HOME": "~", "XDG_RUNTIME_DIR": "$XDG_RUNTIME_DIR"}
    used = folders_of(Layout.of("attic", environ), admin_folder(environ))
    assert set(re.findall(r"`(.*?)`", column("Folders", 3))) == used


@pytest.mark.parametrize(
    "source",
    [
        "TLS_PORT: Final = 4711",
        "PORTS = {'tcp': 4711}",
        "port = given or 4711",
        "LISTEN = '[::]:4711'",
        "url = f'http://{host}:4711'",
        "def dial(host, port=4711, *, tries=30): ...",
        "dial(host, default_port=4711)",
        "attributes.get('port', 4711)",
        "read_host(attributes, 4711)",
        "Origin(host, 4711)",
    ],
)
def test_a_new_default_port_is_noticed(source: str) -> None:
    library = "MAX_REPORTS = 10\ndef read_host(attributes, port): ...\nclass Origin:\n host: str\n port: int"
    assert default_ports([library, source]) == {4711}
