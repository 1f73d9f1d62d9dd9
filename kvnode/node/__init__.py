"""The server around the replica: connections, timers and the disk. It does not know what the values mean.

``driver`` owns the :class:`~kvnode.core.replica.Replica`. It passes in each input with the current time, and carries
out the effects: ``writer`` commits to the store in groups, and ``ack_waiters`` answers a write once it has reached its
ack level. Everything runs on one event loop, so the replica needs no lock.

``startup`` opens the store and the sockets. ``reception`` accepts a connection, ``membership`` authenticates it, and
one of the first two packages takes it over:

========= ==========================================================================
peers     links to other nodes: dialling, discovery and failure detection
clients   sessions: rights on paths, reads, writes, watches and their flow control
upkeep    background work: leases, scrubbing, pruning the history, error records
diagnosis readiness, metrics and the findings of ``kv doctor``
config    the node's settings
========= ==========================================================================

An application attaches through the interface in ``application``: an access policy, a check on writes, and a
contributor to status and metrics. :mod:`kvnode.building` implements it, and assembles the parts into a running node.
"""
