"""The bounds of a broker's backlog, and its stored records of losses."""

import json
from datetime import UTC, datetime
from pathlib import Path as FilePath
from unittest.mock import Mock, patch

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvagents.mqtt.io.unsent_file import NAME, UnsentFile
from kvagents.mqtt.session import Message
from kvagents.mqtt.tree import backlog
from kvagents.mqtt.tree.held import IncomingMessage
from kvagents.mqtt.tree.losses import LossRecord, record_in
from kvnode.core.path import Path
from tests.support.moves import MOVES, no_patience

STORED = json.loads(FilePath(__file__).with_name("losses-1.json").read_text())


@given(st.lists(st.tuples(st.sampled_from("abcdef"), st.integers(0, 60))))
def test_each_message_is_kept_or_reported_and_a_topic_loses_its_oldest_first(published):
    messages = [
        backlog.LiveMessage(IncomingMessage(Message(topic, b""), "", None, None, 0.0, number), Path(), "", size)
        for number, (topic, size) in enumerate(published)
    ]
    waiting = backlog.Backlog()
    with patch.multiple(backlog, MAX_BACKLOG=4, MAX_BACKLOG_BYTES=100):
        dropped = [old for message in messages for old in waiting.add(message)]
    kept = waiting.pop_all()
    assert len(kept) <= 4
    assert sum(message.size for message in kept) <= 100
    for topic in "abcdef":
        expected = [message for message in messages if message.item.message.topic == topic]
        assert [message for message in dropped + kept if message.item.message.topic == topic] == expected


def test_a_stored_record_is_read():
    expected = LossRecord({"cellar/leak": datetime(2027, 1, 4, 12, tzinfo=UTC)}, datetime(2027, 1, 3, 8, tzinfo=UTC))
    assert record_in(STORED["@.mqtt.brokers.attic.lost"]) == expected


@pytest.mark.anyio
@pytest.mark.parametrize(("text", "topics"), [(json.dumps(STORED[NAME]), STORED[NAME]), ("[", [])])
async def test_the_stored_topics_are_noted_as_lost(tmp_path, text, topics):
    (tmp_path / NAME).write_text(text)
    upstream = Mock()
    await UnsentFile(tmp_path, upstream).load()
    assert [call.args[0] for call in upstream.outbox.losses.note.call_args_list] == topics


@pytest.mark.anyio
@pytest.mark.parametrize("move", MOVES)
async def test_unsent_messages_and_lost_topics_outlast_a_move_of_the_folder(tmp_path, monkeypatch, move):
    def message(number):
        return Mock(item=Mock(number=number, received_at=0.0), is_write=False, stored=lambda: number)

    no_patience(monkeypatch)
    folder = tmp_path / "data"
    folder.mkdir()
    upstream = Mock(unsent=lambda: [message(1)])
    upstream.outbox.losses.unrecorded = ["a"]
    file = UnsentFile(folder, upstream)
    await file._save()
    move(folder)
    upstream.unsent = lambda: [message(1), message(2)]
    await file._save()
    assert len(UnsentFile(folder, upstream)._read()[0]) == 2
    assert json.loads((folder / NAME).read_text()) == ["a"]
