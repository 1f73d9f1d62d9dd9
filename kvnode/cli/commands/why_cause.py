"""Traces causes for ``kv why``: from a value to the cause that its agent has recorded, and that author's reasons."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from kvnode.cli.commands.hold import time_left
from kvnode.cli.output.render import short_value
from kvnode.core.path import Path, PathError, Pattern
from kvnode.data.lateness import happened_at
from kvnode.data.text.times import age, rfc3339
from kvnode.data.text.value_text import to_data
from kvnode.model.causes import Attribution, Reason, explain, run_behind
from kvnode.model.holds import DEVICE
from kvnode.model.outcomes import in_words, unmarked

if TYPE_CHECKING:
    from kvnode.client import Client, PointState, Reading, Result, Sibling, Verdict

RULES: Final = Path(("@", "rules"))
_AUTHOR: Final = "rules/"


class OtherPart(NamedTuple):
    """Another part of the same device, whose value has a cause of its own."""

    label: str
    version: Sibling
    cause: Cause

    def row(self) -> dict[str, Any]:
        """Return the machine-readable form. It always has an origin."""
        version = self.version
        row = {"path": str(version.path), "value": to_data(version.value)}
        return row | self.cause.row() | {"origin": self.cause.origin_of(version).row()}


@dataclass(frozen=True, slots=True)
class Cause:
    """A point's quality and last command, and why a rule or another agent wrote the value or the command."""

    command: Reading | None = None
    rule: str | None = None
    run: Mapping[str, Any] = field(default_factory=dict)
    verdict: Verdict | None = None
    result: Result | None = None
    agent: str | None = None
    reasons: Sequence[str] = ()
    decision: Mapping[str, Any] = field(default_factory=dict)
    """The hold or the person's command in force. Empty while rules and controllers decide."""
    origin: Attribution | None = None
    """The cause of an output's value. None for any other point."""
    last_write: Attribution | None = None
    """The fail-safe value that an output was sent at a stop, while its reading is from before."""
    parts: Sequence[OtherPart] = ()
    members: Sequence[Path] = ()
    """The points of a group that no bus has. Such a group has no entry, and so no cause of its own."""

    @property
    def is_held_itself(self) -> bool:
        """True if a safety rule holds this very part, rather than another one of its device."""
        return self.decision.get("level") == "safety" and "via" not in self.decision

    def origin_of(self, version: Sibling) -> Attribution:
        """Return the recorded cause of a version. A value without a device is caused by its write."""
        return self.origin or Attribution.of(version.author, version.principal, version.value, version.time)

    def row(self) -> dict[str, Any]:
        """Return the machine-readable form; empty if the cause is unknown."""
        out: dict[str, Any] = {"decision": dict(self.decision)} if self.decision else {}
        if self.origin is not None:
            out["origin"] = self.origin.row()
        if self.command is not None:
            about = {"time": rfc3339(self.command.time), "author": self.command.author}
            out["command"] = {"path": str(self.command.path), "value": to_data(self.command.value), **about}
            out["command"] |= {} if self.result is None else self.result.row()
        if self.agent is not None:
            out["agent"] = {"name": self.agent, "reasons": list(self.reasons)}
        if self.rule is not None:
            out["rule"] = {"name": self.rule, "run": to_data(dict(self.run)) if self.run else None}
        if self.parts:
            out["parts"] = [part.row() for part in self.parts]
        if self.members:
            out["members"] = list(map(str, self.members))
        return out

    def lines(self, now: datetime) -> Iterator[str]:
        """Return the human-readable form."""
        if self.verdict is not None:
            since = "" if self.verdict.since is None else f"  ({age(self.verdict.since, now)})"
            yield f"  quality   {self.verdict}{since}"
        if self.decision:
            yield f"  decides   {self._decider(now)}"
        if self.command is not None:
            by = f"by {in_words(unmarked(self.command.author)) or 'an unnamed client'}, {age(self.command.time, now)}"
            yield f"  command   {self.command.path} = {short_value(self.command.value)}  ({by})"
        if self.result is not None:
            yield f"  outcome   {self.result}"
        yield from self._grounds(now)
        yield from (f"  member    {member}" for member in self.members)
        for part in self.parts:
            yield f"  part      {part.version.path} = {short_value(part.version.value)}"
            yield from (f"  {line}" for line in part.cause.lines(now))

    def _grounds(self, now: datetime) -> Iterator[str]:
        for reason in self.reasons:
            yield f"  cause     {self.agent}: {reason}"
        if self.rule is None:
            return
        if not self.run:
            yield f"  rule      {self.rule}; the details of that run are not available"
            return
        yield f"  rule      {self.rule}: {self.run.get('why')}"
        inputs = self.run.get("inputs")
        for name, found in inputs.items() if isinstance(inputs, dict) else ():
            if isinstance(found, dict):
                yield f"    {name} = {short_value(found.get('value'))}  {_origin(found, now)}".rstrip()

    def _decider(self, now: datetime) -> str:
        is_unexplained = self.origin is not None and self.origin.reason is Reason.UNKNOWN
        if is_unexplained and self.decision["who"] == DEVICE:
            return f"the change to {short_value(self.decision['value'])} counts as a manual one"
        return decider(self.decision, now)


