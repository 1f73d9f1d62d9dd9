"""From a command in the tree to a device, and back as an outcome.

Agents call ``drive``. To see how it decides, read ``target`` and then ``machine``, which lists the events and the
modules that handle them. docs/internals/outputs.md has the terms and the reasons.

The pure modules:

* ``target``: the slots, and ``Slots.desired``, which picks the target.
* ``machine``: ``DeviceMachine``: the list of events and their handlers.
* ``device_state``, ``parts``, ``request_slot``: the state of a device and of each part, and the ways to change a
  request.
* ``part``: the pieces of a part's state.
* ``invariants``: the check of their invariants.
* ``admission``, ``wishes``, ``contest``: which commands and wishes count, and which part wins a contradiction.
* ``manual``, ``manual_changes``: manual changes, hand holds and releases.
* ``safety``, ``fail_safe``: the two highest slots.
* ``agreement``: accepting a request that agrees with a safety hold.
* ``reconcile``, ``timers``: when a delivery starts, and what else is due.
* ``delivery``, ``write_results``: attempts, pauses and outcomes, and their effect on who decides.
* ``ordering``, ``slats``, ``power_cuts``: when an attempt may begin.
* ``verdicts``, ``motors``, ``command_errors``: how an attempt went at each type of device, and the error for it.
* ``repetition``: ``repeat``, and resuming it after a restart.
* ``classification``, ``device_reports``: where a report comes from, and the reaction to it.
* ``groups``, ``group_events``: what a write to a group means for its members.
* ``lifecycle``, ``other_hosts``: starts and stops, and merging another host's record.
* ``restarts``: putting back what the fail-safe value of a short stop has replaced.
* ``commands``, ``records``: commands and records as data.
* ``attribution``: the cause of each write and each change, for the record.
* ``addresses``: whether a record is that of the present device.
* ``pending_writes``: which writes a device has yet to show.
* ``turns``: which of several controllers is obeyed.
* ``door_state``: when to pulse the relay of a door.
* ``planning.profiles``: the parts of each type of device, what implies what, timeouts and tolerances.

Those with I/O:

* ``drive``, ``driver``: the function that agents call, and the loop that it runs.
* ``obedience``: reading a slow device again, before the machine judges its read-back.
* ``outputs``: an agent's machines and their records.
* ``last_commands``: warning of fail-safe values that a stopping agent could not deliver.
* ``followed_commands``, ``followed_holds``, ``device_turns``: commands, safety holds and turns in the tree.
* ``followed_devices``: asks the device model which outputs move doors, and which are groups.
* ``group_routing``, ``group_reading``: writing around a group's held members, and deriving its reading.
* ``relay_door``: a door made of a relay and contacts. Its position is a further part of the relay's machine.
* ``followed_trial``, ``held_back``, ``held_back_wiring``: an output in a trial, which shows its state and refuses
  commands.
"""
