"""All agents of a cluster and the values they write, as ``kv agent status`` shows them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from kvagents.framework.claims.standby import standby_nodes
from kvagents.framework.tree.reads import values_below
from kvnode.client import Client, Reading
from kvnode.client.points import load_points_below, visible
from kvnode.core.path import ROOT, Path
from kvnode.data.errors import ERRORS, ErrorRecord
from kvnode.data.text.times import short_duration
from kvnode.data.text.value_text import cell_text
from kvnode.model.points import Points
from kvnode.model.quality import AgentStatus, judge
from kvnode.model.sources import STATUS, Source, is_device_status, state_of


@dataclass(frozen=True, slots=True)
class AgentState:
    """An agent: its status entry, and how many errors it has open."""

    name: str
    status: Mapping[str, Any]
    errors: int
    standby: tuple[str, ...] = ()
    """The nodes on which another instance waits."""

    @property
    def note(self) -> str:
        """The agent's own note, and its standbys."""
        notes = [self.status["note"]] if isinstance(self.status.get("note"), str) else []
        if self.status.get("disabled"):
            notes.append("disabled by enabled: false")
        if self.standby:
            notes.append(f"standby on {', '.join(self.standby)}")
        return "; ".join(notes)

    def shown(self, now: datetime) -> tuple[tuple[str, ...], dict[str, Any]]:
        """Return the human- and machine-readable forms."""
        state = state_of(self.status, now)
        seen, since, bindings = (self.status.get(key) for key in ("seen", "since", "bindings"))
        cells = (self.name, state, _ago(seen, now), _ago(since, now), cell_text(bindings), str(self.errors))
        row = {"agent": self.name, "state": state, "seen": seen, "since": since, "bindings": bindings}
        note = {"note": self.status["note"]} if isinstance(self.status.get("note"), str) else {}
        if self.status.get("disabled"):
            row["disabled"] = True
        if self.standby:
            row["standby"] = list(self.standby)
        return cells, {**row, "errors": self.errors, **note}


@dataclass(frozen=True, slots=True)
class ValueState:
    """The current reading of a value that an agent writes; None if there is none."""

    path: Path
    source: Source
    reading: Reading | None
    status: Mapping[str, Any]
    points: Points

    def shown(self, now: datetime) -> tuple[tuple[str, ...], dict[str, Any]]:
        """Return the human- and machine-readable forms."""
        state = state_of(self.status, now)
        written = None if self.reading is None else self.reading.time
        status = self.points.status(self.source.agent) or AgentStatus.from_value(self.status)
        source = self.source.corrected_by(self.points.point(self.path).about)
        verdict = judge(source, self.reading, status, now)
        cells = (str(self.path), _ago(written, now), str(verdict.quality), self.source.agent, state, verdict.reason)
        row = {"path": str(self.path), "written": written, "stale": not verdict.is_fresh}
        row |= {"fresh": str(verdict.quality), "reason": verdict.reason, "agent": self.source.agent}
        return cells, {**row, "state": state, "config": str(self.source.config)}


@dataclass(frozen=True, slots=True)
class Overview:
    """The agents and their values."""

    agents: tuple[AgentState, ...]
    values: tuple[ValueState, ...]


async def read_status(client: Client, only: Path = ROOT) -> Overview:
    """The agents below ``@.status.agent`` and the path `only`, and their values. Raises KvError."""
    records = map(ErrorRecord.from_value, (await values_below(client, ERRORS)).values())
    counts = Counter(record.subsystem for record in records if record is not None and record.is_open)
    found: dict[str, Mapping[str, Any]] = {}
    async with client.tree(STATUS / only) as rows:
        async for row in rows:
            if is_device_status(row.path, row.value):
                continue
            found["/".join(map(str, row.path[len(STATUS) :]))] = row.value if isinstance(row.value, dict) else {}
    points, values = await load_points_below(client, ROOT), []
    for path, source in points.sources.items():
        if source.agent in found:
            values.append(ValueState(path, source, await visible(client, path), found[source.agent], points))
    standbys = await standby_nodes(client)
    agents = (
        AgentState(name, status, counts[name], tuple(sorted(standbys.get(name, ())))) for name, status in found.items()
    )
    return Overview(tuple(agents), tuple(values))


def _ago(time: Any, now: datetime) -> str:
    if not isinstance(time, datetime):
        return "-"
    return f"{short_duration(max((now - time).total_seconds(), 0))} ago"
