"""Elects the host that runs the agents which have instances on several hosts.

Start with ``election``, which has the rules, and then read ``candidate``, which connects them to the node.
docs/internals/election.md describes the design. The other modules serve those two:

* Comparing hosts: ``heartbeat``, ``fitness`` and ``ranking``.
* Checking the network: ``prober`` schedules ``probes`` of the ``witnesses``, and ``reachability`` keeps the results.
* Local input: ``instances`` lists this host's agents, and ``entries`` reads the tree.
* Across a metered link: ``remote_hosts`` lets a route stand in for repeated heartbeats.
* While a host is down: ``absences`` marks its agents as lost, and ``reports`` opens an error.
* When it returns: ``verdicts`` decides when its data has arrived. ``late_events`` and ``late_readings`` drop what is
  out of date. ``relevance`` selects the verdicts that local agents need.
"""
