"""The records below ``@.commands``, in which devices' agents report on the commands they received. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime, timedelta
from typing import Any, Final, NamedTuple

from kvagents.framework.planning.output_rules import DEFAULT_COMMAND_AGE_S
from kvagents.framework.planning.stored_times import ClockStep
from kvagents.rules.model.fact import Fact
from kvagents.rules.model.facts import Facts
from kvagents.rules.model.state import Want
from kvagents.rules.parsing.rule import Write
from kvnode.core.path import Path
from kvnode.model.fencing import DEPOSED
from kvnode.model.holds import DEVICE, Decision, Intent, Mark, is_automatic
from kvnode.model.outcomes import COMMANDS, Last, Outcome, Result


class _Record(NamedTuple):
    decision: Decision
    last: Last | None
    manual_change_at: datetime | None
    """The time of the last manual change. It stays when a rule or the end of a hold ends that, but not at a release."""


class DeviceAgents:
    """The agents that take wishes and holds, by the command path that they listen to."""

    def __init__(self, facts: Facts) -> None:
        self._facts: Final = facts
        self._records: Final[dict[Path, dict[Path, _Record]]] = {}
        self._hidden: Final[dict[Path, set[str]]] = {}
        self._carried_out: Final[dict[Path, str]] = {}
        """The ID of the last command that has reached each device. This covers actions too, which take no wishes."""
        self._failed_actions: Final[dict[Path, Last]] = {}

    def take(self, path: Path, value: Any, *, is_fenced: bool = False) -> Path:
        """Note a record, or that it is gone. Returns its command path.

        A deposed lead's record `is_fenced`. A manual change that only its rules have ended is still in force.
        """
        agent = Path(path[len(COMMANDS) :][:2])
        command = Path(path[len(COMMANDS) + 2 :])
        last = Last.from_record(value)
        if last is not None and last.result.is_carried_out:
            self._carried_out[command] = last.dot
        if (decision := Decision.from_record(value)) is not None:
            records = self._records.setdefault(command, {})
            known = records.get(agent)
            has_same_time = known is not None and known.decision.since == decision.since
            had_manual_change = known is not None and known.decision.manual_change_id
            has_lost_manual_change = had_manual_change and not decision.manual_change_id
            if is_fenced and has_same_time and has_lost_manual_change:
                return command
            records[agent] = _Record(decision, last, _time_of_manual_change(decision, known))
            return command
        self._records.get(command, {}).pop(agent, None)
        self._failed_actions.pop(command, None)
        if last is not None and last.result.outcome is Outcome.FAILED and not last.result.is_retried:
            self._failed_actions[command] = last
        return command

    def take_hidden(self, path: Path, values: Iterable[Any]) -> None:
        """Note the manual changes in another host's records, which the device's agent is about to adopt."""
        decisions = filter(None, map(Decision.from_record, values))
        ids = {decision.manual_change_id for decision in decisions if decision.manual_change_id}
        self._hidden[Path(path[len(COMMANDS) + 2 :])] = ids

    def known_manual_change_ids(self, command: Path) -> tuple[str, ...]:
        """Return the IDs of the manual changes that a new wish overrules."""
        return tuple(sorted({*self.manual_change_ids(command), *self._hidden.pop(command, ())}))

    def __contains__(self, command: Any) -> bool:
        return bool(self._records.get(command))

    def manual_change_ids(self, command: Path) -> tuple[str, ...]:
        """Return the IDs of the manual changes that are in force."""
        ids = {record.decision.manual_change_id for record in self._of(command)}
        return tuple(sorted(filter(None, ids)))

    def manual_change_at(self, command: Path) -> datetime | None:
        """Return when a person last chose a value for the device, as its agent has judged."""
        return max(filter(None, (record.manual_change_at for record in self._of(command))), default=None)

    def has_manual_change_since(self, command: Path, value: Any, since: datetime) -> bool:
        """Return True if a person's manual change is in force, is newer than `since`, and has set this value."""
        for record in self._of(command):
            if is_automatic(record.decision.by or ""):  # the value of a safety hold that was lifted
                continue
            is_newer = record.manual_change_at is not None and record.manual_change_at > since
            if record.decision.manual_change_id and is_newer and record.decision.goal == value:
                return True
        return False

    def was_changed_at_device(self, command: Path) -> bool:
        """Return True if the manual change in force was reported by the device, and not made by a command."""
        return any(record.decision.by == DEVICE for record in self._of(command))

    def is_busy(self, command: Path) -> bool:
        """Return True while an agent is trying the write at `command`."""
        return self.have_received(command) and self.final_result(command) is None

    def decided_at(self, command: Path) -> datetime | None:
        """Return when a person last chose a value for the device, or released it."""
        return max(filter(None, (record.decision.since for record in self._of(command))), default=None)

    def is_released(self, command: Path, since: datetime) -> bool:
        """Return True if a person has given the device back to the rules since that time."""
        decided_at = self.decided_at(command)
        return decided_at is not None and decided_at > since and self.manual_change_at(command) is None

    def command_age(self, command: Path) -> timedelta:
        """Return for how long a command may wait. The rules let none wait for longer than the default."""
        ages_s = [record.decision.command_age for record in self._of(command) if record.decision.command_age]
        return timedelta(seconds=min([DEFAULT_COMMAND_AGE_S, *ages_s]))

    def shift(self, step: ClockStep) -> None:
        """Keep the ages of the manual changes across a step of the clock."""
        for records in self._records.values():
            for agent, record in records.items():
                if record.manual_change_at is not None:
                    records[agent] = record._replace(manual_change_at=step.past(record.manual_change_at))

    def enforces(self, command: Path) -> bool:
        """Return True if an agent enforces some safety hold, be it one of a higher rank."""
        return any(record.decision.safety is not None for record in self._of(command))

    def would_undo(self, command: Path, holder: str) -> bool:
        """Return True if an agent enforces a safety hold, and would leave its value when the hold ends."""
        return any(record.decision.safety == holder and not record.decision.stays for record in self._of(command))

    def renewal_limit(self, command: Path, value: Any) -> timedelta | None:
        """Return the ``renew_within`` of an output, unless this is its fail-safe value."""
        decisions = (record.decision for record in self._of(command))
        limits_s = [known.renew_within for known in decisions if known.renew_within and known.rest != value]
        return timedelta(seconds=min(limits_s)) if limits_s else None

    def is_held(self, command: Path, now: datetime) -> bool:
        """Return True if a hold or a safety rule keeps the rules from the device."""
        if any(record.decision.hold or record.decision.safety for record in self._of(command)):
            return True
        return self.has_unseen_hold(command, now)

    def has_unseen_hold(self, command: Path, now: datetime) -> bool:
        """Return True if the command path has a hold that waits for the device's agent."""
        present = self._facts[command]
        hold_s = Mark.of(present.author).hold_s
        if not hold_s or present.time is None:
            return False
        if command not in self or self.have_received(command):
            return False
        return now < present.time + timedelta(seconds=hold_s)

    def is_left_to_rules(self, command: Path, after: tuple[str, ...]) -> bool:
        """Return True if no hold, safety rule or manual change is in force, apart from the changes in `after`."""
        return all(record.decision.admits(after) and not record.decision.safety for record in self._of(command))

    def will_grant(self, write: Write, wish: Want, now: datetime) -> bool:
        """Return True if the device has a wish's value, or gets it when all holds have ended."""
        if write.needs_cause(wish.value):
            return False
        if self.has_unseen_hold(write.command, now):
            return True
        decisions = [record.decision for record in self._of(write.command) if record.decision.outdated is None]
        return any(decision.hold or decision.admits(wish.after or ()) for decision in decisions)

    def own_value(self, write: Write, now: datetime) -> Any:
        """Return the value that a part has or is about to get, leaving out safety holds and refused commands."""
        reading = self._facts[write.path]
        command = self._facts[write.command]
        is_newer = command.time is not None and (reading.time is None or command.time > reading.time)
        if write.command not in self:
            return command.value if is_newer else reading.value
        is_recent = command.time is not None and now - command.time <= self.command_age(write.command)
        is_pending = is_newer and is_recent and not self.have_received(write.command)
        if is_pending and Mark.of(command.author).intent is Intent.COMMAND and not self.is_held(write.command, now):
            return command.value
        goals = [record.decision.goal for record in self._of(write.command) if record.decision.goal is not None]
        return goals[0] if goals else reading.value

    def awaits_wish(self, command: Path, after: tuple[str, ...]) -> bool:
        """Return True if an agent would carry out a wish, and has finished with the write at `command`."""
        return any(
            record.decision.admits(after)
            and record.decision.outdated is None
            and _is_over(record, self._facts[command])
            for record in self._of(command)
        )

    def is_outdated(self, command: Path) -> bool:
        """Return True if a program's command to another part or to a group has ended the wish at `command`."""
        return any(record.decision.outdated is not None for record in self._of(command))

    def has_lost(self, command: Path) -> bool:
        """Return True if a device has lost the value of the write at `command`, and no person has decided since."""
        present = self._facts[command]
        if present.time is None or not any(record.decision.lost == present.dot for record in self._of(command)):
            return False
        decided_at = self.decided_at(command)
        return decided_at is None or decided_at < present.time

    def is_loss_explained(self, command: Path) -> bool:
        """Return False if a person may have changed the device while it was out of reach."""
        return not any(record.decision.unexplained for record in self._of(command))

    def take_wishes(self, command: Path) -> bool:
        """Return False if an output takes a wish as an ordinary command, as one with ``renew_within`` does."""
        return all(record.decision.command_age is not None for record in self._of(command))

    def keeps_wish(self, command: Path) -> bool:
        """Return True if the wish at `command` may still be granted, by agents that all understand its end."""
        if not self.take_wishes(command):
            return False
        return any(record.decision.outdated != self._facts[command].dot for record in self._of(command))

    def final_result(self, command: Path) -> Result | None:
        """Return the result of the write at `command`, unless it is still being tried."""
        for record in self._of(command):
            if record.last is not None and record.last.dot == self._facts[command].dot and not record.decision.busy:
                return record.last.result
        failed = self._failed_actions.get(command)
        return failed.result if failed is not None and failed.dot == self._facts[command].dot else None

    def why_unsent(self, command: Path) -> str | None:
        """Return why the write at `command` has not gone out to its door, even if it is still being tried."""
        for record in self._of(command):
            last = record.last
            if last is not None and last.dot == self._facts[command].dot and last.result.is_unsent:
                return last.result.message
        return None

    def have_received(self, command: Path) -> bool:
        """Return True if an agent has recorded an outcome for the write at `command`."""
        return any(
            record.last is not None and record.last.dot == self._facts[command].dot for record in self._of(command)
        )

    def have_admitted(self, command: Path) -> bool:
        """Return True if an agent has heard the write at `command`, and has not refused it as a deposed lead's."""
        return self.have_received(command) and self.final_result(command) != DEPOSED

    def have_carried_out(self, command: Path) -> bool:
        """Return True if an agent has sent its device the write at `command`."""
        return self._carried_out.get(command) == self._facts[command].dot

    def _of(self, command: Path) -> list[_Record]:
        return list(self._records.get(command, {}).values())


def _time_of_manual_change(decision: Decision, before: _Record | None) -> datetime | None:
    if before is not None and before.decision.since == decision.since:
        return before.manual_change_at
    return decision.since if decision.manual_change_id else None


def _is_over(record: _Record, present: Fact) -> bool:
    if present.problem == "missing":
        return True
    last = record.last
    if last is None or last.dot != present.dot or record.decision.busy:
        return False
    is_command = is_automatic(present.author) and Mark.of(present.author).intent is not Intent.WISH
    return not (is_command and (last.result.is_carried_out or last.holder is not None))
