"""The commands, the wish and the safety hold that a part has received from the tree. Pure."""

from __future__ import annotations

from dataclasses import dataclass

from kvagents.framework.driving.commands import Command
from kvnode.model.holds import SafetyHold


@dataclass(eq=False, slots=True)
class Received:
    """The newest input of each sort, whether or not it is in force."""

    newest: Command | None = None
    """The newest write to the command path."""
    taken: Command | None = None
    """The newest one that counted as an ordinary command."""
    wish: Command | None = None
    outdated: str | None = None
    """The ID of a wish that must not be carried out any more."""
    hold: SafetyHold | None = None
    knows_holds: bool = False
    """True once the tree has said whether there is a safety hold."""

    @property
    def valid_wish(self) -> Command | None:
        """The wish, unless a newer write has replaced it or it is outdated."""
        wish = self.wish
        return wish if wish is not None and wish is self.newest and wish.dot != self.outdated else None

    def note_write(self, command: Command) -> None:
        """Note a write, before it is judged."""
        self.newest = command

    def take(self, command: Command) -> None:
        """Count a write as an ordinary command, or as the end of its lease."""
        self.taken = command

    def forget_lease(self) -> None:
        """Forget a lease that a wish or a hand hold has replaced."""
        self.taken = None

    def take_wish(self, wish: Command) -> None:
        """Replace the wish."""
        self.wish = wish

    def end_wish(self) -> None:
        """Forget a wish that no rule backs any more."""
        self.wish = None

    def outdate(self, wish: Command) -> None:
        """Keep a wish from ever being carried out again."""
        self.outdated = wish.dot

    def forget_outdated(self) -> None:
        """Forget the outdated wish, because a valid one has replaced it."""
        self.outdated = None

    def take_hold(self, hold: SafetyHold | None) -> bool:
        """Note the safety hold, or that there is none. Return True if that is a change."""
        self.knows_holds = True
        if hold == self.hold and (hold and hold.then) == (self.hold and self.hold.then):
            return False
        self.hold = hold
        return True
