"""Sessions outlive the broker: subscriptions, and what was not confirmed, in order."""

from __future__ import annotations

import sqlite3
from contextlib import closing
from pathlib import Path
from unittest.mock import Mock

import anyio
import pytest

from kvagents.mqtt.codec import Disconnect, Property, Publish, Pubrec
from kvagents.mqtt.io.session_file import SessionFile, SessionKeeper
from kvagents.mqtt.session import Broker
from kvagents.mqtt.tree.downtime import Downtime
from tests.agents.mqtt.peer import Peer, memory_broker
from tests.support.moves import MOVES, no_patience

pytestmark = pytest.mark.anyio
STAYS = {"properties": {Property.SESSION_EXPIRY: 1_000}}


def keeper_of(folder: Path, now: float = 0) -> tuple[SessionKeeper, Broker]:
    """The broker's clock begins with each run, the time of day goes on."""
    broker, _ = memory_broker()
    return SessionKeeper(SessionFile(folder), broker, lambda: broker.now, lambda: now + broker.now), broker


async def test_what_was_not_confirmed_comes_again(tmp_path: Path) -> None:
    keeper, broker = keeper_of(tmp_path)
    writer, reader = Peer(broker), Peer(broker, acks=False)
    writer.connect()
    reader.connect("r", **STAYS)
    reader.subscribe("a", qos=2)
    for number in range(3):
        writer.publish("a", str(number), 1 + number % 2)
    assert reader.payloads() == ["0", "1", "2"]
    reader.raw(b"\x50\x02\0\2")  # it has the second one, and did not hear that this is known
    await keeper.save()
    reader.send(Disconnect())
    writer.publish("a", "3", 1)
    await keeper.save()

    for _ in range(2):  # a restart in which nothing happens changes nothing
        keeper, broker = keeper_of(tmp_path, 500)
        await keeper.load()
        await keeper.save()
    writer, reader = Peer(broker), Peer(broker)
    assert reader.connect("r", False, **STAYS).session_present
    found = reader.messages()
    assert [(message.payload, message.dup) for message in found] == [(b"0", True), (b"2", True), (b"3", False)]
    writer.connect()
    writer.publish("a", "4", 1)
    assert reader.payloads() == ["4"]
    await keeper.save()
    keeper, broker = keeper_of(tmp_path, 500)
    await keeper.load()
    reader = Peer(broker)
    reader.connect("r", False, **STAYS)
    assert reader.payloads() == []


@pytest.mark.parametrize("move", MOVES)
@pytest.mark.parametrize("is_last", [False, True])
async def test_sessions_outlast_a_move_of_the_folder(tmp_path: Path, monkeypatch, move, is_last: bool) -> None:
    folder = tmp_path / "data"
    keeper, broker = keeper_of(folder)
    await keeper.load()
    writer, reader = Peer(broker), Peer(broker)
    writer.connect()
    reader.connect("r", **STAYS)
    reader.subscribe("a", qos=1)
    reader.send(Disconnect())
    for number in range(2):
        writer.publish("a", str(number), 1)
        await keeper.save()
    move(folder)
    if not is_last:
        no_patience(monkeypatch)
    writer.publish("a", "2", 1)
    await keeper.save(is_last=is_last)

    keeper, broker = keeper_of(folder)
    await keeper.load()
    reader = Peer(broker)
    reader.connect("r", False, **STAYS)
    assert reader.payloads() == ["0", "1", "2"]


async def test_a_message_that_the_client_refused_does_not_come_again(tmp_path: Path) -> None:
    keeper, broker = keeper_of(tmp_path)
    writer, reader = Peer(broker), Peer(broker, acks=False)
    writer.connect()
    reader.connect("r", **STAYS)
    reader.subscribe("a", qos=2)
    writer.publish("a", "unwanted", 2)
    await keeper.save()
    reader.raw(b"\x50\x03\0\1\x80")  # PUBREC with an error
    await keeper.save()

    keeper, broker = keeper_of(tmp_path)
    await keeper.load()
    reader = Peer(broker)
    assert reader.connect("r", False, **STAYS).session_present
    assert reader.payloads() == []


