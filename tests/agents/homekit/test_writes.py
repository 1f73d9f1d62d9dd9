"""A scene's commands succeed and fail one by one."""

from types import SimpleNamespace

import pytest

from kvagents.framework import Failed
from kvagents.homekit.tile import Tile
from kvagents.homekit.writes import ANSWER_S, NO_RESPONSE, write
from kvnode.client import Quality
from kvnode.model.outcomes import Outcome, Result
from tests.agents.homekit.test_accessories import DRIVER, LINK, out, show, things

ON = 0x43025


@pytest.mark.anyio
async def test_a_refused_lamp_fails_alone_and_nobody_waits_for_a_lost_one():
    outcomes = {"good": Outcome.DONE, "lost": Outcome.FAILED, "refused": None, "slow": Outcome.PENDING}
    waits = {}

    async def command(values, timeout):  # noqa: ASYNC109  # as Link.command
        if any(path[-1] == "refused" for path in values):
            raise Failed("denied", "no right")
        waits.update({path[-1]: timeout for path in values})
        return {path: Result(outcomes[path[-1]]) for path in values}

    lamps = things({f"home.{name}": out("light") for name in outcomes})
    tiles = {lamp.aid: Tile(DRIVER, lamp, LINK) for lamp in lamps}
    for tile in tiles.values():
        show(tile.panels[0], good=False, lost=Quality.LOST, refused=False, slow=False)
    link = SimpleNamespace(command=command, kv=SimpleNamespace(is_connected=True))
    statuses = await write(link, tiles, [{"aid": aid, "iid": ON, "value": 1} for aid in tiles], None)
    assert statuses == [0, NO_RESPONSE, NO_RESPONSE, 0]
    assert waits == {"good": ANSWER_S, "lost": 0, "slow": ANSWER_S}
