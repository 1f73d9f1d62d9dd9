"""Each field of a peer's state, of a device's part and of a running rule has one module that changes it."""

from pathlib import Path

import pytest

from tests.support.writers import writers

ROOT = Path(__file__).parents[2]
RULES = "agents/kvagents/rules"
STATES = {
    "peer": (
        "PeerState Telling ReportedState AckQueue Channel Comparison Awaited Deferred Doubts DigestExchange Neighbours "
        "InboundSessions Sending OutboundSessions Progress Walk Repair Reply",
        ["kvnode/core"],
    ),
    "rule": (
        "Running State Status TriggerMarks CurrentRun TracedRun Setting",
        [f"{RULES}/{folder}" for folder in ("model", "arbitration", "engine", "runtime", "simulation")],
    ),
    "part": (
        "DeviceState ManualChanges PartState Delivery Slots Target Presence Reports Travel Watchdog Received "
        "RecordVersions Losses Outages RepeatTimer Binding Causes",
        ["agents/kvagents/framework/driving"],
    ),
}


@pytest.mark.parametrize("state", STATES)
def test_each_field_has_one_writer(state):
    classes, folders = STATES[state]
    files = [file for folder in folders for file in (ROOT / folder).rglob("*.py")]
    found = writers(set(classes.split()), files)
    shared = {field: sorted(file.name for file in owners) for field, owners in found.items() if len(owners) > 1}
    assert len(found) > 30
    assert not shared, shared


@pytest.mark.parametrize(
    ("statement", "is_change"),
    [
        ("door.keys = []", True),
        ("house.door.keys += [1]", True),
        ("del door.keys[0]", True),
        ("door.keys.append(1)", True),
        ("keys = door.keys; keys[0] = 1", True),
        ("keys = list(door.keys); keys[0] = 1", False),
        ("print(door.keys.count(1))", False),
    ],
)
def test_a_second_writer_is_found(tmp_path, statement, is_change):
    owner = tmp_path / "door.py"
    owner.write_text("class Door:\n    keys: list\n    def lose(self):\n        self.keys.pop()\n")
    other = tmp_path / "other.py"
    other.write_text(f"def use(house, door):\n    {statement}\n")
    assert writers({"Door"}, [owner, other]) == {"Door.keys": {owner, other} if is_change else {owner}}
