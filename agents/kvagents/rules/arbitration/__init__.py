"""Decides between rules that set one device, and makes the commands. Pure.

* ``arbiter``: which rules prevail at a device, computed from their states.
* ``outputs``: the commands that follow from that.
* ``bids``, ``borrowing``: each rule's values, and those that ``restore`` gives back.
* ``reconciler``: wishes that are written again or ended, and the error ``not_moved``.
* ``device_agents``: the records below ``@.commands``, as the rules read them.
"""
