"""Words the first line of ``kv why``, with times in the house's zone."""

from __future__ import annotations

from datetime import datetime, tzinfo
from typing import TYPE_CHECKING

from kvnode.cli.output.render import short_value
from kvnode.model.holds import DEVICE
from kvnode.model.outcomes import Outcome, unmarked

from .why_cause import Cause, decider

if TYPE_CHECKING:
    from kvnode.client import Sibling


def clock(time: datetime, now: datetime, zone: tzinfo | None) -> str:
    """Format a time in `zone`, with its date unless that is today."""
    local = time.astimezone(zone)
    day = "" if local.date() == now.astimezone(zone).date() else f" on {local:%Y-%m-%d}"
    return f"at {local:%H:%M:%S %Z}{day}"


def writer_of(version: Sibling) -> str:
    """Name the writer: the user that the node has authenticated, if the author's own label does not say it."""
    return _who(version.author, version.principal)


def _who(author: str, principal: str | None) -> str:
    label = author or "an unnamed client"
    if principal is None or label.replace("/", "-").startswith(principal):
        return label
    return f"{principal} ({label})"


def answer(version: Sibling | None, cause: Cause, now: datetime, zone: tzinfo | None) -> str:
    """Say in one sentence who or what has caused a value, when, and what is wrong with it, if anything."""
    clauses = [] if version is None else [_origin(version, cause, now, zone)]
    if cause.command is not None and cause.result is not None and not cause.result.is_carried_out:
        clauses.append(f"the command {short_value(cause.command.value)} is not carried out ({cause.result})")
    if cause.verdict is not None and not cause.verdict.is_fresh:
        clauses.append(f"it is {cause.verdict}")
    return "; ".join(clauses)


def _origin(version: Sibling, cause: Cause, now: datetime, zone: tzinfo | None) -> str:
    decision, command = cause.decision, cause.command
    if decision.get("level") == "safety" or "until" in decision:
        return decider(decision, now)
    written = clock(version.time, now, zone)
    if decision.get("who") == DEVICE:
        since = clock(datetime.fromisoformat(decision["since"]), now, zone) if "since" in decision else written
        return f"it was changed at the device {since}"
    if command is not None:
        is_adjusted = (
            cause.result is not None and cause.result.outcome is Outcome.ADJUSTED and cause.result.took is not None
        )
        took = cause.result.took if cause.result is not None and is_adjusted else command.value
        if took != version.value:
            return f"{writer_of(version)} reported it {written}"
        return _deed(cause, _who(unmarked(command.author), command.principal), "set", clock(command.time, now, zone))
    verb = "deleted" if version.deleted else "set" if cause.verdict is None else "reported"
    return _deed(cause, _who(unmarked(version.author), version.principal), verb, written)


def _deed(cause: Cause, who: str, verb: str, time: str) -> str:
    reason = cause.run.get("why") if cause.rule is not None else next(iter(cause.reasons), None)
    deed = f"{who if cause.rule is None else f'the rule {cause.rule}'} {verb} it {time}"
    deed = f"{deed} ({reason})" if reason else deed
    inputs = cause.run.get("inputs")
    given = inputs.get("answer") if isinstance(inputs, dict) else None
    if isinstance(given, dict) and given.get("is_answer"):
        return f"{deed}, after {given.get('author')} answered {short_value(given.get('value'))} via {given.get('of')}"
    return deed
