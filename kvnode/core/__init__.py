"""The replication algorithm: a masterless key-value store, as a pure state machine.

Every node holds a replica of the tree and accepts writes at any time, without a leader or a quorum. The tree is a
CRDT: a map of multi-value registers, whose causality is tracked by dotted version vectors. Changes spread by gossip,
and anti-entropy repairs whatever that has missed. Replicas that have seen the same writes hold the same values.

docs/explanation/replication.md gives the reasons. docs/internals/rules.md is the exact contract, and has the rules R1
to R13 that comments cite.

Usage
-----

The package has no I/O, clock or randomness of its own, so a real node and the simulator run the same code. The owner
of a :class:`~.replica.Replica` repeats three steps:

1. Give it an input, with the time: ``propose`` for local writes, ``receive`` for a peer's message, ``linked`` and
   ``unlinked`` for connections, or ``wake`` at its ``next_deadline``.
2. Call ``take_effects``, and carry them out in order: ``Persist`` rows, ``Send`` messages, ``Notify`` watchers.
3. Call ``persisted`` once the rows of a ``Persist`` are on disk. Sends need not wait for that, but the replica
   acknowledges nothing as stored before it.

A link must deliver its messages reliably and in order, or be cut. docs/internals/architecture.md has a loop that runs.

The algorithm
-------------

**Dots.** Each run of a node writes under a new random ID, its *incarnation*, and numbers its writes with *ticks* from
1. The pair is a *dot*. A replica's *known* is its causal context: the dots whose effect it has, as ranges of ticks.

**Merge.** A *version* of a path has a dot, a value or a tombstone, and a version vector of all that it replaces. A
merge drops the versions that another's vector covers, and keeps concurrent ones as *siblings*. The next write replaces
them all. A read picks or combines them by the path's policy; by default it takes the newest by a hybrid logical clock.
Clocks and policies never decide which version replaces another.

**Gossip.** A new version is pushed to each linked peer, which relays it, so any connected topology works. As in
Plumtree, a relay is put off if the peer probably gets the version from another node, and made only if the peer does
not confirm it in time.

**Anti-entropy.** When a link comes up, both ends exchange digests of *known*. In a *session*, each sends the versions
that the other lacks, and then the ranges of ticks that were replaced meanwhile. There is no log to replay. After the
sessions, and then at intervals, the ends compare fingerprints of their trees. Range-based set reconciliation finds the
paths that differ. A version that the peer knows but no longer holds was replaced or deleted, so it is quarantined.

**Garbage collection.** Acknowledgements of what each node has on disk are gossiped too. A version is causally *stable*
once every member has it, and all that it replaced, on disk. Only then may it lose its vector, or a tombstone be
forgotten. An absent member delays this until it returns or is retired.

Invariants
----------

* Merge is commutative, associative and idempotent.
* Connected, idle replicas reach the same *known*. Full replicas with the same *known* hold the same live versions.
* No dot names two writes, even after a crash, a restored backup or a cloned disk.
* If a dot is known but its version is not held, that version was replaced or deleted, or a crash lost it before any
  member had stored it (R3). To keep this true, ranges are applied only after the versions of their session (R4), a
  damaged store reduces its *known* (R6), and a partial replica's *known* speaks only for its view (R8).
* An acknowledged write stays, as far as its ack level promises, until a write that has seen it replaces it.
* A replaced or deleted value returns only through a new write.
* What a peer lacks is a set of dots, never a queue.

There is no global order of writes. Compare-and-set is atomic on one node only. docs/explanation/promises.md has the
limits, such as those after a store is lost.

Related designs
---------------

Scuttlebutt also sends what a digest shows to be missing. But there each key has one writer, a digest has one highest
version per node, and pairs are drawn at random in rounds. Here any node writes any key, which takes vectors and
siblings. *Known* may have gaps, so a new write can overtake a backlog. And changes are pushed at once, over lasting
links.

SWIM gossips membership, and removes a member that fails its probes. Here membership is data, below ``@.nodes``, and
silence never removes a member. The node uses SWIM's indirect probes only to decide when to close a link, outside this
package.

Files
-----

Read ``entry``, ``ticks``, ``replica``, ``sync`` and ``gc`` first.

================== ====================================================================================================
subject            modules
================== ====================================================================================================
the interface      ``replica``; its inputs and outputs in ``change``, ``effects`` and ``messages``; ``limits``
the CRDT           ``entry`` (versions, merge), ``ticks`` (dots, *known*), ``hlc`` (stamps), ``policy`` (reads)
the state          ``state``; ``tree`` (entries, fingerprints), ``dot_index``, ``deadlines``; ``moments`` for readers
storage            ``stored_state`` (transactions); ``restore`` at a start
batches            ``series``, ``local_series``
paths              ``path``, ``pattern_index``; ``system`` interprets the entries below ``@``
input              ``validation`` and ``msgpack_depth`` for writes; ``handshake``, ``dispatch`` and ``apply_remote``
a link's state     ``peer_state`` (the handshake), and its parts in :mod:`.peer`
gossip             ``sync`` (push, relay), ``lazy_push``, ``receipts``; ``events``, which are not stored
anti-entropy       ``digests``, ``sync`` (sessions), ``offers``, ``backlog``, ``reconcile``, ``quarantine``, ``folds``
membership         ``identity`` (incarnations), ``processes`` (heartbeats, clones), ``lost_readings`` after a crash
garbage collection ``acks``, ``gc``
partial replicas   ``view``, ``partial_replica``, ``lateness``, ``gaps``, ``leaves``
inspection         ``history``, ``catch_up`` (lag), ``compare`` (two trees); ``coverage`` for the simulator
================== ====================================================================================================
"""
