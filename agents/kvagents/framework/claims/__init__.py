"""Decides which of several instances drives an agent, a bus or a binding.

An instance drives once it has passed up to four checks:

1. ``home``: if the agent is pinned to a node, the instance runs there.
2. ``membership``: the nodes have elected its host, and it has not just hung (``stalls``).
3. ``claim``: it holds the agent's lease, which ``keeper`` acquires and renews. ``process`` detects a dead holder,
   by its ``life_lock``.
4. ``buses``: no other agent holds the bus of the binding.

An instance that waits is listed by ``standby``. Agents whose instances are all active use ``unclaimed``.
"""
