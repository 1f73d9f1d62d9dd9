"""The outcome of a rule's last evaluation, and the rule's error. Pure.

A rule has at most one error, and a new error replaces the old one. An error ends when the rule tries the same thing
again: a condition's error when the condition has a result, `MISSED` with the next trigger, and `NOT_MOVED` with the
next run.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final, NamedTuple

from kvagents.framework.planning.expression import Expression
from kvagents.rules.model.fact import INPUT_CODES, Undecided, Unknown
from kvagents.rules.model.facts import NOT_SET
from kvagents.rules.model.reasons import Because
from kvnode.data.clock import CLOCK

MISSED: Final = "missed"
"""The code of the error for an action that was due, and has not been carried out."""
NOT_MOVED: Final = "not_moved"
"""The code of the error for a door that is not where an active rule wants."""


class RuleError(NamedTuple):
    """The error code and message of a rule that does not work."""

    code: str
    message: str


class UrgentError(RuleError):
    """The error of a rule for whose result a person is waiting."""

    __slots__ = ()


_LACKS_CLOCK: Final = RuleError(Unknown.code, NOT_SET)


@dataclass(slots=True)
class Status:
    """The text of ``kv rules why``, and the error that the agent reports for the rule."""

    cause: str = ""
    """The clause that was evaluated last."""
    reason: str = ""
    """The outcome of that clause, as text."""
    error: RuleError | None = None
    is_in_doubt: bool = False
    """True if the rule waits for a condition to get a result."""
    _edge_error: RuleError | None = None
    """The last error that a condition in ``when`` has caused."""

    def begin_evaluation(self) -> None:
        """Forget the findings that each evaluation makes anew."""
        self.is_in_doubt = False
        self.resolve(CLOCK)

    def end_evaluation(self) -> None:
        """Report a missing date as the clock's fault, whichever clause has needed the date."""
        if self.error == _LACKS_CLOCK:
            self.error = RuleError(CLOCK, f"{NOT_SET}, so the rule waits")

    def note(self, *, cause: str | None = None, reason: str | None = None) -> None:
        """Record the clause that is being evaluated, its outcome, or both."""
        self.cause = cause or self.cause
        self.reason = reason or self.reason

    def on_result(self, condition: Expression, holds: bool) -> None:
        """Record the result of a condition as the `reason`."""
        code = Because.TRUE if holds else Because.FALSE
        self.reason = code.text(condition.text)

    def on_unknown(self, unknown: Unknown) -> None:
        """Record the cause of a missing result as both the `reason` and the `error`."""
        self.reason = str(unknown)
        self.error = RuleError(unknown.code, str(unknown))

    def await_result(self) -> None:
        """Hold back repetitions and late commands until the next evaluation."""
        self.is_in_doubt = True

    def on_inputs_known(self, lacking: Unknown | None) -> None:
        """End a condition's error, unless the result has had to do without some `lacking` inputs."""
        self.resolve(*INPUT_CODES)
        if self.error is None and lacking is not None and not isinstance(lacking, Undecided):
            self.error = RuleError(lacking.code, str(lacking))

    def on_edges(self, unknown: Unknown | None) -> None:
        """Report a condition in ``when`` that has no result, or end such an error. Other errors stay."""
        if unknown is not None:
            self.error = RuleError(unknown.code, str(unknown))
            self._edge_error = self.error
        elif self.error is self._edge_error:
            self.error = None

    def report(self, code: str, message: str) -> None:
        """Open an error, in the place of any other."""
        self.error = RuleError(code, message)

    def resolve(self, *codes: str) -> None:
        """End an error with one of these codes. Without codes, end any error."""
        if self.error is not None and (not codes or self.error.code in codes):
            self.error = None
