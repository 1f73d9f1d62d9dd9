"""The numbering of a link's messages, its flow control, and the live changes that are about to be sent."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from kvnode.core.entry import Version


@dataclass(slots=True)
class Channel:
    """The traffic on a link."""

    window_bytes: int
    chunk_bytes: int
    """The limits on data in flight and on one message of a session; see ``Limits.room``."""
    window: int = 0
    """Bytes sent or queued since the link last drained."""
    seq_out: int = 0
    seq_in: int = 0
    outbox: list[Version] = field(default_factory=list)
    prompt: bool = False
    """True if the writer of a version in `outbox` is waiting for acknowledgements."""

    def next_seq(self) -> int:
        """Use up the number of the next outgoing message."""
        self.seq_out += 1
        return self.seq_out - 1

    def accept(self, seq: int) -> bool:
        """Count an incoming message. Return False if it is not the next one."""
        if seq != self.seq_in:
            return False
        self.seq_in += 1
        return True

    def charge(self, size: int) -> None:
        """Count bytes that bypass the outbox against the window."""
        self.window += size

    def drained(self) -> None:
        """Open the whole window again."""
        self.window = 0

    def queue(self, versions: Sequence[Version], size: int) -> None:
        """Add live changes of this total size to the outbox."""
        self.outbox += versions
        self.window += size

    def hurry(self) -> None:
        """Note that a writer waits for the changes in the outbox."""
        self.prompt = bool(self.outbox)

    def take_outbox(self) -> tuple[list[Version], bool]:
        """Empty the outbox. Return its versions, and whether a writer waits for them."""
        taken = self.outbox, self.prompt
        self.outbox = []
        self.prompt = False
        return taken

    def discard_outbox(self) -> None:
        """Drop the queued changes, which a new session covers."""
        self.outbox.clear()
