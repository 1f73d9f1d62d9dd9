"""The durable queue: order, bound, and what a crash at any byte leaves."""

from __future__ import annotations

from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kvagents.framework.toolbox.spool import Spool
from tests.support.moves import MOVES, remove

MANY = 10**9


def numbers(first: int, end: int) -> list[bytes]:
    return [str(number).encode() for number in range(first, end)]


def test_what_was_appended_is_there_after_a_restart_until_it_is_confirmed(tmp_path: Path):
    spool = Spool(tmp_path / "new", max_bytes=MANY, segment_bytes=100)
    spool.append(numbers(0, 50))
    assert spool.first(3) == numbers(0, 3)
    spool.confirm(20)
    spool.append(numbers(50, 60))
    again = Spool(tmp_path / "new", max_bytes=MANY, segment_bytes=100)
    assert (len(again), again.dropped) == (40, 0)
    assert again.first(100) == numbers(20, 60)
    again.confirm(40)
    assert again.size <= 100, "confirmed segments go"
    again.append([b"x"])
    assert Spool(tmp_path / "new", max_bytes=MANY, segment_bytes=100).first(5) == [b"x"]


def test_the_oldest_go_when_there_is_no_room(tmp_path: Path):
    spool = Spool(tmp_path, max_bytes=1000, segment_bytes=100)
    spool.append(numbers(0, 1000))
    assert spool.size <= 1000
    assert len(spool) + spool.dropped == 1000
    assert spool.first(1) == numbers(spool.dropped, spool.dropped + 1)
    with pytest.raises(ValueError, match="too large"):
        spool.append([b"x" * (1 << 25)])


@settings(derandomize=True, max_examples=60)
@given(st.lists(st.binary(min_size=1, max_size=40), min_size=1, max_size=30), st.data())
def test_a_crash_during_a_write_costs_only_that_write(records: list[bytes], data: st.DataObject):
    import tempfile

    with tempfile.TemporaryDirectory() as folder:
        spool = Spool(folder, max_bytes=MANY, segment_bytes=200)
        spool.append(records)
        stands = spool.size
        last = max(Path(folder).glob("*.queue"))
        before = last.stat().st_size
        spool.append([b"torn" * 10])
        last = max(Path(folder).glob("*.queue"))
        start = before if last.stat().st_size > before and spool.size - stands == last.stat().st_size - before else 0
        cut = data.draw(st.integers(start, last.stat().st_size - 1))
        with last.open("r+b") as file:
            file.truncate(cut)
        again = Spool(folder, max_bytes=MANY, segment_bytes=200)
        assert again.first(100) == records
        again.append([b"next"])
        assert Spool(folder, max_bytes=MANY, segment_bytes=200).first(100) == [*records, b"next"]


def test_a_queue_of_the_first_format_opens(tmp_path: Path):
    records = bytes.fromhex("00000001f4dbdf21300000000183dcefb731000000011ad5be0d32")
    (tmp_path / "00000000000000000000.queue").write_bytes(records)
    (tmp_path / "confirmed").write_bytes(b"1\n")
    assert Spool(tmp_path, max_bytes=MANY).first(9) == numbers(1, 3)


def test_records_behind_a_damaged_segment_are_delivered_once(tmp_path: Path):
    Spool(tmp_path, max_bytes=MANY, segment_bytes=100).append(numbers(10, 40))
    middle = sorted(tmp_path.glob("*.queue"))[1]
    middle.write_bytes(middle.read_bytes()[:25])
    spool, delivered = Spool(tmp_path, max_bytes=MANY, segment_bytes=100), []
    assert (len(spool), spool.dropped) == (22, 8)
    while batch := spool.first(5):
        delivered += batch
        spool.confirm(len(batch))
    assert delivered == numbers(10, 22) + numbers(30, 40)


def test_zeros_left_by_a_power_cut_are_a_torn_tail(tmp_path: Path):
    Spool(tmp_path, max_bytes=MANY).append([b"a\0"])
    (segment,) = tmp_path.glob("*.queue")
    segment.write_bytes(segment.read_bytes() + bytes(4096))
    spool = Spool(tmp_path, max_bytes=MANY)
    with pytest.raises(ValueError, match="empty"):
        spool.append([b"refused", b""])
    spool.append([b"b"])
    assert (len(spool), spool.dropped, spool.first(9)) == (2, 0, [b"a\0", b"b"])


@pytest.mark.parametrize("move", MOVES)
def test_records_outlast_a_move_of_the_folder(tmp_path, move):
    spool = Spool(tmp_path / "queue", max_bytes=MANY, segment_bytes=100)
    spool.append(numbers(10, 30))
    move(tmp_path / "queue")
    spool.append(numbers(30, 60))
    spool.confirm(5)
    spool.rescue()
    spool.append(numbers(60, 70))
    assert (spool.files.lost(), spool.dropped) == ([], 0)
    assert Spool(tmp_path / "queue", max_bytes=MANY, segment_bytes=100).first(100) == numbers(15, 70)


def test_the_closed_segments_of_a_deleted_folder_count_as_dropped(tmp_path):
    spool = Spool(tmp_path / "queue", max_bytes=MANY, segment_bytes=100)
    spool.append(numbers(100, 300))
    remove(tmp_path / "queue")
    spool.rescue()
    assert 0 < spool.dropped < 200
    assert spool.first(200) == numbers(100 + spool.dropped, 300)
