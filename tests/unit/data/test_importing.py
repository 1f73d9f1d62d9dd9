"""The readers of ``kv import``."""

from __future__ import annotations

import json
from contextlib import suppress
from datetime import UTC, datetime

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kvnode.core.path import Path
from kvnode.data.importing.mosquitto import read_mosquitto
from kvnode.data.importing.result import Imported, Options
from kvnode.data.importing.stores import read_consul, read_etcd, read_redis
from kvnode.data.importing.table import read_csv
from kvnode.data.importing.trees import read_json, read_yaml


def read(reader, data, **options):
    found = Imported(Options(**options))
    reader(data.encode() if isinstance(data, str) else data, found)
    return found


def values(reader, data, **options):
    return {tuple(path): value for path, value in read(reader, data, **options).values.items()}


SAME = [
    (read_json, '{"küche":\n{"192.168.1.7": 21.5}}'),
    (read_yaml, "---\nküche:\n  192.168.1.7: 21.5\n---\n"),
    (read_csv, "path,value\nküche.192.168.1.7,21.5\n"),
    (read_csv, "küche/192.168.1.7\t21.5"),
    (read_csv, "sep=;\nMy house;;\n\nNote; Value ;PATH\n;;\nx;21,5;küche.192:.168:.1:.7;\n"),
    (read_consul, '[{"key": "küche/", "value": ""}, {"key": "küche/192.168.1.7", "flags": 0, "value": "MjEuNQ=="}]'),
    (read_etcd, '{"header": {}, "kvs": [{"key": "L2vDvGNoZS8xOTIuMTY4LjEuNw==", "value": "MjEuNQ=="}]}'),
    (read_redis, '{"db": 0, "key": "küche:192.168.1.7", "ttl": -1, "type": "string", "value": "21.5"}\n'),
    (read_redis, '{"küche:192.168.1.7": {"type": "string", "value": "21.5"}}'),
    (read_redis, '[{"küche:192.168.1.7": "21.5"}]'),
    (read_mosquitto, '{"topic": "küche/192.168.1.7", "payloadlen": 4, "payload": "21.5"}\nTimed out\n'),
    (read_mosquitto, "küche/192.168.1.7 20\n\nküche/192.168.1.7 21.5\n"),
]


@pytest.mark.parametrize(("reader", "text"), SAME)
def test_formats_encodings_and_line_endings_agree(reader, text):
    for encoding in ("utf-8", "utf-8-sig", "utf-16", "utf-16-le", "cp1252"):
        for ending in ("\n", "\r\n", "\r"):
            found = read(reader, text.replace("\n", ending).encode(encoding))
            assert (found.values, found.skipped) == ({Path(("küche", "192.168.1.7")): 21.5}, [])


def test_trees_keep_types_and_stop_at_a_depth():
    text = "a: {1: [x], at: 2026-01-02T00:00:00Z, s: {$ref: on}, p: {$path: b.c}}"
    inner = {1: ["x"], "at": datetime(2026, 1, 2, tzinfo=UTC), "s": {"$ref": "on"}, "p": Path(("b", "c"))}
    assert values(read_yaml, text, depth=1) == {("a",): inner}
    assert set(values(read_yaml, text)) == {("a", 1), ("a", "at"), ("a", "s", "$ref"), ("a", "p")}
    assert values(read_json, '{"a.b": 1}', separator=".") == {("a", "b"): 1}


@pytest.mark.parametrize(
    ("cells", "wanted"),
    [
        (["1.234", "2,5"], [1234, 2.5]),
        (["1.234", "1,000.5"], [1.234, 1000.5]),
        (["007", "192.168.100.200", "+4930123456", "1.2.2026"], ["007", "192.168.100.200", "+4930123456", "1.2.2026"]),
        (["TRUE", "'=1", '"""5"""', "[1]", '"a\nb"'], [True, "=1", "5", [1], "a\nb"]),
    ],
)
def test_cells(cells, wanted):
    text = "path;value\n" + "".join(f"a{number};{cell}\n" for number, cell in enumerate(cells))
    assert list(values(read_csv, text).values()) == wanted


def test_options_settle_ambiguous_tables():
    text = "path;value\na.b/c;1,234"
    assert values(read_csv, text, separator="/", decimal=",") == {("a.b", "c"): 1.234}
    assert values(read_csv, text, separator=".", text=True) == {("a", "b/c"): "1,234"}


def test_redis_collections_and_databases():
    text = """{"db": 0, "key": "k", "type": "zset", "value": [["m", "2"]]}
              {"db": 3, "key": "k", "type": "hash", "value": {"n": "1"}}"""
    assert values(read_redis, text) == {("db0", "k"): {"m": 2}, ("db3", "k"): {"n": 1}}


def test_verbose_messages_with_spaces_line_breaks_and_bytes():
    data = b'z/Living room {"a": 1}\npretty {\n  "a": 2\n}\nraw \xff\xfe\n'
    assert values(read_mosquitto, data) == {
        ("z", "Living room"): {"a": 1},
        ("pretty",): {"a": 2},
        ("raw",): b"\xff\xfe",
    }


def test_retained_messages_stay_exact():
    assert values(read_mosquitto, "/a 1.50", below=Path(("mqtt",))) == {("mqtt", "", "a"): "1.50"}