def decider(decision: Mapping[str, Any], now: datetime) -> str:
    """Describe the hold or the manual change in force."""
    who = in_words(decision["who"]) or "an unnamed client"
    value = short_value(decision["value"])
    since = f"  ({age(datetime.fromisoformat(decision['since']), now)})" if "since" in decision else ""
    if decision["level"] == "safety":
        rule = decision["who"].removeprefix(_AUTHOR)
        held = f"it, by keeping {decision['via']}" if "via" in decision else "it"
        return f"the safety rule {rule} holds {held} at {value}{_afterwards(decision)}{since}"
    if "until" in decision:
        left = time_left((datetime.fromisoformat(decision["until"]) - now).total_seconds())
        return f"{who} holds it at {value} for another {left}{since}"
    chooser = "someone at the device" if who == DEVICE else who
    if decision["value"] is None:
        return f"{chooser} made the last manual change{since}"
    return f"{chooser} chose {value}{since}"


def _afterwards(decision: Mapping[str, Any]) -> str:
    if "afterwards" not in decision:
        return ""
    stays = decision["afterwards"] == decision["value"] and "via" not in decision
    verb = "stays at" if stays else "goes to"
    return f"; afterwards it {verb} {short_value(decision['afterwards'])}"


def _origin(found: Mapping[str, Any], now: datetime) -> str:
    time = found.get("time")
    when = age(happened_at(time, str(found.get("author"))), now) if isinstance(time, datetime) else None
    said = [found.get("of"), in_words(str(found.get("author") or "")), when]
    return f"({', '.join(str(part) for part in said if part)})"


def cause_in(state: PointState, version: Sibling | None) -> Cause:
    """Return what a point's own entries say about its present `version`. Pure."""
    from kvnode.client.rows import decision_row

    point = state.point
    is_declared = point.source is not None or (state.reading is not None and not state.verdict.is_fresh)
    command = None if point.command == point.path else state.command
    decision = decision_row(state)
    if state.decision is not None and state.decision.safety is not None and state.decision.via is not None:
        decision["via"] = str(state.decision.via)
    cause = Cause(command, verdict=state.verdict if is_declared else None, result=state.result, decision=decision)
    if version is None or version.deleted or point.command in (None, point.path):
        return cause
    origin = explain(version.value, state.decision, command, state.result)
    return replace(cause, origin=origin, last_write=_unseen_fail_safe(state, origin))


