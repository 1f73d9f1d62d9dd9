"""What a stopping agent says of the fail-safe values that it could not deliver."""

from unittest.mock import AsyncMock, sentinel

import pytest

from kvagents.framework.driving.last_commands import LastCommands
from kvnode.core.path import Path


@pytest.mark.anyio
@pytest.mark.parametrize("has_node", [True, False])
async def test_each_value_that_may_not_have_arrived_is_logged_once(caplog, has_node):
    commands = LastCommands()
    free, blocked = AsyncMock(return_value=None), AsyncMock(return_value="no broker")
    for name in ("down", "written", "forgotten", "free", "one", "two"):
        commands.expect(Path((name,)), Path(("home", name)), 0)
    for name, find in [("free", free), ("one", blocked), ("two", blocked), ("unknown", blocked)]:
        commands.leave_to_node(Path((name,)), find)
        commands.note_written(Path((name,)))
    commands.note_written(Path(("written",)))
    commands.forget(Path(("forgotten",)))
    if has_node:
        await commands.check_queued(sentinel.kv)
        blocked.assert_awaited_once_with(sentinel.kv)
    commands.fail_rest()
    commands.fail_rest()
    queued = (
        dict.fromkeys(("one", "two"), "no broker")
        if has_node
        else dict.fromkeys(("free", "one", "two"), "no node has taken it")
    )
    reasons = {"down": "its device is not connected", **queued}
    assert sorted(caplog.messages) == [
        f"home.{name} may not have been set to 0: {why}" for name, why in reasons.items()
    ]