@pytest.mark.parametrize(
    ("reader", "text", "why"),
    [
        (read_json, '{"@": {"users": 1}}', "reserved"),
        (read_json, '{"a": "\\ud800"}', ""),
        (read_yaml, "1.10: x", "in quotes"),
        (read_csv, "path,value\na,#DIV/0!", "spreadsheet error"),
        (read_csv, "path,value\na,", "value is empty"),
        (read_csv, "path,value\na,1\na,2", "replaced"),
        (read_consul, '[{"key": "a", "value": "?"}]', "base64"),
        (read_etcd, '{"kvs": [{"key": "YQ==", "lease": 7}]}', "temporary"),
        (read_mosquitto, "$SYS/uptime 3", "broker"),
        (read_mosquitto, "a 1\na (null)", "clears"),
        (read_mosquitto, '{"topic": "a", "payloadlen": 9, "payload": "x"}', "1 of its 9"),
    ],
)
def test_skipped_entries_are_reported(reader, text, why):
    (skipped,) = read(reader, text).skipped
    assert why in skipped.why


@pytest.mark.parametrize(
    ("reader", "text", "why"),
    [
        (read_csv, "path;value\na;1.234", "line 2.*--decimal"),
        (read_csv, "path,value\na,21,5", "line 2: too many"),
        (read_csv, 'path,value\na,"x\nb,2', "line 2: a quote"),
        (read_csv, "path,value\na.b,1\nc/d,2", "--separator"),
        (read_csv, "Pfad;Wert\na.b;1", "no header"),
        (read_csv, "PK\3\4", "workbook"),
        (read_json, '{\n"a": ', "line 2"),
        (read_etcd, '{"a": 1}', "etcdctl"),
        (read_redis, "REDIS0011", "RDB"),
    ],
)
def test_unusable_files_name_the_cause(reader, text, why):
    with pytest.raises(ValueError, match=why):
        read(reader, text)


WORDS = st.sampled_from(["key", "value", "kvs", "type", "zset", "topic", "payload", "$time", "$map", "@", "YQ==", ""])


@pytest.mark.slow
@settings(max_examples=60, derandomize=True)
@given(st.recursive(WORDS | st.none() | st.integers(), lambda x: st.lists(x) | st.dictionaries(WORDS, x), max_leaves=8))
def test_no_document_crashes_a_reader_or_reaches_the_system_tree(document):
    for reader in dict(SAME):
        with suppress(ValueError):
            assert all(path[0] != "@" for path in values(reader, json.dumps(document)))


@pytest.mark.parametrize(
    ("reader", "text"),
    [
        (read_csv, "path,value\nb,21,5\na,1"),
        (read_consul, '[{"key": "b"}, {"key": "a", "value": "MQ=="}]'),
        (read_etcd, '{"kvs": [{"key": "?"}, {"key": "YQ==", "value": "MQ=="}]}'),
        (read_redis, '[5, {"key": "a", "value": "1"}]'),
        (read_mosquitto, '{"topic": "b"}\n{"topic": "a", "payload": "1"}'),
    ],
)
def test_a_malformed_record_does_not_sink_the_others(reader, text):
    found = Imported(Options())
    reader(text.encode(), found)
    assert (list(found.values.values()), len(found.skipped)) == ([1], 1)


@pytest.mark.parametrize(
    ("text", "elements"),
    [
        (":.moat.kv.knx", (".moat", "kv", "knx")),
        ("knx:1:x1f.on_off:b11", ("knx", 1, 31, "on_off", 3)),
        ("a:_b.12::30:e.1", ("a b", "12:30", "", "1")),
        (":mold.a", ("a",)),
        ("':'", ()),
    ],
)
def test_paths_in_the_yaml_of_moat(text, elements):
    assert values(read_yaml, f"prefix: !P {text}") == {("prefix",): Path(elements)}


def test_a_tag_of_moat_without_an_equivalent_costs_only_its_entry():
    found = read(read_yaml, "a: !P x:t\nb: [!env HOME]\nc: !P x..y\nd: !hex 01:ff")
    assert found.values == {Path(("d",)): b"\x01\xff"}
    assert [one.path for one in found.skipped] == ["a", "b", "c"]


def test_only_lasting_messages_become_retained():
    messages = [
        {"topic": "lamp", "payload": "on", "retain": 1},
        {"topic": "door/set", "payload": "open", "retain": 0},
        {"topic": "offer", "payload": "1", "retain": 1, "properties": {"message-expiry-interval": 60}},
    ]
    found = read(read_mosquitto, json.dumps(messages), below=Path(("mqtt",)))
    assert found.values == {Path(("mqtt", "lamp")): "on"}
    assert [one.path for one in found.skipped] == ["door/set", "offer"]


def test_ignored_columns_are_named():
    (note,) = read(read_csv, "path,value,Unit\na.b,70,°F\n").notes
    assert note.endswith("ignored: Unit")


@pytest.mark.parametrize(
    ("other", "cell", "value"),
    [("1.5", "(3.5)", -3.5), ("1", "1.003,5-", -1003.5), ("text", "(3.5)", "(3.5)"), ("1", "(030)", "(030)")],
)
def test_an_accountants_negative_is_a_number_among_numbers_and_always_noted(other, cell, value):
    imported = read(read_csv, f"path;value\na;{other}\nb;{cell}\n")
    assert imported.values[Path(("b",))] == value
    (note,) = imported.notes
    assert note.startswith(f"line 3: {cell} ")
