"""Topics: filters against a plain comparison, paths and payloads there and back."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvagents.mqtt.session import Message
from kvagents.mqtt.session.topics import FilterError, FilterIndex, fits, parse_filter
from kvagents.mqtt.tree.paths import TopicError, path_of, topic_of
from kvagents.mqtt.tree.payloads import exact_value, payload_of, typed_value
from kvagents.mqtt.tree.retained import RetainedIndex
from kvnode.core.path import Path

levels = st.sampled_from(["", "a", "b", "$x"])
topics = st.lists(levels, min_size=1, max_size=4).map("/".join)
filters = st.builds(
    lambda found, end: "/".join([*found, *end]),
    st.lists(levels | st.just("+"), min_size=1, max_size=3),
    st.sampled_from([[], ["#"]]),
).filter(bool) | st.just("#")


@pytest.mark.slow
@given(st.lists(filters, max_size=8), st.lists(topics, max_size=8))
def test_the_indexes_find_what_a_plain_comparison_finds(wanted: list[str], there: list[str]) -> None:
    index: FilterIndex[int] = FilterIndex()
    retained = RetainedIndex()
    for number, text in enumerate(wanted):
        index.put(parse_filter(text).levels, number, number)
    for topic in there:
        retained.put(Message(topic, b"x"))
    for topic in there:
        expected = {number for number, text in enumerate(wanted) if fits(parse_filter(text).levels, topic)}
        assert {number for number, _ in index.matches(topic)} == expected
    for text in wanted:
        found = [message.topic for message in retained.matching(parse_filter(text).levels) if message]
        assert sorted(found) == sorted({topic for topic in there if fits(parse_filter(text).levels, topic)})
    for number, text in enumerate(wanted):
        index.remove(parse_filter(text).levels, number)
    for topic in there:
        retained.remove(topic)
        assert index.matches(topic) == []
    assert retained.count == 0
    assert list(retained.matching(("#",))) == [None]


@pytest.mark.parametrize("text", ["", "a/#/b", "a#", "a+/b", "##", "$share/g", "$share/+/a", "$share//a"])
def test_texts_that_are_no_filters(text: str) -> None:
    with pytest.raises(FilterError):
        parse_filter(text)


text = st.text(st.characters(exclude_characters="\0", exclude_categories=["Cs"]), max_size=6)


@given(st.lists(text | st.integers(-(2**63), 2**63 - 1), min_size=1, max_size=4).map(Path))
def test_each_path_that_has_a_topic_is_the_path_of_that_topic(path: Path) -> None:
    topic = topic_of(path)
    if topic is None:
        assert path[0] in ("@", "agent", "mqtt")
    else:
        assert path_of(topic) == path
        assert not set(topic) & {"+", "#"}


@pytest.mark.parametrize(
    ("topic", "path"),
    [
        ("a//b", Path(("mqtt", "a", "", "b"))),
        ("42/@", Path(("mqtt", "42", "@"))),
        ("kv", Path(("mqtt", "kv"))),
        ("kv/home/attic/temp", Path(("home", "attic", "temp"))),
        ("kv/knx/:1/a:u002fb", Path(("knx", 1, "a/b"))),
    ],
)
def test_paths_of_topics(topic: str, path: Path) -> None:
    assert path_of(topic) == path
    assert topic_of(path) == topic


@pytest.mark.parametrize("topic", ["$SYS/x", "/".join("a" * 64), "a" * 2100, "kv/", "kv/a.b", "kv/@/x", "kv/agent/x"])
def test_topics_without_a_path(topic: str) -> None:
    with pytest.raises(TopicError):
        path_of(topic)


@pytest.mark.parametrize("char", ["\r", "\x7f", "\x85", "\ufdd0", "\U0001ffff"])
def test_characters_that_disconnect_subscribers_are_in_no_topic(char: str) -> None:
    with pytest.raises(TopicError):
        path_of(f"a/b{char}")
    assert topic_of(Path(("mqtt", "a", f"b{char}"))) is None
    typed = Path(("home", char))
    assert path_of(topic_of(typed)) == typed


@given(st.binary(max_size=20))
def test_an_exact_payload_comes_back_as_it_was(payload: bytes) -> None:
    assert payload_of(exact_value(payload)) == payload


TIME = datetime(2026, 12, 18, 17, 0, tzinfo=UTC)


@pytest.mark.parametrize(
    ("payload", "type_", "value"),
    [
        ("21.50", None, 21.5),
        ("21.50", "text", "21.50"),
        (" 42\n", "number", 42),
        ("ON", "boolean", True),
        ("0", "boolean", False),
        ("ON", None, "ON"),
        ('{"a": [1, null]}', None, {"a": [1, None]}),
        ("2026-12-18T17:00:00Z", "time", TIME),
    ],
)
def test_typed_payloads(payload: str, type_: str | None, value: Any) -> None:
    found = typed_value(payload.encode(), type_)
    assert found == value
    assert type(found) is type(value)


@pytest.mark.parametrize(("payload", "type_"), [("ON", "number"), ("21", "boolean"), ("noon", "time"), ("{", None)])
def test_payloads_that_are_not_of_the_type(payload: str, type_: str | None) -> None:
    with pytest.raises(ValueError, match=r"."):
        typed_value(payload.encode(), type_)


@pytest.mark.parametrize(
    ("value", "payload"),
    [
        (True, "true"),
        (21.5, "21.5"),
        ("a", "a"),
        (TIME, "2026-12-18T17:00:00Z"),
        ({"t": TIME}, '{"t":"2026-12-18T17:00:00Z"}'),
    ],
)
def test_values_as_payloads(value: Any, payload: str) -> None:
    assert payload_of(value).decode() == payload
