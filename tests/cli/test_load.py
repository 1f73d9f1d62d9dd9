"""``kv load``: every form in which ``kv`` prints values, as programs save it, and what cannot be loaded."""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path as FilePath

import pytest

from kvnode.cli.inputs import file_rows
from kvnode.client import errors
from kvnode.core.path import Path
from tests.cli.conftest import Result
from tests.cli.fake import FakeClient, change, reading

Kv = Callable[..., Result]
VALUES = {"a": "x: y\nz é", "a.:3": [1, {"b": None}], "c d": float("inf"), "e": "12:30"}


@pytest.fixture
def house(fake: FakeClient) -> FakeClient:
    return fake.put(*(reading(path.replace(" ", ":_"), value) for path, value in VALUES.items()))


def load(kv: Kv, fake: FakeClient, file: FilePath, content: str | bytes) -> dict[str, object]:
    """Load this where there is nothing; gives what is there then."""
    fake.entries.clear()
    file.write_bytes(content if isinstance(content, bytes) else content.encode())
    done = kv("load", str(file))
    assert (done.code, done.err) == (0, "")
    return {str(path): reading.value for path, reading in fake.entries.items()}


@pytest.mark.parametrize("command", [("list",), ("watch", "--snapshot")])
@pytest.mark.parametrize("format", ["json", "jsonl", "yaml"])
def test_what_is_printed_can_be_loaded(
    kv: Kv, house: FakeClient, tmp_path: FilePath, command: tuple[str, ...], format: str
) -> None:
    house.items = [change(str(path), reading.value) for path, reading in house.entries.items()]
    before = {str(path): reading.value for path, reading in house.entries.items()}
    printed = kv(*command, "--format", format).out or "[]"
    assert load(kv, house, tmp_path / "f", printed) == before


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-32"])
@pytest.mark.parametrize("ends", ["\r\n", "\n\n", " \r\n\r\n"])
def test_as_programs_save_it(kv: Kv, house: FakeClient, tmp_path: FilePath, encoding: str, ends: str) -> None:
    before = {str(path): reading.value for path, reading in house.entries.items()}
    lines = kv("list", "--format", "jsonl").out
    assert load(kv, house, tmp_path / "f", lines.replace("\n", ends).encode(encoding)) == before


def test_json_laid_out_by_others(kv: Kv, house: FakeClient, tmp_path: FilePath) -> None:
    rows = [{"path": "a", "value": [1]}, {"path": "b", "value": "x"}]
    for text in (
        json.dumps(rows),
        json.dumps(rows, indent=2),
        "\n".join(json.dumps(row, indent=2) for row in rows),
        "[]",
        "",
    ):
        assert load(kv, house, tmp_path / "f", text) == ({"a": [1], "b": "x"} if "path" in text else {})


@pytest.mark.parametrize(
    "text",
    [
        '# kept for long\n\nagent.series.house: {keep: 400d}\n"@.moat.a": 12:30\n',
        'agent.series.house:\r\n  keep: 400d\r\n---\r\n"@.moat.a": "12:30"',
        '{"agent.series.house": {"keep": "400d"}, "@.moat.a": "12:30"}',
    ],
)
def test_a_map_of_paths_as_the_manual_shows_it(kv: Kv, fake: FakeClient, tmp_path: FilePath, text: str) -> None:
    assert load(kv, fake, tmp_path / "f", text) == {"agent.series.house": {"keep": "400d"}, "@.moat.a": "12:30"}


def test_a_secrets_file_is_not_taken_for_a_map_of_paths(kv: Kv, fake: FakeClient, tmp_path: FilePath) -> None:
    (tmp_path / "secrets.yaml").write_text("gateway.lan: {password: words}\n")
    assert kv("load", str(tmp_path / "secrets.yaml")).code == 2
    assert not fake.entries


def test_the_last_line_of_a_path_counts(kv: Kv, house: FakeClient, tmp_path: FilePath) -> None:
    lines = "".join(f'{{"path": "a", "value": {number}}}\n' for number in range(600))
    assert load(kv, house, tmp_path / "f", lines) == {"a": 599}


