"""An agent is a guest of the old system only until something is handed over."""

from __future__ import annotations

import anyio
import pytest

from kvagents.framework.driving.followed_trial import FollowedTrial
from kvnode.core.path import Path
from kvnode.model.trial import HouseTrial


@pytest.mark.anyio
@pytest.mark.parametrize("later", [HouseTrial(), HouseTrial(is_on=True, live=frozenset([Path.parse("home.lamp")]))])
async def test_a_guest_waits_for_a_hand_over_or_the_end(later: HouseTrial) -> None:
    trial = FollowedTrial()
    assert not trial.is_guest
    trial.update(HouseTrial(is_on=True))
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(trial.until_no_guest)
        await anyio.wait_all_tasks_blocked()
        assert trial.is_guest
        trial.update(later)
        assert not trial.is_guest