async def test_sessions_end_also_while_the_broker_is_down(tmp_path: Path) -> None:
    keeper, broker = keeper_of(tmp_path)
    for name in ("stays", "goes"):
        Peer(broker).connect(name, **(STAYS if name == "stays" else {}))
    Peer(broker).connect("away", **STAYS)
    broker.sessions["away"].connection.end("lost", will=True)  # type: ignore[union-attr]
    await keeper.save()
    keeper, broker = keeper_of(tmp_path, 999)
    await keeper.load()
    assert set(broker.sessions) == {"stays", "away"}
    broker.tick(2)
    assert set(broker.sessions) == {"stays"}
    keeper, broker = keeper_of(tmp_path, 1_001)
    await keeper.load()
    assert set(broker.sessions) == {"stays"}, "it was connected, so its time begins now"


@pytest.mark.parametrize(("step_s", "restart_at"), [(0, 3e8), (50_000, 50_000)], ids=["a wrong year", "a step"])
async def test_a_wrong_clock_ends_no_session(tmp_path: Path, step_s: float, restart_at: float) -> None:
    (broker, _), wall = memory_broker(), 0.0
    keeper, peer = SessionKeeper(SessionFile(tmp_path), broker, lambda: broker.now, lambda: wall), Peer(broker)
    peer.connect("away", **STAYS)
    peer.send(Disconnect())
    await keeper.save()
    wall += step_s
    await keeper.save()
    keeper, broker = keeper_of(tmp_path, restart_at)
    await keeper.load()
    assert set(broker.sessions) == {"away"}
    broker.tick(1_001)
    assert not broker.sessions


async def test_a_damaged_file_is_put_aside(tmp_path: Path) -> None:
    (tmp_path / "sessions.db").write_bytes(b"no database" * 1000)
    keeper, broker = keeper_of(tmp_path)
    await keeper.load()
    Peer(broker).connect("r", **STAYS)
    await keeper.save()
    assert (tmp_path / "sessions.broken").exists()
    keeper, broker = keeper_of(tmp_path)
    await keeper.load()
    assert set(broker.sessions) == {"r"}


async def test_the_last_changes_are_written_at_the_end(tmp_path: Path) -> None:
    keeper, broker = keeper_of(tmp_path)
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(keeper.run)
        await anyio.wait_all_tasks_blocked()
        Peer(broker).connect("r", **STAYS)
        tasks.cancel_scope.cancel()
    keeper, broker = keeper_of(tmp_path)
    await keeper.load()
    assert set(broker.sessions) == {"r"}


async def test_the_first_format_is_read_for_ever(tmp_path: Path) -> None:
    with closing(sqlite3.connect(tmp_path / "sessions.db")) as db:
        db.executescript((Path(__file__).parent / "sessions-1.sql").read_text(encoding="utf-8"))
    keeper, broker = keeper_of(tmp_path)
    await keeper.load()
    reader = Peer(broker)
    assert reader.connect("lamp", False, **STAYS).session_present
    assert reader.payloads() == ["on", "off"]


async def test_a_qos_2_message_that_a_restart_interrupted_is_accepted_again(tmp_path: Path) -> None:
    keeper, broker = keeper_of(tmp_path)
    broker.upstream.holds = True  # type: ignore[attr-defined]
    writer = Peer(broker)
    writer.connect("w", **STAYS)
    writer.send(Publish("a", b"x", 2, packet_id=1))
    await keeper.save()
    keeper, broker = keeper_of(tmp_path)
    await keeper.load()
    writer = Peer(broker)
    writer.connect("w", False, **STAYS)
    writer.send(Publish("a", b"x", 2, dup=True, packet_id=1))
    assert writer.read() == [Pubrec(1)]


async def test_the_stored_stamps_show_which_retained_messages_are_new(tmp_path: Path) -> None:
    with closing(sqlite3.connect(tmp_path / "sessions.db")) as db:
        db.executescript((Path(__file__).parent / "sessions-1-stamps.sql").read_text(encoding="utf-8"))
    downtime = Downtime()
    await SessionKeeper(SessionFile(tmp_path), memory_broker()[0], lambda: 0, lambda: 0, downtime=downtime).load()
    topics = ["lamp/set", "lamp/mode"]
    for topic in topics:
        downtime.note(topic, Mock(stamp=117892670000000000))
    assert downtime.end(topics, is_store_whole=True) == ["lamp/mode"]
