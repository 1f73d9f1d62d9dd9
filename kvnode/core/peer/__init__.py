"""The parts of a link's state, which :class:`~kvnode.core.peer_state.PeerState` puts together.

Any module may read a part, but only the part's own methods assign to its fields. So each file here shows all of its
transitions. The parts do not know each other, and send nothing.
"""
