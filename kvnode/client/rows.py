"""Converts the client's data types to the JSON-like rows that scripts and pages rely on."""

from __future__ import annotations

from datetime import UTC, datetime
from functools import lru_cache
from typing import TYPE_CHECKING, Any

from kvnode.core.path import Path
from kvnode.core.ticks import Dot, is_incarnation, name_of
from kvnode.data.text.times import rfc3339
from kvnode.data.text.value_text import to_data

from .errors import refused
from .items import MISSING, NO_DOT, OMITTED, Change, Gap, Reading, Sibling, Uptodate, Written

if TYPE_CHECKING:
    from kvnode.model.holds import Decision

    from .history import Recorded
    from .points import PointState


def dot_of(text: str) -> Dot:
    """Parse a dot as it appears in rows: ``attic~0123456789abcdef:7``. Raises Refused."""
    inc, _, tick = text.rpartition(":")
    if not (is_incarnation(inc) and tick.isascii() and tick.isdigit()):
        raise refused("bad_value", f"{text!r} is not a dot; a dot looks like NODE~0123456789abcdef:7")
    return Dot(inc, int(tick))


def reading_row(reading: Reading, *, conflict: bool = True) -> dict[str, Any]:
    """Build a row with a reading's path, origin and value. The value is omitted if only keys were requested."""
    dot = reading.dot
    row: dict[str, Any] = {
        "path": str(reading.path),
        "value": None if reading.value is OMITTED else to_data(reading.value),
        "node": name_of(dot.inc),
        "tick": dot.tick,
        "time": _time_text(reading.time_ms),
        "author": reading.author,
        "conflict": reading.conflict,
    }
    if reading.value is OMITTED:
        del row["value"]
    if not conflict:
        del row["conflict"]
    if reading.lease is not None:
        row |= lease_row(reading)
    row |= _version_row(reading)
    return row


@lru_cache(256)
def _time_text(ms: int) -> str:
    """Format the time of a write. The rows of one batch share it."""
    return rfc3339(datetime.fromtimestamp(ms / 1000, UTC))


def _version_row(reading: Reading) -> dict[str, Any]:
    """Return the ID of the write, and those of all values if there are several. Compare-and-set needs them all."""
    row: dict[str, Any] = {"dot": str(reading.dot)}
    if reading.others and len(reading.dots) > 1:
        row["dots"] = sorted(map(str, reading.dots))
    if reading.is_counter:
        row["counter"] = True
    return row


def late_row(version: Reading | Sibling | Change) -> dict[str, Any]:
    """Return the time at which a late report was made; empty for a write that was not held up."""
    from kvnode.data.lateness import delay_of, happened_at

    return {"happened": rfc3339(happened_at(version.time, version.author))} if delay_of(version.author) else {}


def lease_row(reading: Reading) -> dict[str, Any]:
    """Return the lease fields of a row; empty without a lease."""
    if reading.lease is None or reading.until is None:
        return {}
    return {"lease": reading.lease.holder, "until": rfc3339(reading.until), "expired": reading.expired}


def siblings_rows(reading: Reading) -> list[dict[str, Any]]:
    """Build a row for each version, the winner first."""
    return [sibling_row(s, cut=reading.cut and at > 0) for at, s in enumerate(reading.siblings)]


def sibling_row(sibling: Sibling, *, cut: bool = False) -> dict[str, Any]:
    """Build a version's row: its value, ``"deleted": true``, or ``"cut": true`` if the node omitted it as too large."""
    row: dict[str, Any] = {"dot": str(sibling.dot)}
    if cut:
        row["cut"] = True
    elif sibling.deleted:
        row["deleted"] = True
    else:
        row["value"] = to_data(sibling.value)
    return row | {"time": rfc3339(sibling.time), "author": sibling.author, "node": sibling.node}


def details_row(reading: Reading) -> dict[str, Any]:
    """Build a row with all details of a value."""
    row = reading_row(reading)
    has_one_version = not reading.others and reading.own is None and reading.dot != NO_DOT
    if not has_one_version or reading.deleted or "value" not in row:
        return row | {"dots": sorted(map(str, reading.dots)), "siblings": siblings_rows(reading)}
    row["dots"] = [row["dot"]]
    row["siblings"] = [{field: row[field] for field in ("dot", "value", "time", "author", "node")}]
    return row


