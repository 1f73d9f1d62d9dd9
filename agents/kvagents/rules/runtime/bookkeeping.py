"""Saves the states and safety holds of rules, and reports their errors.

Normally a command is stored together with its rule's state. If losing that state would do no harm, the command gets a
*head start*. For example, a motion rule's command leaves at once, and its state follows when the lamp's agent has
answered, or after `HEAD_START_S`. So the lamp does not wait while the state is encoded and stored.
"""

from __future__ import annotations

from collections.abc import Mapping
from itertools import chain
from typing import Any, Final

from kvagents.framework import Link
from kvagents.rules.engine.acts import Act
from kvagents.rules.engine.engine import Engine
from kvagents.rules.runtime.member import Member
from kvagents.rules.runtime.outbox import Outbox
from kvagents.rules.runtime.outline import Outline
from kvagents.rules.runtime.safety import Safety
from kvnode.core.path import Path
from kvnode.data.clock import AWAITS_SERVER, CLOCK, loop_time
from kvnode.data.errors import Severity

HEAD_START_S: Final = 0.05
"""The longest wait for a device's agent to report on a command, before its rule's state is saved."""


class Bookkeeper:
    """Queues all writes but commands. `members` is the runner's live map of rules.

    `unsaved` is the live set of on/off inputs whose change no stored state shows yet; see ``recall``.
    """

    def __init__(
        self,
        engine: Engine,
        members: Mapping[Path, Member],
        outbox: Outbox,
        safety: Safety,
        outline: Outline,
        unsaved: set[Path],
    ) -> None:
        self._unsaved: Final = unsaved
        self._engine: Final = engine
        self._members: Final = members
        self._outbox: Final = outbox
        self._safety: Final = safety
        self._outline: Final = outline
        self.session = 0
        """A random number that marks the states which this instance has written."""
        self.head_start_ends: float | None = None
        """The loop time until which :meth:`flush` should wait for commands to reach their devices."""
        self._reported_wait: bool | None = None

    def on_acts(self, acts: list[Act]) -> None:
        """Give the commands of a step a head start, if all of them may leave before the states."""
        if not all(act.may_precede_state for act in acts) or not self._engine.may_save_later:
            self.head_start_ends = None
        elif self.head_start_ends is None and any(act.writes for act in acts):
            self.head_start_ends = loop_time() + HEAD_START_S

    def head_start_left_s(self) -> float:
        """Return the rest of the head start. It is over unless this is positive."""
        return 0.0 if self.head_start_ends is None else self.head_start_ends - loop_time()

    def flush(self) -> None:
        """Queue the states and holds that have changed, and report errors."""
        self.head_start_ends = None
        member = next(iter(self._members.values()), None)
        if member is None:
            return
        changed = self._engine.changed()
        if member.link.roams or self._engine.gaps.matter:
            changed += self._note_seen(set(changed))
        while self._unsaved:
            self._include_reader(str(self._unsaved.pop()), changed)
        for path in changed:
            member = self._members[path]
            self._outbox.add_state(member.rule, self.stored_form(member, self._engine.saved(path)))
            self._outline.note_state(member.rule, self._engine.saved(path), member.link)
            member.check_at = None
        hold_writes = self._safety.writes(self._members.values())
        suspended = self._engine.suspended
        for path, error in self._engine.errors().items():
            member = self._members[path]
            if holds := hold_writes.get(path):
                self._outbox.add_holds(member.rule, holds)
            if path in suspended:  # it may lack a value that has only moved
                continue
            unheld = self._safety.error(member.rule) if member.rule.is_safety else None
            member.report(member.pending.refusal or unheld or error)
            member.results.report(self._engine)
        if self._reported_wait != self._engine.facts.awaits_time_server:
            self._report_wait(member.link)

    def _include_reader(self, name: str, saving: list[Path]) -> None:
        """Add a rule that reads an input to `saving`, unless that has one."""
        for path in chain(saving, self._members):
            if name in self._members[path].known and self._engine.saved(path):  # or its first save is still to come
                if path not in saving:
                    saving.append(path)
                return

    def _report_wait(self, link: Link) -> None:
        """Keep one warning open for all rules while some of them wait for the time server."""
        is_waiting = self._engine.facts.awaits_time_server
        if not is_waiting:
            link.reporter.works(link.reporter.clock)
            self._reported_wait = False
        elif any(member.rule.waits_for_time_server for member in self._members.values()):
            link.reporter.failed(link.reporter.clock, CLOCK, f"{AWAITS_SERVER}, so timed rules wait", Severity.WARNING)
            self._reported_wait = True

    def _note_seen(self, saving: set[Path]) -> list[Path]:
        """Update what each rule has seen of its ``when``. Return those that must be saved for that reason alone."""
        outdated = []
        suspended = self._engine.suspended
        for path, member in self._members.items():
            if not member.keeps_seen or path in suspended:
                continue
            has_changed = member.seen.update(self._engine, member.inputs, is_saving=path in saving)
            if has_changed and path not in saving:
                outdated.append(path)
        return outdated

    def stored_form(self, member: Member, state: Mapping[str, Any]) -> dict[str, Any]:
        """Return a state as it is stored: with this instance's mark, what the rule sets, and what it has seen."""
        sets = list(dict.fromkeys(write.command for write in member.rule.writes))
        seen = member.seen.entry() if member.keeps_seen else {}
        return {**state, "by": self.session, "sets": sets, **seen}
