"""Additions to a YAML file leave people's text as it is."""

from __future__ import annotations

import pytest

from kvnode.data.text.yaml_additions import read, with_additions
from kvnode.data.text.yaml_text import YamlTextError

ADDITIONS = {"services": {"gpio": {"devices": ["/dev/a"], "group_add": ["20"]}}, "volumes": {"v": {"o": "bind,ro"}}}
FILES = [
    "",
    "# only a comment",
    "---\nservices:  # none yet\n",
    "services: {}\n",
    "{services: {gpio: {}}}\n",
    "\ufeffservices:\r\n    # Pins.\r\n    gpio:\r\n        devices:\r\n        - /dev/own  # mine\r\n",
    "# Küche\nservices:\n  gpio: {labels: [süß], devices: [/dev/own,], ports: !reset []}\n",
    "services:\n  gpio:\n    devices:\n    command: |\n      text\n\n# the end\n",
    "x-own: &own\n  devices: [/dev/own]\nservices:\n  gpio: *own  # shared\n  meter: *own\n",
    "x-own: &own [/dev/own]\nservices:\n  gpio:\n    devices: *own\n",
    "services:\n  'gpio':\n    group_add: [20]\n    devices: !override\n      - /dev/own\n",
]


def is_subsequence(part: str, whole: str) -> bool:
    rest = iter(whole)
    return all(character in rest for character in part)


@pytest.mark.parametrize("text", FILES)
def test_additions_join_what_is_there(text):
    edited = with_additions(text, ADDITIONS)
    content = read(edited)
    assert content["services"]["gpio"]["devices"] == ["/dev/a", *(["/dev/own"] if "/dev/own" in text else [])]
    assert content["services"]["gpio"]["group_add"] == ["20"]
    assert content["volumes"] == ADDITIONS["volumes"]
    assert content["services"].get("meter") in (None, {"devices": ["/dev/own"]})
    assert is_subsequence(text.replace("devices: *own", "devices: "), edited)
    assert edited.count("\r\n") == (edited.count("\n") if "\r" in text else 0)
    assert with_additions(edited, ADDITIONS) == edited


@pytest.mark.parametrize(
    "text",
    [
        "services:\n\tgpio: {}\n",
        "- a list\n",
        "services:\n  gpio:\n    devices: /dev/own\n",
        "services:\n  gpio: &shared\n    init: true\n  meter: *shared\n",
    ],
)
def test_a_file_without_a_safe_place_is_refused(text):
    with pytest.raises(YamlTextError):
        with_additions(text, ADDITIONS)