def written_row(path: Path, written: Written) -> dict[str, Any]:
    """Build the row for an applied write."""
    row: dict[str, Any] = {"path": str(path), "dot": str(written.dot)}
    return row | {"unchanged": True} if written.unchanged else row


def change_row(change: Change | Uptodate | Gap, *, keys: bool = False) -> dict[str, Any]:
    """Build the row for a change. It names no writer if the entry vanished while the watch was disconnected."""
    if isinstance(change, Uptodate):
        return {"uptodate": True} if change.is_current else {"uptodate": True, "current": False}
    if isinstance(change, Gap):
        return {"gap": change.reason}
    row: dict[str, Any] = {"path": str(change.path)}
    if keys and change.value is MISSING:
        row["deleted"] = True
    elif change.value is not MISSING and not keys:
        row["value"] = to_data(change.value)
    if not change.node:
        return row | dict.fromkeys(("node", "tick", "time", "author", "dot"))
    return row | {
        "node": change.node,
        "tick": change.tick,
        "time": rfc3339(change.time),
        "author": change.author,
        **lease_row(change),
        **_version_row(change),
    }


def recorded_row(recorded: Recorded) -> dict[str, Any]:
    """Build the row for a current or earlier version."""
    version = recorded.version
    row: dict[str, Any] = {"dot": str(version.dot)}
    if version.deleted:
        row["deleted"] = True
    else:
        row["value"] = to_data(version.value)
    by = None if recorded.replaced_by is None else str(recorded.replaced_by)
    return row | {
        "time": rfc3339(version.time),
        "node": version.node,
        "author": version.author,
        "after": dict(recorded.after),
        "replaced_by": by,
        **late_row(version),
    }


def point_row(state: PointState) -> dict[str, Any]:
    """Build the row for a point: its meaning, its value with the quality, and its last command with the outcome."""
    point, source = state.point, state.point.source
    meaning: dict[str, Any] = {"kind": point.kind_name, "unit": point.unit, "min": point.min, "max": point.max}
    meaning |= {"agent": source and source.agent, "accepts": source and source.accepts}
    row: dict[str, Any] = {"path": str(point.path)} | {key: one for key, one in meaning.items() if one is not None}
    if point.options:
        row["options"] = list(point.options)
    if state.reading is not None:
        row |= {"value": to_data(state.reading.value), "time": rfc3339(state.reading.time)}
        row |= late_row(state.reading)
    if state.command is not None and state.result is not None:
        row["command"] = reading_row(state.command, conflict=False) | state.result.row()
    if decision := decision_row(state):
        row["decision"] = decision
    return row | state.verdict.row()


def decision_row(state: PointState) -> dict[str, Any]:
    """Build the row that says who decides a point; empty while rules and controllers do."""
    from kvnode.model.holds import SafetyHold

    decision, safety = state.decision, state.safety
    if decision is None or (decision.safety is None and not decision.is_manual(state.point.command)):
        return {}
    if decision.safety is None and decision.hold is None and _has_lost_manual_change(state, decision):
        return {}
    if decision.safety is not None:
        held = safety and SafetyHold.from_entry(safety.path, safety.value)
        level = "safety"
        who, value = decision.safety, held and held.value
        since, until = safety and safety.time, None
    else:
        level = "choice" if decision.hold is None else "hand"
        who, value = decision.by or "", decision.goal
        if value is None and state.command is not None:  # the record leaves out the value of a lease
            value = state.command.value
        since, until = decision.since, decision.until
    times = {key: rfc3339(time) for key, time in (("since", since), ("until", until)) if time}
    row = {"level": level, "who": who, "value": to_data(value), **times}
    if decision.afterwards is not None:
        row["afterwards"] = to_data(decision.afterwards)
    return row


def _has_lost_manual_change(state: PointState, decision: Decision) -> bool:
    """Return True if the value to go back to is no longer the one that a person chose, as after a fail-safe value."""
    from kvnode.model.causes import FAIL_SAFES, Attribution, Reason
    from kvnode.model.outcomes import unmarked

    cause = Attribution.recorded_in(decision)
    if cause is None:
        if not decision.fail_safe or decision.via is not None or state.command is None:
            return False
        command = state.command
        is_adjusted = state.result is not None and state.result.took == decision.goal
        return unmarked(command.author) == decision.by and command.value != decision.goal and not is_adjusted
    return cause.reason in (*FAIL_SAFES, Reason.OUTAGE) and cause.value == decision.goal
