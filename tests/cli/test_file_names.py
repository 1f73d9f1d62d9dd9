"""No command writes a file under a name that promises another format."""

from __future__ import annotations

from pathlib import Path

import pytest

from kvnode.cli.arguments.file_names import ANY_TEXT, FOLDER, check_file_name
from kvnode.cli.errors import CliError
from kvnode.cli.inputs.value_files import write_value
from kvnode.core.path import Path as KvPath


@pytest.fixture(autouse=True)
def _in_an_empty_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "empty").mkdir()
    monkeypatch.chdir(tmp_path / "empty")


@pytest.mark.parametrize(
    ("line", "advice"),
    [
        ("backup attic.zip", "end it in .tar"),
        ("backup attic.tar.gz", "end it in .tar"),
        ("store backup attic.json", "end it in .sqlite"),
        ("doctor --bundle report.zip", "end it in .tar.gz"),
        ("series export meter --file x.xlsx", "end it in .csv"),
        ("series backup data copy.tar", "choose another ending"),
        ("inv export hosts --output hosts.csv", "choose another ending"),
        ("inv export dot --output net.png", "end it in .dot"),
        ("inv export netbox --output netbox.xlsx", "choose another ending"),
        ("modbus import meter.yaml --output meter.json", "end it in .yaml"),
    ],
)
def test_a_command_refuses_the_name_before_it_does_anything(kv_here, line: str, advice: str):
    result = kv_here(*line.split())
    assert result.code == 2
    assert "this name promises" in result.err
    assert advice in result.err
    assert list(Path().iterdir()) == []


@pytest.mark.parametrize(
    ("written", "names"),
    [
        ("CSV", "a.csv A.CSV a.txt a.dat a a.2026-01-31 /dev/stdout in.xlsx/a .xlsx"),
        ("JSON", "a.json inventory.yml kea.conf"),
        ("a tar archive", "a.tar a.backup a.tar.1 -"),
        ("a gzip archive", "a.tar.gz a.tgz a"),
        ("an SQLite database", "a.backup a.db a.sqlite3"),
        ("an invitation", "invitation shed.invitation shed.txt"),
        (FOLDER, "copy series.db"),
        (ANY_TEXT, "a.json a.svg a.rtf zone.db a.pem"),
    ],
)
def test_a_name_that_fits_or_promises_nothing_is_accepted(written: str, names: str):
    assert [check_file_name(name, written) for name in names.split()] == [None] * len(names.split())


def test_a_folder_that_exists_may_have_any_name():
    with pytest.raises(CliError):
        check_file_name("netbox.csv", FOLDER)
    Path("netbox.csv").mkdir()
    check_file_name("netbox.csv", FOLDER)


def test_bytes_may_be_any_format_but_text_is_no_spreadsheet():
    write_value("a.xlsx", KvPath.parse("sheet"), b"PK")
    with pytest.raises(CliError, match="promises a spreadsheet"):
        write_value("a.xlsx", KvPath.parse("sheet"), "a,b")
    assert Path("a.xlsx").read_bytes() == b"PK"
