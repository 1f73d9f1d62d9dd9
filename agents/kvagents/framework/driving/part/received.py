"""The commands, the wish and the safety hold that a part has received from the tree. Pure."""

from __future__ import annotations

from dataclasses import dataclass

from kvagents.framework.driving.commands import Command
from kvnode.model.holds import ENDED, SafetyHold


@dataclass(eq=False, slots=True)
class Received:
    """The newest input of each sort, in force or not."""

    newest: Command | None = None
    """The newest write to the command path."""
    wish: Command | None = None
    outdated: str | None = None
    """The ID of a wish that must not be carried out any more."""
    hold: SafetyHold | None = None
    staying: SafetyHold | None = None
    """The safety hold, if its value stays when it ends. After a start, this is the one that the record names."""
    knows_holds: bool = False
    """True once the tree has said whether there is a safety hold."""

    @property
    def valid_wish(self) -> Command | None:
        """The wish, unless the wish is outdated or has been replaced by a newer write."""
        wish = self.wish
        return wish if wish is not None and wish is self.newest and wish.dot != self.outdated else None

    def on_write(self, command: Command) -> None:
        """Take a write, before any judgement. A rule's notice of the end of its wish removes the wish."""
        self.newest = command
        if ENDED in command.mark.after:
            self.wish = None

    def on_wish(self, wish: Command) -> bool:
        """Replace the wish, and return True for a new wish. An outdated wish stays outdated when sent again."""
        is_new = self.wish is None or self.wish.dot != wish.dot
        self.wish = wish
        if self.outdated != wish.dot:
            self.outdated = None
        return is_new

    def outdate(self, wish: Command) -> None:
        """Keep a wish from ever being carried out again."""
        self.outdated = wish.dot

    def remember(self, staying: SafetyHold) -> None:
        """Take the hold that the record of an earlier run names, in case it has ended since."""
        self.staying = staying

    def take_hold(self, hold: SafetyHold | None) -> bool:
        """Take the safety hold, or None. Return True for a change."""
        self.knows_holds = True
        self.staying = hold if hold is not None and hold.stays else None
        if hold == self.hold and (hold and hold.entry()) == (self.hold and self.hold.entry()):
            return False
        self.hold = hold
        return True
