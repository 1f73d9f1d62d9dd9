"""Keeps a late change from being mixed with the present. Pure.

After an outage, the rules get changes that lie in the past, while their other inputs have their present values. The
owner has shut the door and then armed the alarm, but the rules would see *open* beside *armed*. So a rule that looks at
such a change looks at its *moment*. Each switch or choice that has changed since then is *in doubt*::

    what the rules have missed            at the moment of "open"     door and armed
    armed, then door open and shut        armed is as it is now       true
    door open and shut, then armed        armed is in doubt           no result, and an error

``facts`` gives a condition a result only if that does not depend on the inputs in doubt. Numbers count as they are now.

A rule looks back while it handles a late trigger, and while one of its inputs has a *past state*: an on/off value that
has come late, and whose end may be right behind it. If no end follows, that state is the present one, and the rule
goes on. What a rule writes while it looks back belongs to the same moment, so a computed value passes the doubt on.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Iterable, Iterator
from contextlib import contextmanager
from datetime import datetime, timedelta
from typing import Any, Final, NamedTuple

from kvagents.rules.parsing.rule import AUTHOR
from kvnode.core.path import Path
from kvnode.data.lateness import AGAIN, PROMPT_S, delay_of, happened_at
from kvnode.model.outcomes import unmarked

END_FOLLOWS: Final = timedelta(seconds=2)
"""A past state that lasts longer is the present one."""
ON_TIME: Final = timedelta(seconds=5)
"""A trigger without a mark counts as late beyond this age. The writer's clock may differ a little."""


class Moment(NamedTuple):
    """The time of a change."""

    at: datetime
    is_late: bool = True
    is_delayed: bool = False
    """True if its age is certain, because its writer has named it with the mark ``[late]``."""
    has_ended: bool = False
    """True if the state that began then is over, as the mark ``[again]`` says."""


class Report(NamedTuple):
    """A new write to an input."""

    value: Any
    time: datetime
    author: str
    may_repeat: bool
    """True unless it is known to differ from the value before it."""


class _PastState(NamedTuple):
    true_at: datetime
    """The last time at which it is known to have been true."""
    has_ended: bool
    writer: str
    trusted_from: datetime
    held_up: dict[Path, str]
    """The rules that have had no result beside it, each with the input that was in doubt."""


class _OwnWrite(NamedTuple):
    value: Any
    moment: Moment
    written_at: datetime


