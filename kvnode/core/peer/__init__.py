"""The parts of a link's state, which :class:`~kvnode.core.peer_state.PeerState` puts together.

Any module may read a part, but only the part's own methods change its fields. So each file here shows all of its
transitions. The parts keep no references to each other, and send nothing.

Each invariant is written beside its field, and checked by :func:`.invariants.check_peer`.
"""
