"""Handing events over gives neither side a right that the node denies it."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path as FilePath

import anyio
import pytest

from kvnode.client import Change, EventItem, Options, Refused, connect
from kvnode.security.logins import new_token
from kvnode.security.statements import GRANT, LOGIN, USER
from tests.integration.test_rights import anyio_backend, secured
from tests.integration.test_secured_cluster import ADMIN_KEY

__all__ = ["anyio_backend"]
pytestmark = [pytest.mark.anyio, pytest.mark.integration]

HANDING = Options(hands_over="mqtt")
MARK = [["mqtt.mark"], [], "read"]


@pytest.mark.parametrize("loser", ["eva", "bob"])
async def test_nothing_is_handed_over_once_sender_or_receiver_has_lost_the_right(
    tmp_path: FilePath, loser: str
) -> None:
    async with secured(tmp_path) as (node, kv, trust, token):
        other, login = new_token()
        trust.sign(ADMIN_KEY, USER, "bob", {}, 6)
        trust.sign(ADMIN_KEY, LOGIN, "bob.agent", login, 6)
        for user, mode in (("eva", "write"), ("bob", "read")):
            trust.sign(ADMIN_KEY, GRANT, user, {"rules": [MARK, [["mqtt.a"], [], mode]]}, 6)
        await kv.trust.put(trust)
        async with (
            connect(node.address, login=("eva", token), options=HANDING) as eva,
            connect(node.address, login=("bob", other), options=HANDING) as bob,
            eva.follow(["mqtt.#"]) as own,
            bob.follow(["mqtt.#"]) as stream,
        ):

            async def events_until(mark: int) -> list[EventItem]:
                await kv.set("mqtt.mark", mark)
                items = []
                with anyio.fail_after(30):
                    for one in (own, stream):
                        items = []
                        while not any(isinstance(item, Change) and item.value == mark for item in items):
                            items += await one.take()
                return [item for item in items if isinstance(item, EventItem)]

            await events_until(0)
            for mark, is_handed in ((1, False), (2, True)):
                await eva.send("mqtt.a", 0)
                assert [event.seq < 0 for event in await events_until(mark)] == [is_handed]
            trust.sign(ADMIN_KEY, GRANT, loser, {"rules": [MARK]}, 7)
            await kv.trust.put(trust)
            await events_until(3)
            for _ in range(2):
                with suppress(Refused):
                    await eva.send("mqtt.a", 0)
            assert await events_until(4) == []