class Hindsight:
    """When the switches and choices among the inputs of one engine have changed."""

    def __init__(self) -> None:
        self._changes: dict[Path, Moment] = {}
        """The change that has led to the value that each input has in the engine."""
        self._changed_at: dict[Path, datetime] = {}
        """The time of each input's newest change. It differs from the above while an older one is played."""
        self._rewritten_at: dict[Path, datetime] = {}
        """The times of the writes that have repeated a value, but may hide changes that the engine has not seen."""
        self._past: dict[Path, _PastState] = {}
        self._own_writes: Final[dict[Path, deque[_OwnWrite]]] = {}
        self._trigger: tuple[Path | str, Moment] | None = None
        self.unseen: Final[dict[Path, str]] = {}
        """The rules that have had to leave a change aside, each with the reason. The caller removes them."""

    # -- what has changed when -----------------------------------------------------------------------------------

    def on_report(self, path: Path, report: Report, now: datetime, *, is_first_sight: bool) -> None:
        """Take a new write to an input."""
        state = None if report.may_repeat else self._past.pop(path, None)
        if state is not None and now < state.trusted_from:
            for rule, doubted in state.held_up.items():
                self.unseen[rule] = _message(path, doubted)
        if not isinstance(report.value, (bool, str)):
            self._changes.pop(path, None)
            return

        moment = self._moment_of_own_write(path, report, now) or _moment_of(report, now, is_first_sight=is_first_sight)
        if not report.may_repeat:
            self._changes[path] = moment
            self._changed_at[path] = max(moment.at, self._changed_at.get(path, moment.at))
        elif moment.is_late:
            self._rewritten_at[path] = moment.at
        if not isinstance(report.value, bool):
            return
        writer = unmarked(report.author)
        if delay_of(report.author):
            self._confirm_past_states(writer, moment.at)
        is_news = now - report.time < END_FOLLOWS if is_first_sight else not report.may_repeat
        if is_news and (now - moment.at).total_seconds() >= PROMPT_S:
            self._past[path] = _PastState(moment.at, moment.has_ended, writer, now + END_FOLLOWS, {})

    def on_restored(self, path: Path) -> None:
        """Note that an input has its present write again, after a state was played."""
        self._past.pop(path, None)

    def _confirm_past_states(self, writer: str, time: datetime) -> None:
        """An agent writes its changes in order. So the states whose ends are still to come were true at this time."""
        for path, state in self._past.items():
            if state.writer == writer and state.true_at < time:
                self._past[path] = state._replace(true_at=time)

    def on_recalled(self, path: Path, changed_at: datetime | None) -> None:
        """Take an agent's word for when a value has last changed. None means that its writes were repetitions."""
        self._rewritten_at.pop(path, None)
        if changed_at is not None:
            self._changes[path] = Moment(changed_at)
            self._changed_at[path] = changed_at

    def on_own_write(self, path: Path, value: Any, moment: Moment | None, now: datetime) -> None:
        """Note that a rule changes a plain value, and the moment of its cause if that is late."""
        if not isinstance(value, (bool, str)):
            return
        moment = moment or Moment(now, is_late=False)
        writes = self._own_writes.setdefault(path, deque())
        while writes and now - writes[0].written_at > ON_TIME:
            writes.popleft()
        writes.append(_OwnWrite(value, moment, now))

    def _moment_of_own_write(self, path: Path, report: Report, now: datetime) -> Moment | None:
        writes = self._own_writes.get(path)
        while writes and report.author.startswith(AUTHOR):
            write = writes.popleft()
            if write.value == report.value and now - write.written_at <= ON_TIME:
                return write.moment
        return None

    def shift(self, size: timedelta) -> None:
        """Follow a step of the clock."""
        self._changes = {path: change._replace(at=change.at + size) for path, change in self._changes.items()}
        self._changed_at = {path: time + size for path, time in self._changed_at.items()}
        self._rewritten_at = {path: time + size for path, time in self._rewritten_at.items()}
        self._past = {}
        self._own_writes.clear()

    def last_change(self, paths: Iterable[Path]) -> Moment | None:
        """Return the moment of the newest change among some switches and choices, if that has come late."""
        newest = max((self._changes[path] for path in paths if path in self._changes), default=None)
        return newest if newest is not None and newest.is_late else None

    # -- looking back --------------------------------------------------------------------------------------------

    @contextmanager
    def handling(self, cause: Path | str, moment: Moment | None, now: datetime) -> Iterator[None]:
        """Within the block, look at the moment of a trigger. None stands for the present."""
        self._trigger = cause, moment or Moment(now, is_late=False)
        try:
            yield
        finally:
            self._trigger = None

    @property
    def is_looking_back(self) -> bool:
        """False if all rules see only the present, as they nearly always do."""
        return bool(self._past) or (self._trigger is not None and self._trigger[1].is_late)

    def moment(self, inputs: Collection[Path], now: datetime) -> Moment | None:
        """Return the moment at which a rule with these inputs is looking, or None if it has nothing to doubt."""
        self._past = {path: state for path, state in self._past.items() if now < state.trusted_from}
        states = [state for path, state in self._past.items() if path in inputs]
        has_ended = any(state.has_ended for state in states)
        if self._trigger is not None:
            moment = self._trigger[1]
            return moment if moment.is_late or has_ended else None
        if not states:
            return None
        return Moment(min(state.true_at for state in states), is_delayed=has_ended, has_ended=has_ended)

    def is_in_doubt(self, path: Path, moment: Moment, value: Any) -> bool:
        """Return True if an input may have had another `value` at that moment.

        A write that may be a repetition counts only beside an ended state. At a boot, all agents repeat their readings
        in no certain order, and a trigger that still stands would be lost for no reason.
        """
        if self._trigger is not None and self._trigger[0] == path:
            return False
        if path in self._past and (self._past[path].has_ended or self._trigger is None):
            return self._past[path].true_at != moment.at
        if any(write.value == value and write.moment.at > moment.at for write in self._own_writes.get(path, ())):
            return True
        if self._changed_at.get(path, moment.at) > moment.at:
            return True
        return moment.has_ended and self._rewritten_at.get(path, moment.at) > moment.at

    def hold_up(self, rule: Path, inputs: Collection[Path], doubted: str) -> None:
        """Note that a rule has no result because of a doubt. That is an error once the chance to act has passed."""
        if self._trigger is not None:
            self.unseen[rule] = _message(self._trigger[0], doubted)
            return
        for path, state in self._past.items():
            if path in inputs:
                state.held_up[rule] = doubted

    def doubt_ends(self, rule: Path) -> datetime | None:
        """Return when a rule that has been held up must be evaluated again, unless an input changes first."""
        return min((state.trusted_from for state in self._past.values() if rule in state.held_up), default=None)


def _moment_of(report: Report, now: datetime, *, is_first_sight: bool) -> Moment:
    is_delayed = delay_of(report.author) > 0
    return Moment(
        at=min(happened_at(report.time, report.author), now),
        is_late=is_delayed or is_first_sight or now - report.time > ON_TIME,
        is_delayed=is_delayed,
        has_ended=is_delayed and AGAIN in report.author,
    )


def _message(changed: Path | str, doubted: str) -> str:
    return f"a change of {changed} came late, and {doubted} may have changed since"
