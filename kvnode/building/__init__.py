"""Makes a node part of a building: the election, the household's rights, and the health of the house.

:mod:`kvnode.node` replicates values without knowing their meaning, and :mod:`kvnode.model` defines that meaning. This
package joins the two. Start with ``service``, which assembles a node and runs it, and ``application``, which implements
the node's one interface with the first three of these:

=========== ==================================================================================
access      what the family, children and guests may do with each device, and who signs a write
write_check refuses a child's holds, a deposed agent's decisions, and values of the wrong type
health      adds hosts, programs, errors and qualities to the status, findings and metrics
election    chooses the host that runs each agent which has instances on several hosts
=========== ==================================================================================

The store never depends on the election: every node accepts writes, whichever host leads.
"""
