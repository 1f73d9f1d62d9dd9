"""Holds back what another host has written while it was apart, until the node finds that host current. Pure.

The verdict arrives in the same stream as the data. A roaming agent then gets all of that host's changes in one batch,
so it sees a press together with the record that the other side has acted on it. Any agent learns by then whether a
decision is void: it is if another instance of its author is active.
"""

from __future__ import annotations

from typing import Final

from kvnode.client import Change, EventItem
from kvnode.data._fencing import is_decision
from kvnode.data.hosts import Meeting, Standing

Item = Change | EventItem


class Fence:
    """The backlog of the instance of `agent` at `node`, which starts with that node's view of the election."""

    def __init__(self, agent: str, node: str, standing: Standing) -> None:
        self._agent: Final = agent
        self.node: Final = node
        self.standing = standing
        self.backlogs: Final[dict[str, list[Item]]] = {}
        """The items that wait, by the host that has written them."""

    def is_deposed(self, author: str, node: str) -> bool:
        """Return True if the author's agent is active on another host than `node`.

        While that host is catching up, this node also gets what an earlier lead wrote rightly, so it cannot tell.
        """
        active = self.standing.active_host(author)
        return active not in ("", node) and active not in self.standing.catching_up

    def is_void(self, item: Item) -> bool:
        """Return True for a decision of a deposed instance."""
        return self.is_deposed(item.author, item.node) and is_decision(item.path, item.author)

    def hold(self, item: Item) -> bool:
        """Add the item to its host's backlog if it has to wait, and return True then."""
        must_wait = self._must_wait(item)
        if isinstance(item, Change):
            self.drop_overtaken(item, but=item.node if must_wait else None)
        if must_wait:
            self.backlogs.setdefault(item.node, []).append(item)
        return must_wait

    def _must_wait(self, item: Item) -> bool:
        """A void decision waits because the news that its writer has been elected may be just behind it."""
        standing = self.standing
        is_behind = item.node in self.backlogs or item.node in standing.unheard or item.node in standing.catching_up
        return (is_behind and item.node != self.node and self._agent in standing.active) or self.is_void(item)

    def drop_overtaken(self, change: Change, but: str | None = None) -> None:
        """Drop the waiting changes at the same path, which would come after this newer one, `but` those of one host."""
        for host, backlog in self.backlogs.items():
            if host != but:
                backlog[:] = [one for one in backlog if one.path != change.path or isinstance(one, EventItem)]

    def valid_sibling(self, void: Change, before: Change | None) -> Change | None:
        """Return a version beside a void one that counts, unless it was there `before`."""
        known = () if before is None else before.dots
        for one in void.others:
            is_void = self.is_deposed(one.author, one.node) and is_decision(one.path, one.author)
            if not one.deleted and not is_void and one.dot not in known:
                fields = (one.path, one.value, one.dot, one.stamp, one.author, one.principal, one.expiry, one.lease)
                return Change(*fields, written_ms=one.written_ms)
        return None

    def take_standing(self, standing: Standing) -> dict[str, Meeting]:
        """Take a new view of the election, and return the hosts that have just become current."""
        before, self.standing = self.standing.current, standing
        return {host: meeting for host, meeting in standing.current.items() if before.get(host) != meeting}

    def elected(self) -> list[str]:
        """Return the hosts whose backlog waits only because its writer has been elected since."""
        return [
            host
            for host, backlog in self.backlogs.items()
            if host not in (*self.standing.unheard, *self.standing.catching_up) and not any(map(self.is_void, backlog))
        ]
