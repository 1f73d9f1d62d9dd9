"""Holds back what another host has written during a partition, until the node finds that host current. Pure.

An instance is *deposed* if its agent is active on another host. Its decisions, such as commands, are *fenced* (or
*void*): they are in the tree, but must not be carried out. Its readings still count.

For example, attic and cellar both lead during a partition. The bell is pressed on cellar's side, and cellar's rules
ring the chime. When the hosts meet, attic stays the lead and receives cellar's writes one by one. If its rules saw the
press first, they would ring again. So the writes wait in a backlog until the node's verdict arrives in the same stream.
The rules then get the press together with the record that it was handled, and cellar's command is fenced.
"""

from __future__ import annotations

from typing import Final

from kvnode.client import Change, EventItem
from kvnode.model.fencing import is_decision
from kvnode.model.hosts import Meeting, Standing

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

    def is_fenced(self, item: Item) -> bool:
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

    def is_behind(self, host: str) -> bool:
        """Return True while writes that a host has made during a partition may still follow."""
        return host in self.backlogs or host in self.standing.unheard or host in self.standing.catching_up

    def _must_wait(self, item: Item) -> bool:
        is_remote = item.node != self.node
        agent_roams = self._agent in self.standing.active
        if is_remote and agent_roams and self.is_behind(item.node):
            return True
        return self.is_fenced(item)  # the news that its writer has been elected may be just behind it

    def drop_overtaken(self, change: Change, but: str | None = None) -> None:
        """Drop the waiting changes at the same path, which would come after this newer one, `but` those of one host."""
        for host, backlog in self.backlogs.items():
            if host != but:
                backlog[:] = [item for item in backlog if item.path != change.path or isinstance(item, EventItem)]

    def valid_sibling(self, fenced: Change, before: Change | None) -> Change | None:
        """Return a valid version that a fenced one hides, unless it was there `before`."""
        known = () if before is None else before.dots
        for sibling in fenced.others:
            is_fenced = self.is_deposed(sibling.author, sibling.node) and is_decision(sibling.path, sibling.author)
            if not sibling.deleted and not is_fenced and sibling.dot not in known:
                return Change(
                    sibling.path,
                    sibling.value,
                    sibling.dot,
                    sibling.stamp,
                    sibling.author,
                    sibling.principal,
                    sibling.expiry,
                    sibling.lease,
                    written_ms=sibling.written_ms,
                )
        return None

    def on_standing(self, standing: Standing) -> dict[str, Meeting]:
        """Take a new view of the election, and return the hosts that have just become current."""
        before = self.standing.current
        self.standing = standing
        return {host: meeting for host, meeting in standing.current.items() if before.get(host) != meeting}

    def releasable_hosts(self) -> list[str]:
        """Return the hosts whose backlog need not wait any longer, because its writer has been elected since."""
        behind = {*self.standing.unheard, *self.standing.catching_up}
        return [
            host
            for host, backlog in self.backlogs.items()
            if host not in behind and not any(map(self.is_fenced, backlog))
        ]
