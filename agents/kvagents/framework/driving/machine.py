"""The state machine of a device: from a command to the device, and back as an outcome. Pure.

The parts of a device, such as a lamp's switch and brightness, share the answer to who decides::

    safety hold  >  fail-safe value  >  hand hold  >  manual change  >  a rule's wish  >  the last value

Events fill and clear each part's slots. ``target`` picks the desired value, ``reconcile`` starts a delivery when the
target changes, and ``delivery`` gets the value to the device. This file lists the events and their handlers.

For each event, call ``tick``, then the event, and then carry out the ``effects``. A lamp is switched on like this::

    machine.commanded(part, on)        # the command fills the request slot
    machine.next(part)                 # returns a Write, which the driver sends
    machine.accepted(part, None)       # the bus has taken the write, so the lamp's report is awaited
    machine.reported(part, True, 0.0)  # effects() now has a Save, with the outcome "done"

docs/internals/outputs.md has the terms and the reasons.
"""

from __future__ import annotations

from kvagents.framework.driving import (
    admission,
    device_reports,
    fail_safe,
    group_events,
    lifecycle,
    motors,
    other_hosts,
    reconcile,
    timers,
    write_results,
)
from kvagents.framework.driving.device_state import DeviceState
from kvagents.framework.driving.parts import ErrorUpdate, Save
from kvagents.framework.driving.records import note_decision


class DeviceMachine(DeviceState):
    """The events of one device. Each handler is a function that takes the state first, and so serves as a method."""

    # The binding starts and stops
    start = lifecycle.start
    remove = lifecycle.remove
    replace_device = lifecycle.replace_device
    describe = lifecycle.describe
    caught_up = lifecycle.caught_up
    stop = lifecycle.stop
    leave = lifecycle.leave
    let_go = lifecycle.let_go
    await_hosts = lifecycle.await_hosts

    # A command or a safety hold arrives
    commanded = admission.commanded
    fenced = admission.fenced
    turn = admission.turn
    impose = admission.impose

    # Time passes
    next = timers.next_task
    deadline = timers.deadline

    # The bus answers a write
    accepted = write_results.accepted
    refused = write_results.refused

    # The device reports
    reported = device_reports.reported
    reported_elsewhere = device_reports.reported_elsewhere
    operated = device_reports.operated
    overdue = motors.overdue
    away = device_reports.away

    # A group or a member is written to
    resists = group_events.resists
    sent_to_members = group_events.sent_to_members
    sent_for_group = group_events.sent_for_group
    group_writes = group_events.group_writes
    group_has_written = group_events.group_has_written
    member_writes = group_events.member_writes
    derived = group_events.derived

    # The node comes and goes
    connect = fail_safe.connect
    lag = fail_safe.lag

    # The record of another host arrives
    merge = other_hosts.merge

    def effects(self) -> list[Save | ErrorUpdate]:
        """Finish an event, and return what has to be recorded. The deadlines may have changed."""
        reconcile.pursue_targets(self)
        effects: list[Save | ErrorUpdate] = []
        if self.errors.updates:
            effects += self.errors.take_updates()
        for part in self.parts.values():
            if part.received.knows_holds:  # until then, the record must go on naming the hold that was in force
                note_decision(part, self.manual_changes.current, self.safety.ruling)
            if part.records.current is not part.records.saved and part.records.current != part.records.saved:
                effects.append(Save(part.traits.src, part.records.save()))
        return effects
