"""Words the first line of ``kv why``, with times in the house's zone."""

from __future__ import annotations

from datetime import datetime, tzinfo
from typing import TYPE_CHECKING, Any, Final

from kvnode.cli.output.render import short_value
from kvnode.data.lateness import happened_at
from kvnode.model.causes import Attribution, Reason
from kvnode.model.outcomes import in_words, unmarked

from .why_cause import Cause, decider

if TYPE_CHECKING:
    from kvnode.client import Sibling

_SENTENCES: Final = {
    Reason.COMMAND: "{who} set {it} {time}",
    Reason.HOLD: "{who} set {it} {time}, with a hold",
    Reason.SAFETY: "{who} set {it} {time}, with a safety hold",
    Reason.HOLD_ENDED: "a hold ended {time}, and it took the value that {who} had asked for",
    Reason.RESTORE: "it was restored {time} to the value that {who} had asked for",
    Reason.LIMIT: "{who} set {it} {time}, but the device took {value}, its limit or its nearest step",
    Reason.AGENT_STOPPED: "it took its fail-safe value {time}, because its agent stopped",
    Reason.NODE_LOST: "it took its fail-safe value {time}, because its agent had lost its node",
    Reason.WRITER_LOST: "it took its fail-safe value {time}, because its last command had run out or lost its writer",
    Reason.TRIAL: "it took its fail-safe value {time}, because a trial began",
    Reason.MEMBERS: "it follows its members, as reported {time}",
    Reason.OUTAGE: "it was found like this {time}, after a power cut or another outage",
    Reason.DEVICE: "it was changed at the device {time}",
    Reason.UNKNOWN: "it was reported {time}, and the cause is unknown",
}
_WITHOUT_AUTHOR: Final = {
    Reason.HOLD_ENDED: "a safety hold ended {time}, and it went back to its earlier value",
    Reason.RESTORE: "it was restored {time} to its earlier value, which it had lost",
}


def clock(time: datetime, now: datetime, zone: tzinfo | None) -> str:
    """Format a time in `zone`, with its date unless that is today."""
    local = time.astimezone(zone)
    day = "" if local.date() == now.astimezone(zone).date() else f" on {local:%Y-%m-%d}"
    return f"at {local:%H:%M:%S %Z}{day}"


def writer_of(version: Sibling) -> str:
    """Name the writer: the user that the node has authenticated, if the author's own label does not say it."""
    return _who(version.author, version.principal)


def _who(author: str, principal: str | None) -> str:
    label = in_words(author) or "an unnamed client"
    if principal is None or author.replace("/", "-").startswith(principal):
        return label
    return f"{principal} ({label})"


def answer(version: Sibling | None, cause: Cause, now: datetime, zone: tzinfo | None) -> str:
    """Say in one sentence who or what has caused a value, when, and what is wrong with it, if anything."""
    clauses = [] if version is None else _origin(version, cause, now, zone)
    for part in cause.parts:
        clauses.append(about_part(part.label, part.version.value, _origin(part.version, part.cause, now, zone)[0]))
    if (last := cause.last_write) is not None and last.time is not None:
        time = clock(last.time, now, zone)
        clauses.append(f"its agent stopped {time}, and sent the fail-safe value {short_value(last.value)}")
    is_unmet = cause.result is not None and not cause.result.is_carried_out
    if cause.command is not None and is_unmet and not _was_held_off(cause):
        clauses.append(f"the command {short_value(cause.command.value)} is not carried out ({cause.result})")
    if cause.verdict is not None and not cause.verdict.is_fresh:
        clauses.append(f"it is {cause.verdict}")
    return "; ".join(clauses)


def about_part(label: str, value: Any, cause: str) -> str:
    """Word the clause for another part of the device."""
    return f"its {label} is {short_value(value)}: {cause}"


def _was_held_off(cause: Cause) -> bool:
    """Return True if the last command came during a hold that has ended since."""
    origin = cause.origin
    if origin is None or origin.time is None or cause.command is None:
        return False
    return origin.reason is Reason.HOLD_ENDED and cause.command.time < origin.time


def _origin(version: Sibling, cause: Cause, now: datetime, zone: tzinfo | None) -> list[str]:
    origin = cause.origin
    if origin is None:
        verb = "set" if cause.verdict is None else "reported"
        if version.deleted:
            verb = "deleted"
        who = _actor(cause, _who(unmarked(version.author), version.principal))
        return [f"{who} {verb} it {_happened(version, now, zone)}{_grounds(cause)}"]
    decision = cause.decision
    is_told_by_a_part = "via" in decision and any(part.cause.is_held_itself for part in cause.parts)
    holds = [decider(decision, now)] if decision.get("level") in ("safety", "hand") and not is_told_by_a_part else []
    if holds and origin.reason in (Reason.HOLD, Reason.SAFETY) and origin.by == decision["who"]:
        return holds
    if origin.reason is Reason.UNKNOWN:
        reporter = _who(unmarked(version.author), version.principal)
        return [f"{reporter} reported it {_happened(version, now, zone)}, and the cause is unknown", *holds]
    time = _happened(version, now, zone) if origin.time is None else clock(origin.time, now, zone)
    who = _who(origin.by, origin.user)
    if cause.is_held_itself:  # its rule and reasons are those of the hold
        return [sentence(origin, version.value, who, time), *holds]
    return [sentence(origin, version.value, _actor(cause, who), time) + _grounds(cause), *holds]


def _happened(version: Sibling, now: datetime, zone: tzinfo | None) -> str:
    return clock(happened_at(version.time, version.author), now, zone)


def sentence(origin: Attribution, value: Any, who: str, time: str) -> str:
    """Word the cause of an output's `value`. `who` names its author, and `time` its time."""
    form = _SENTENCES[origin.reason]
    if not origin.by:
        form = _WITHOUT_AUTHOR.get(origin.reason, form)
    is_elsewhere = origin.value is not None and origin.value != value
    it = f"it to {short_value(origin.value)}" if is_elsewhere else "it"
    text = form.format(who=in_words(who), it=it, time=time, value=short_value(value))
    return text if origin.via is None else f"{text}, through {origin.via}"


def _actor(cause: Cause, who: str) -> str:
    return who if cause.rule is None else f"the rule {cause.rule}"


def _grounds(cause: Cause) -> str:
    """Return the reason that a rule or a controller gives, as the end of a sentence."""
    reason = cause.run.get("why") if cause.rule is not None else next(iter(cause.reasons), None)
    grounds = f" ({reason})" if reason else ""
    inputs = cause.run.get("inputs")
    given = inputs.get("answer") if isinstance(inputs, dict) else None
    if isinstance(given, dict) and given.get("is_answer"):
        answered = f"{given.get('author')} answered {short_value(given.get('value'))} via {given.get('of')}"
        return f"{grounds}, after {answered}"
    return grounds
