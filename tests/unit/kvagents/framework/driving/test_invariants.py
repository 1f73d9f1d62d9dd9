"""Each invariant of a device is named when it is broken, and no other."""

from functools import reduce

from kvagents.framework.driving.commands import Record
from kvagents.framework.driving.invariants import check_device
from kvagents.framework.driving.part.binding import BindingPhase
from kvagents.framework.driving.part.presence import FirstReading, Reach
from kvagents.framework.driving.part.travel import Travel
from kvagents.framework.driving.parts import Phase
from kvagents.framework.driving.target import Cause, Target
from kvnode.model.causes import Reason
from kvnode.model.holds import SafetyHold
from tests.unit.kvagents.framework.driving.states import BLIND, MOVE, STOP, delivery_of, device_of

TRAVEL = Travel(0, 100, 0, 60, 0)
AWAITED = {"blind.presence.reading": FirstReading.AWAITED}
LOCKED = {
    "device.safety.ruling": SafetyHold(BLIND.src, "fire", 0),
    "blind.slots.is_locked": True,
    "move.slots.is_locked": True,
}
WISH, WRITING = delivery_of(1, Cause.WISH), delivery_of(1, phase=Phase.WRITING)


def target(cause):
    return Target(1, cause, is_due=False)


FAULTS = [
    ("exactly a device that is away has a reason", {"blind.presence.away": "offline"}),
    ("exactly a return has an end", {"blind.presence.reach": Reach.RETURNING}),
    ("exactly an awaited reading has a deadline", AWAITED),
    ("a reading is classified within its event", {"blind.presence.reading": FirstReading.ARRIVING}),
    (
        "only a running binding awaits a reading",
        AWAITED | {"blind.presence.reads_until": 5, "blind.binding.phase": BindingPhase.STOPPED},
    ),
    ("only a motor travels", {"stop.reports.travel": TRAVEL}),
    ("one part of a device travels at a time", {"blind.reports.travel": TRAVEL, "move.reports.travel": TRAVEL}),
    ("a safety hold locks all parts but stop", LOCKED | {"stop.slots.is_locked": True}),
    ("no target is due after an event", {"blind.slots.request": Target(1, Cause.WISH)}),
    ("the record is saved after each event", {"blind.records.current": Record(dot="1")}),
    ("only a locked part has a safety target", {"blind.slots.safety": target(Cause.SAFETY)}),
    (
        "only an output with fail_safe falls back without a node",
        {"blind.slots.fail_safe": Target(1, Cause.FAIL_SAFE, is_due=False, reason=Reason.NODE_LOST)},
    ),
    ("a hand hold is requested only while it lasts", {"blind.slots.request": target(Cause.HAND_HOLD)}),
    ("the delivery that is being written is in the phase WRITING", {"blind.writing": WISH}),
    ("a delivery is for the part's target", {"blind.delivery": WISH}),
    (
        "only the delivery that is being written is in the phase WRITING",
        {"blind.delivery": WRITING, "blind.slots.request": WRITING.target},
    ),
    (
        "a locked part is sent only its safety value",
        LOCKED | {"blind.delivery": WISH, "blind.slots.safety": WISH.target},
    ),
    ("only an output with repeat is repeated", {"blind.repeat.due": 5}),
    ("only an output with renew_within awaits a renewal", {"blind.watchdog.renew_by": 5}),
]


def test_each_broken_invariant_is_named():
    for text, fields in FAULTS:
        device, blind, move, stop = device_of(BLIND, MOVE, STOP)
        assert check_device(device) == []
        for path, value in fields.items():
            top, *between, name = path.split(".")
            setattr(
                reduce(getattr, between, {"device": device, "blind": blind, "move": move, "stop": stop}[top]),
                name,
                value,
            )
        assert set(check_device(device)) == {text}
