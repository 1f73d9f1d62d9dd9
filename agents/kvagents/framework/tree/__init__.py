"""An agent's traffic with the tree: following, writing and reporting.

Each of the three has one main module, with helpers beside it:

* ``follower`` delivers changes to bindings. It uses ``subscriptions``, ``change_queue`` and ``reverts``.
  ``point_index`` and ``targets`` build on it.
* ``writer`` stores values. It uses ``unsynced``, and ``volatile`` builds on it.
* ``reporter`` publishes errors, points and the status. It uses ``report``, ``pace``, ``declarations``,
  ``source_writes``, ``down_list``, ``liveness``, ``outages`` and ``silence``. ``grants`` builds on it.

With several hosts, ``takeover`` keeps the events that a new lead has missed. After a partition, ``fence`` and
``fence_runner`` hold back the other side's writes, and ``merging`` reconciles the readings.
``reads`` has one-off reads, and ``questions`` has remote calls.
"""