@pytest.mark.parametrize(
    ("content", "says"),
    [
        ("PATH  VALUE  AGE\na     1      1 s ago", "line 1: not a line of a dump (tables cannot be loaded;"),
        (
            '[\n\n{"path": "a",\n "value": 1}, {"path": ]',
            "line 4: not a line of a dump (not JSON: expecting value at character 24)",
        ),
        ('{"path": "a", "value": {"b": 1, "b": 2}}', 'line 1: the key "b" appears twice'),
        ('{"path": "a", "value": NaN}', "line 1: not a line of a dump (not JSON: NaN is not a JSON number)"),
        ('{"path": "a", "node": "n"}', "line 1: no value; export with kv list, without --keys"),
        ("- path: a\n  value: 1\n  value: 2", "line 1: not a line of a dump (not YAML: line 3: found duplicate key"),
        ("server: x", "line 1: not a line of a dump (server is not a path such as home.attic;"),
        ("a.b: 1\nvalues: {a.c: 2}", "(values is not a path such as home.attic; for house files"),
        ("a.b: 1\na.b: 2", "(not YAML: line 2: found duplicate key"),
        ("a;1\nb;2", "line 1: not a line of a dump (not JSON)"),
        (b"\xff\xfea", "not UTF-16 text; save it as UTF-8"),
        (b'{"path": "\xe9"}', "line 1: not UTF-8 text; save it as UTF-8"),
    ],
)
def test_what_cannot_be_loaded(kv: Kv, fake: FakeClient, tmp_path: FilePath, content: str | bytes, says: str) -> None:
    file = tmp_path / "f"
    file.write_bytes(content if isinstance(content, bytes) else content.encode())
    done = kv("load", str(file))
    assert (done.code, done.out, done.err.count("\n")) == (2, "", 1)
    assert done.err.startswith(f"kv: {file}")
    assert says in done.err
    assert not fake.entries


def test_two_spellings_of_one_name(kv: Kv, fake: FakeClient, tmp_path: FilePath) -> None:
    """As macOS and others write it; they would look alike side by side."""
    rows = [{"path": path, "value": value} for value, path in enumerate(("Ku\u0308che", "K\u00fcche"))]
    (tmp_path / "f").write_text("".join(f"{json.dumps(row, ensure_ascii=False)}\n" for row in rows), encoding="utf-8")
    done = kv("load", str(tmp_path / "f"))
    assert {str(path): reading.value for path, reading in fake.entries.items()} == {"K\u00fcche": 1}
    said = "line 2: K\u00fcche appeared earlier in another Unicode spelling; this value wins"
    assert (done.code, done.err) == (0, f"kv: {tmp_path / 'f'}, {said}\n")


def test_a_directory_is_no_file(kv: Kv, tmp_path: FilePath) -> None:
    said = f"kv: {tmp_path}: is a directory; expected a file\n"
    assert kv("load", str(tmp_path)) == Result(2, "", said)


def test_too_long_to_be_read_as_a_whole(kv: Kv, tmp_path: FilePath, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(file_rows, "MAX_YAML_CHARS", 20)
    (tmp_path / "f").write_text("- path: a\n  value: 1\n- path: b\n  value: 2\n")
    done = kv("load", str(tmp_path / "f"))
    said = "too large to read at once; export it with --format jsonl"
    assert (done.code, done.err) == (2, f"kv: {tmp_path / 'f'}: {said}\n")


def test_slashes_are_told_of_once(kv: Kv, fake: FakeClient, tmp_path: FilePath) -> None:
    (tmp_path / "f").write_text('{"path": "home/a", "value": 1}\n{"path": "home/b", "value": 1}\n')
    done = kv("load", str(tmp_path / "f"))
    assert done.code == 0
    assert done.err.startswith("kv: the slashes in home/a are not separators (2 paths like this): dots separate")
    assert kv("load", str(tmp_path / "f"), "--format", "json").err == ""


def test_what_the_node_refuses_is_named(kv: Kv, fake: FakeClient, tmp_path: FilePath) -> None:
    (tmp_path / "f").write_text('{"path": "a", "value": 1}\n{"path": "b", "value": 1}\n')
    batch = fake.batch

    async def refusing(ops: list[object], **options: object) -> object:
        fake.batch = batch  # type: ignore[method-assign]
        raise errors.refused("too_large", "the value is too large", path="b")

    fake.batch = refusing  # type: ignore[assignment,method-assign]
    assert kv("load", str(tmp_path / "f")) == Result(4, "", "kv: b: the value is too large\n")
    assert Path(("b",)) not in fake.entries
