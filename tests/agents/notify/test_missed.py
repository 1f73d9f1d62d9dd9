"""Which of the copies below ``@.messages`` a channel delivers."""

from __future__ import annotations

import json
from datetime import UTC, datetime
from pathlib import Path as FilePath

import msgspec
import pytest

from kvagents.notify.missed import MissedMessages
from kvagents.notify.outbox import Ledger
from kvnode.client import Change
from kvnode.core.path import Path, Pattern
from kvnode.core.ticks import Dot
from kvnode.security.rights import READ, WRITE, Rights, rules_in

ENTRIES = json.loads((FilePath(__file__).parents[2] / "fixtures/messages-1/entries.json").read_text())
COPY = Path.parse("@.messages.home.notify.5071-3")
TAKEN = msgspec.convert(ENTRIES["@.notify.house.phone"], Ledger).taken
NOW = datetime(2027, 3, 1, 13, tzinfo=UTC)


def channel(taken, name="phone") -> MissedMessages:
    missed = MissedMessages(Path(("agent", "notify", "house", name)), [Pattern("home.notify")], 86_400, taken)
    missed.on_change(copy("cabin", COPY), is_snapshot=True)
    return missed


def copy(node: str, path: Path, **fields) -> Change:
    return Change(path, ENTRIES[str(COPY)] | fields, Dot(f"{node}~{'0' * 16}", 1), 0, "node", None, None, None)


def test_a_stored_copy_is_delivered_once_although_a_later_event_has_overtaken_it() -> None:
    missed = channel(TAKEN)
    assert [(event.value, time.hour) for event, time in missed.take(NOW)] == [("It is freezing", 12)]
    assert list(channel(missed.pruned()).take(NOW)) == []


@pytest.mark.parametrize(("taken", "name"), [(None, "phone"), (TAKEN, "edited")])
def test_a_channel_gets_nothing_from_before_it_took_the_path(taken, name: str) -> None:
    assert list(channel(taken, name).take(NOW)) == []


@pytest.mark.parametrize(
    ("node", "fields", "count"),
    [("north", {}, 1), ("cabin", {}, 2), ("north", {"event": "Leak"}, 2), ("north", {"time": NOW}, 2)],
)
def test_only_the_same_message_from_another_lead_is_left_out(node: str, fields, count: int) -> None:
    missed = channel(TAKEN)
    missed.on_change(copy(node, COPY.parent / "9-3", session="9", **fields), is_snapshot=False)
    assert len(list(missed.take(NOW))) == count


def test_a_copy_is_as_readable_as_its_event_and_cannot_be_written() -> None:
    rights = Rights(rules_in({"rules": [[["home.notify"], [], READ], [["home.notify"], [], WRITE]]}))
    assert rights.reads(COPY)
    assert not rights.may(COPY, WRITE)
    assert not rights.reads(Path.parse("@.messages.home.private.5071-3"))
