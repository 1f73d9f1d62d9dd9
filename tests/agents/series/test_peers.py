"""One store catches up with another in few questions, however the peer splits its answers."""

from __future__ import annotations

import random
from contextlib import closing

import anyio
import msgspec
import pytest

from kvagents.framework.past.track import DAY, SECOND, Track, between
from kvagents.series import edits
from kvagents.series.file import File
from kvagents.series.meaning import About
from kvagents.series.peers import PACKED_BYTES, PAGE, PART, Peers
from kvagents.series.store import Store
from kvnode.core.path import Path
from tests.agents.series.support import T0

START = T0 - T0 % DAY
NOW = START + 3 * DAY


class Question(dict):
    async def permitted(self, paths):
        return paths


@pytest.fixture
def stores(tmp_path):
    with closing(Store(tmp_path / "own", NOW)) as own, closing(Store(tmp_path / "peer", NOW)) as peer:
        yield own, peer


def fill(store, sizes):
    """Give a series of each size that many points on each of two days."""
    rng = random.Random(1)
    for number, size in enumerate(sizes):
        path = Path(("home", number))
        store.name([(path, About())])
        times = [START + day * DAY + at * SECOND for day in range(2) for at in range(1, size + 1)]
        edits.insert(store, path, None, Track(times, [rng.random() for _ in times]))


def pull(own, peer, ignored=()):
    """Return the number of changed days, and the answers about days."""
    answers = []

    async def call(name, arguments):
        question = Question({key: value for key, value in arguments.items() if key not in ignored})
        parts = [part async for part in getattr(Peers(File(peer, peer.files.folder, None)), name)(question)]
        if name == "day":
            answers.append(list(parts))
        return parts

    return anyio.run(Peers(File(own, own.files.folder, None)).pull, call, NOW), answers


def points(store):
    return {path: list(zip(*between(store.read(path, START, NOW), START, NOW), strict=True)) for path in store.series}


def test_a_page_of_small_days_takes_one_question(stores):
    own, peer = stores
    fill(peer, [3] * 2 * PAGE)
    changed, answers = pull(own, peer)
    assert points(own) == points(peer)
    assert changed == 4 * PAGE
    assert len(answers) <= 6


@pytest.mark.parametrize("ignored", [(), ("more",)], ids=["this release", "1.0.0"])
def test_days_of_all_sizes_arrive_whole(stores, ignored):
    own, peer = stores
    sizes = [1, PART + 1, 2, 3_000, 3_000, 3_000, 3_000, 3, PART, 4]
    fill(peer, sizes)
    changed, answers = pull(own, peer, ignored)
    assert points(own) == points(peer)
    assert changed == 2 * len(sizes)
    packed = [parts[-1] for parts in answers if isinstance(parts[-1], list)]
    assert all(len(msgspec.msgpack.encode(days)) <= PACKED_BYTES + 3 for days in packed)
