"""The tree behind the broker: topics as paths, payloads as values, and the rules by which several brokers agree.

Pure: the node is an interface (:class:`~.node.Node`) and time is an argument. Other modules cite these rules:

R1  A *live* message goes to local sessions at once, then to other hosts as an event. Its author has its QoS.
R2  A *retained* message is written to the tree and delivered from there, even to local subscribers. Every host thus
    uses the tree's order, and after a conflict all subscribers receive the visible value.
R3  A live message waits until the preceding retained message on its topic has come back from the tree. Later messages
    queue behind it. A retained message that is held (R5), or due to a new subscription, is delivered first.
R4  Between hosts, only the newest retained value is guaranteed. QoS 1 and 2 apply between a client and its broker.
R5  While the node is unreachable, the newest retained message of each topic is held, without a PUBACK, until the node
    has been back for 10 s. It is dropped if the client is on another host by then, or has left and another host has
    written the topic. The client's later messages go ahead, but their acknowledgements wait for it.
R6  ``@.mqtt.wills.CLIENT`` records which host has a client. A host that sees another host there closes the connection
    and ends the session, without publishing the will.
R7  A broker that loses a client publishes its will at once, or after its delay; other hosts do, once that host has
    been silent for 30 s by their own running clock. A retained will is one batch: delete that entry if unchanged, and
    write the message. A will is dropped if a *twin*, a connection with the same will, has come since its client was
    last heard. The wills of a broker's previous run go ahead of any newer message at their topics.
R8  The host that has the client has the last word: its broker restores the value that a will overwrote. But a will
    *stands* against the twins that were known while its client lived. With a grace for wills, brokers deliver a will
    after 3 s, if it is still visible.
R9  After a pause of more than 5 s, a broker closes all connections unread, because their buffered data is older than
    what the clients have published elsewhere since. After a shorter pause it reads the tree first.
R10 Sessions stay on their host. After a restart, stored sessions receive the retained messages that they missed.
R11 Brokers end the conflicts in their own entries, and at the topics of wills, by writing the visible version again.
R12 While the node is stalled or unreachable, live messages are acknowledged and kept, on disk too. They are handed on
    with their delay, as are held retained messages. After 60 s, a message is only good as a reading: other brokers do
    not deliver it, and a command below ``kv/`` is refused. The topics of messages that were lost are recorded.
R13 The same holds for a message whose expiry interval has passed. A live message has that interval in its author, and
    a retained one as a lease, whose end no subscriber hears of. A will's interval begins when it is published.
R14 A retained message that another one follows within 60 s is also sent as an event that is only good as a reading,
    unless just a measured number has changed. From these *copies*, an agent that was away gets each change in order.
    A topic that bounces faster than the node answers gets only its first copies.

Each of R1 to R11 is needed: without it, some history of kills, partitions, pauses and roaming clients leaves an
online device shown as offline, or vice versa. ``tests/agents/mqtt/histories.py`` runs such histories.
"""

from .typed import TypedValues
from .upstream import TreeUpstream
from .view import TreeView

__all__ = ["TreeUpstream", "TreeView", "TypedValues"]
