"""Each way to use a stream works, or fails at once and names the way that does. Errors can cross processes."""

from __future__ import annotations

import pickle
from datetime import UTC, datetime

import anyio
import pytest

from kvnode.client import Closed, KvError, connect, errors, sync
from tests.harness.inprocess import WAIT_S
from tests.unit.client.test_sync import served

STREAMS = {
    "tree": lambda kv, _: kv.tree("home"),
    "watch": lambda kv, _: kv.watch("home"),
    "follow": lambda kv, _: kv.follow(["home.#"]),
    "mirror": lambda kv, _: kv.mirror("home"),
    "changes": lambda kv, _: kv.changes(["home.#"], datetime(2020, 1, 1, tzinfo=UTC)),
    "events": lambda kv, _: kv.events("home"),
    "dump": lambda kv, _: kv.dump("home"),
    "backup": lambda kv, _: kv.backup(),
    "resume_watch": lambda kv, folder: kv.resume_watch(folder / "state", "home"),
    "link_changes": lambda kv, _: kv.link_changes(),
}


@pytest.fixture(scope="module")
def address():
    with served() as address, sync.connect(address) as kv:
        kv.set("home.a", 1)
        kv.set("home.b", 2)
        yield address


@pytest.mark.anyio
@pytest.mark.parametrize("name", STREAMS)
async def test_an_async_stream_names_its_form(address, name, tmp_path):
    async with connect(address) as kv:
        stream = STREAMS[name](kv, tmp_path)
        with pytest.raises(TypeError, match="async with"):
            list(stream)
        with pytest.raises(TypeError, match="async with"), stream:
            pass
        with pytest.raises(TypeError, match="async with"):
            await stream
        if name == "link_changes":
            assert await anext(stream) == "n"
            async with stream:
                return
        with anyio.fail_after(WAIT_S), pytest.raises(RuntimeError, match="async with"):
            await anext(aiter(stream))
        async with stream:
            pass
        with pytest.raises(RuntimeError, match="only once"):
            await stream.__aenter__()


@pytest.mark.anyio
async def test_a_mirror_without_its_block_does_not_seem_empty(address):
    async with connect(address) as kv:
        mirror = kv.mirror("home")
        for read in (len, lambda m: m.get("home.a"), lambda m: "home.a" in m, lambda m: m.items()):
            with pytest.raises(RuntimeError, match="async with"):
                read(mirror)
        with pytest.raises(RuntimeError, match="async with"):
            await mirror.set("home.a", 1)


@pytest.mark.anyio
async def test_a_listing_that_is_read_after_its_block_does_not_seem_complete(address):
    async with connect(address) as kv:
        async with kv.tree("home") as rows:
            await anext(rows)
            await kv.status()  # the listing's end has arrived by now
        with pytest.raises(Closed):
            await anext(rows)


@pytest.mark.parametrize("name", STREAMS)
def test_a_blocking_stream_takes_a_block_and_names_its_form(address, name, tmp_path):
    with sync.connect(address) as kv:
        with STREAMS[name](kv, tmp_path) as stream:
            for use in (aiter, anext, lambda stream: stream.__aenter__()):
                with pytest.raises(TypeError, match="write `for item in"):
                    use(stream)
            if name == "events":
                kv.send("home.bell", True)
            elif name == "mirror":
                kv.set("home.a", 1)
            if name != "backup":  # this node has no store
                assert next(iter(stream)) is not None
        with pytest.raises(Closed):
            next(stream)


class Leak(KvError):
    def __init__(self, room):
        super().__init__("leak", f"water in the {room}", {"dots": [("a~1", 2)]})


@pytest.mark.parametrize("code", [*errors._CLASSES, "bad_value", "own"])
def test_an_error_survives_pickling(code):
    error = Leak("cellar") if code == "own" else errors.error(code, "why", {"outcome": "unknown"})
    error.add_note("a note")
    copy = pickle.loads(pickle.dumps(error))
    assert (type(copy), str(copy), vars(copy)) == (type(error), str(error), vars(error))


def test_what_a_node_answers_survives_pickling(address):
    with sync.connect(address) as kv:
        reading = kv.get("home.b")
        assert pickle.loads(pickle.dumps(reading)) == reading
        with pytest.raises(errors.CasFailed) as caught:
            kv.set("home.a", 5, expect=reading)
        assert pickle.loads(pickle.dumps(caught.value)).dots == caught.value.dots != ()