async def cause_of(client: Client, path: Path, version: Sibling | None) -> Cause:
    """Trace the cause of the present `version` at `path`, and those of its device's other parts.

    Some of that may be hidden by rights or views.
    """
    from kvnode.client.points import members_of

    if version is None and (members := await members_of(client, path)):
        return Cause(origin=Attribution(Reason.MEMBERS), members=members)
    cause = await _own_cause(client, path, version)
    if version is None or version.deleted:
        return cause
    return replace(cause, parts=await _other_parts(client, version, cause))


async def _other_parts(client: Client, version: Sibling, cause: Cause) -> list[OtherPart]:
    from kvnode.client.points import visible

    from .why_parts import device_at, is_news, is_switched_off, label_of, other_controls

    device = await device_at(client, version.path)
    if device is None or is_switched_off(device, version.path, version.value):
        return []
    parts: list[OtherPart] = []
    told = [cause.origin_of(version)]
    for part in other_controls(device, version.path):
        reading = await visible(client, part.path)
        if reading is None:
            continue
        present = reading.siblings[0]
        its_cause = await _own_cause(client, part.path, present)
        if is_news(origin := its_cause.origin_of(present), told):
            told.append(origin)
            parts.append(OtherPart(label_of(part), present, its_cause))
        if is_switched_off(device, part.path, present.value):
            break
    return parts


async def _own_cause(client: Client, path: Path, version: Sibling | None) -> Cause:
    from kvnode.client.points import read_point

    from .why_agents import reasons_of

    state = await read_point(client, path)
    cause = cause_in(state, version)
    if state.point.source is None and state.reading is not None:
        cause = replace(cause, result=await _result_at(client, state.reading))
    writer = cause.command or version
    by = "" if writer is None else unmarked(writer.author)
    places = {path} if cause.command is None else {path, cause.command.path}
    if cause.origin is not None:
        by = cause.origin.by
        if cause.origin.via is not None:
            places = {cause.origin.via, cause.origin.via.parent}
    if cause.is_held_itself:
        by = cause.decision["who"]
    if by.startswith(_AUTHOR):
        return await _with_rule(client, cause, by.removeprefix(_AUTHOR), places)
    reasons = await reasons_of(client, by, places)
    return replace(cause, agent=by, reasons=reasons) if reasons else cause


def _unseen_fail_safe(state: PointState, origin: Attribution) -> Attribution | None:
    recorded = Attribution.recorded_in(state.decision)
    if recorded is None or recorded.reason is not Reason.AGENT_STOPPED or recorded == origin:
        return None
    return recorded


async def _result_at(client: Client, command: Reading) -> Result | None:
    """The outcome of a value that is itself a command, at a path that some agent takes commands from."""
    from kvnode.client import Refused
    from kvnode.model.outcomes import COMMANDS, Last

    with suppress(Refused, PathError):
        pattern = Pattern(f"@.commands.+.+.{Pattern.exact(command.path).text}")
        async with client.tree(COMMANDS, pattern) as rows:
            async for row in rows:
                if (last := Last.from_record(row.value)) is not None and last.answers(command):
                    return last.result
    return None


async def _with_rule(client: Client, cause: Cause, rule: str, places: set[Path]) -> Cause:
    from kvnode.client.points import visible

    try:
        state = await visible(client, RULES / Path.parse(rule))
    except PathError:  # a client can choose any author
        return cause
    if state is None and (state := await _renamed_state(client, rule)) is not None:
        rule = str(Path(state.path[len(RULES) :]))
    runs = state.value.get("runs") if state is not None and isinstance(state.value, dict) else None
    time = None if cause.origin is None or cause.is_held_itself else cause.origin.time
    return replace(cause, rule=rule, run=run_behind(runs, time, places) or {})


async def _renamed_state(client: Client, former_name: str) -> Reading | None:
    """Return the state of the rule that had this name when it last acted."""
    from kvnode.client import Refused

    with suppress(Refused):
        async with client.tree(RULES) as rows:
            async for row in rows:
                if isinstance(row.value, dict) and f"rules/{former_name}" in row.value.get("was", ()):
                    return row
    return None
