"""All readers of the files that people edit accept the same encodings, and name the same mistakes."""

from __future__ import annotations

import asyncclick as click
import pytest

from kvagents.framework import Failed
from kvagents.framework.machine import Machine
from kvagents.hass.adopted.gaps import read_house
from kvagents.modbus.commands.lines import device_of
from kvagents.rules.parsing.files import read_document
from kvagents.satellite.install import store_key
from kvhouse.files.documents import parse
from kvhouse.files.errors import Invalid
from kvhouse.files.folder import read_text, write_texts
from kvnode.data.text.yaml_text import YamlTextError
from kvnode.node.config.yaml import read_yaml

HOUSE = "entries:\n  home.name: Küche\n"
DEVICE = "title: Küche\nkind: meter\nmanual: m\nrevision: r\npoints: {power: {register: 1, kind: power}}\n"
READERS = {
    "plan": (HOUSE, lambda file: parse(str(file), read_text(file))),
    "adoption": (HOUSE, lambda file: read_house(file.parent).entries),
    "rules": (HOUSE, lambda file: read_document(file.read_bytes(), str(file))),
    "secrets": (HOUSE, lambda file: Machine(file.parent, file).secret("entries")),
    "node": (HOUSE, lambda file: read_yaml(file).value),
    "modbus": (DEVICE, lambda file: device_of(str(file))),
}
REFUSALS = (Failed, Invalid, YamlTextError, click.UsageError)


@pytest.fixture
def file(tmp_path):
    (tmp_path / "mine.yaml").touch(0o600)
    return tmp_path / "mine.yaml"


@pytest.mark.parametrize("reader", READERS)
@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_file_from_windows_reads_like_a_clean_one(file, reader, encoding):
    text, read = READERS[reader]
    file.write_text(text, "utf-8")
    clean = read(file)
    file.write_text(text, encoding, newline="\r\n")
    assert clean
    assert read(file) == clean


@pytest.mark.parametrize("reader", READERS)
@pytest.mark.parametrize(
    ("data", "cause"),
    [
        (b"entries:\n  a: geheim\xfc\n", "2: not UTF-8 text; save it as UTF-8"),
        ("entries:\n\xa0\xa0a: geheim\n".encode(), "line 2 has a no-break space"),
        ("entries:\n  a:\xa0geheim\n".encode("utf-16"), "line 2 has a no-break space"),
        ("entries:\n  a:\xa0geheim\n  b: 1\n".encode(), "line 2 has a no-break space"),
    ],
)
def test_the_line_and_the_cause_are_named(file, reader, data, cause):
    file.write_bytes(data)
    with pytest.raises(REFUSALS, match=cause) as caught:
        READERS[reader][1](file)
    assert "geheim" not in str(caught.value)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_rewritten_house_file_keeps_its_encoding(file, encoding):
    file.write_text("{}", encoding)
    write_texts({str(file): HOUSE}, {})
    assert file.read_bytes() == HOUSE.encode(encoding)


def test_a_key_is_added_to_secrets_from_windows(file):
    file.write_text("# Küche\nold: {key: a}\n", "utf-16", newline="\r\n")
    store_key(file, "new", "b")
    assert file.read_bytes().decode() == "# Küche\nold: {key: a}\nnew:\n  key: b\n"
