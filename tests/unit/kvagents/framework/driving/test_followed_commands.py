"""How changes in the tree become the events of a machine."""

import json
from contextlib import ExitStack
from pathlib import Path as FilePath
from types import SimpleNamespace
from unittest.mock import Mock, call

from kvagents.framework.driving.commands import Command
from kvagents.framework.driving.followed_commands import FollowedCommands
from kvagents.framework.driving.followed_holds import FollowedHolds
from kvagents.framework.driving.machine import DeviceMachine
from kvnode.client import Change, Uptodate
from kvnode.core.path import Path
from kvnode.model.holds import Intent, Mark, SafetyHold
from tests.unit.kvagents.framework.driving.bench import T0

ENTRY, SRC = Path.parse("agent.toy.t.x"), Path.parse("x.set")
HOLD = SafetyHold(SRC, "fire", False)


def change(path=SRC, value=5, **fields):
    usual = {"time": T0, "dot": "a:1", "author": "eva [hold 60]", "principal": "eva@house", "lease": None}
    return Mock(spec=Change, path=path, value=value, **usual | {"deleted": False, "expired": False} | fields)


def following():
    link, driver = Mock(), Mock()
    link.outputs.holds = FollowedHolds()
    FollowedCommands(link, SimpleNamespace(path=ENTRY, src=SRC, turn=None), driver).follow(ExitStack())
    hear_holds = link.subscribe.call_args.args[1]
    hear_holds(change(HOLD.path, HOLD.entry()))
    assert (link.subscribe.call_count, driver.mock_calls) == (1, [])
    hear_holds(Mock(spec=Uptodate))
    assert driver.mock_calls == [call.dispatch(DeviceMachine.impose, HOLD)]
    driver.reset_mock()
    (path, hear), more = link.subscribe.call_args
    assert (path, more["config"]) == (SRC, ENTRY)
    return driver.dispatch, hear, more


def test_commands_come_after_the_holds_and_a_deleted_lease_has_ended():
    dispatch, hear, _ = following()
    deleted = change(deleted=True)
    lease = change(author="pid/house [hold 60]", lease=SimpleNamespace(ttl_ms=2500))
    for item in (change(), deleted, change(SRC / "below"), lease, deleted, Mock(spec=Uptodate)):
        hear(item)
    leased = 5, T0, "a:1", "pid/house [hold 60]", Mark(), True, 2.5
    assert dispatch.mock_calls == [
        call(
            DeviceMachine.commanded,
            Command(5, T0, "a:1", "eva [hold 60]", Mark(Intent.HOLD, hold_s=60), False, user="eva@house"),
        ),
        call(DeviceMachine.commanded, Command(*leased, is_over=False, user="eva@house")),
        call(DeviceMachine.commanded, Command(*leased, is_over=True, user="eva@house", is_withdrawn=True)),
        call(DeviceMachine.caught_up),
    ]


def test_the_stored_position_of_a_switch_is_not_a_command():
    row = json.loads((FilePath(__file__).parents[4] / "fixtures/house-entries/switch-position.jsonl").read_text())
    dispatch, hear, _ = following()
    hear(change(value=row["value"], author=row["author"]))
    assert dispatch.mock_calls == []


def test_the_write_of_a_deposed_lead_and_one_that_comes_back_are_refused():
    dispatch, _, more = following()
    more["on_void"](change(deleted=True))
    more["on_void"](change(value=1))
    more["on_revert"](change(value=2))
    found = [(event, command.value, *why) for (event, command, *why), _ in dispatch.call_args_list]
    assert found == [(DeviceMachine.fenced, 1), (DeviceMachine.fenced, 2, "a later command had replaced it")]


def test_an_entry_that_is_held_at_the_start_hears_of_holds_only_afterwards():
    holds, tell, subscribe = FollowedHolds(), Mock(), Mock()
    holds.withhold(lambda entry: entry == ENTRY)
    unsubscribe = holds.listen(ENTRY, SRC, tell, subscribe)
    (hear,) = subscribe.call_args.args
    hear(Mock(spec=Uptodate))
    assert tell.mock_calls == []
    holds.withhold(None)
    hear(change(HOLD.path, HOLD.entry()))
    unsubscribe()
    hear(change(HOLD.path, None))
    assert (tell.mock_calls, holds.in_force(SRC)) == ([call(None), call(HOLD)], None)
