"""The address of Home Assistant that an import suggests."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from kvhouse.importing.house import import_house
from kvhouse.importing.source import read_source
from tests.house.test_moving_in import folder_of

AUTOMATION = """
automation:
  - triggers: [{trigger: state, entity_id: binary_sensor.door, to: "on"}]
    actions: [{action: light.turn_on, target: {entity_id: light.hall}}]
"""


def settings(**stable: object) -> dict:
    """The file of today's releases. Its pending settings are a trial, which ends after five minutes."""
    return {"version": 3, "minor_version": 1, "data": {"stable": stable, "pending": {"server_port": 9}}}


@pytest.mark.parametrize(
    ("stored", "configuration", "url"),
    [
        (settings(server_port=80), "", "http://homeassistant.local"),
        (settings(server_port=8123), "", "http://homeassistant.local:8123"),
        (settings(server_port=443, ssl_certificate="/ssl/chain.pem"), "", "https://homeassistant.local"),
        (settings(server_port=8123, ssl_certificate="/ssl/chain.pem"), "", "https://homeassistant.local:8123"),
        ({"version": 1, "data": {"server_port": 8124}}, "", "http://homeassistant.local:8124"),
        (settings(server_port=80), "http: {server_port: 8124}", "http://homeassistant.local"),
        (settings(server_port=80), "homeassistant: {internal_url: 'http://ha.lan:81/'}", "http://ha.lan:81"),
        (None, "http: {server_port: 8124}", "http://homeassistant.local:8124"),
        (None, "http: {ip_ban_enabled: false}", "http://homeassistant.local:8123"),
        (settings(server_port="/"), "", "http://homeassistant.local:8123"),
        ({"version": 3, "data": []}, "", "http://homeassistant.local:8123"),
    ],
)
def test_it_has_the_port_that_the_folder_names(
    tmp_path: Path, stored: dict | None, configuration: str, url: str
) -> None:
    files = {"configuration.yaml": configuration + AUTOMATION}
    if stored is not None:
        files[".storage/http"] = json.dumps(stored)
    imported = import_house(read_source(folder_of(tmp_path, files)), {}, "UTC")
    assert f" --url {url} " in imported.command
    assert not any("is newer" in text for text in imported.texts.values())
