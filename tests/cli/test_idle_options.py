"""An option that has no effect, or that names nothing, draws a warning. Its right use draws none."""

from __future__ import annotations

import pytest

from tests.support.commands import kv_here

__all__ = ["kv_here"]
FILES = {
    "values.csv": "path;value\nhome.lamp;1\n",
    "groups.csv": '"Group name";"Address"\n"Lamp";"1/0/1"\n',
    "tree.json": '{"a/b": 1}',
    "series.csv": "time,a,b\n2020-01-01T10:00:00Z,1,2\n",
}


@pytest.fixture
def kv(kv_here, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("KV_SANDBOX", "data")
    for name, text in FILES.items():
        (tmp_path / name).write_text(text)

    def run(line):
        done = kv_here(*line.split())
        return done.out + done.err

    return run


@pytest.mark.parametrize(
    ("right", "mistake", "message"),
    [
        ("get a --details", "--template {value}", "--details has no effect"),
        ("list --template {value}", "--keys", "is empty with --keys"),
        ("event watch --pattern bell", "home", "matches nothing below home"),
        ("conflicts resolve a --delete", "--string", "applies only with --value"),
        ("import csv values.csv --dry-run --decimal ,", "--text", "--decimal has no effect"),
        ("import json tree.json --dry-run --separator /", "--separator :", "has split no key"),
        ("store check --data data", "values.csv", "--data has no effect"),
        ("watch a", "--initial", "applies only with a COMMAND"),
        ("node install --name a --dry-run", "--view home.*", "is not a wildcard"),
        ("agent install rules house --dry-run --zone UTC", "--zone Berlin", "--zone: there is no time zone"),
        ("agent install inv house --dry-run --leases values.csv", "--leases none", "does not exist"),
        ("agent install gpio house --dry-run", "--chip none", "has no chip none"),
        ("agent install gpio house --dry-run --dest a.b", "--dest a/b", "did you mean a.b?"),
        ("knx import groups.csv house", "--password-file values.csv", "--password-file applies only to an ETS project"),
        ("init house", "--place 52,13", "applies only with --from"),
        ("user add eva --agent knx/house", "--agent kxn/house", "no agent type called"),
        ("modbus read /nonexistent 0 --baud 9600", "--framing rtu", "has no effect"),
        ("mqtt install --dry-run", "--certfile a.pem", "applies only with --tls-listen"),
        ("series plot a --height 5", "--file a.svg", "--height has no effect"),
        ("series import series.csv --dry-run --only a", "--only c", "matches no values"),
        ("series import series.csv --dry-run --map a=x", "--map c=y", "matches no values"),
        ("agent install rules house --dry-run", "--node unix:/a,unix:/b", "is not one address"),
    ],
)
def test_a_mistake_is_named(kv, right, mistake, message):
    assert message not in kv(right)
    assert kv(f"{right} {mistake}").count(message) == 1


def test_a_service_gets_the_full_path_of_a_folder(kv, tmp_path):
    (tmp_path / "programs").mkdir()
    assert str(tmp_path / "programs") in kv("agent install job house --dry-run --programs programs")


def test_the_delimiter_of_columns_does_not_replace_that_of_paths(kv):
    printed = kv("import csv values.csv --dry-run --separator ;")
    assert "home.lamp = 1" in printed
    assert "--separator ';' is ignored" in printed
