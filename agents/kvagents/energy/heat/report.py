"""The entry ``why`` as text for the terminal. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from datetime import timedelta, tzinfo
from typing import Any, Final

from kvagents.energy.heat.config import LAYERS
from kvagents.energy.heat.why import figure
from kvnode.data.text.plural import counted

Row = Mapping[str, Any]
WARM_UP: Final = timedelta(minutes=10)
_TEMPERATURES: Final = ("out", "in", *LAYERS, "room", "supply", "return")


def why_lines(why: Row, zone: tzinfo | None) -> Iterator[str]:
    """A summary, the reason for each part's state, and all problems."""
    mode = "" if why["mode"] == "auto" else f" (mode {why['mode']})"
    yield f"{why['time'].astimezone(zone):%H:%M:%S}  {why['summary']}{mode}"
    width = max(len(row["name"]) for row in why["parts"])
    for row in why["parts"]:
        if "reason" in row:
            yield f"{row['name']:{width}}  {row['state']:10}  {row['reason']}"
    for row in (why, *why["parts"]):
        if row["problem"]:
            yield f"problem with {row.get('name', 'outside')}: {row['problem']}"


def status_cells(row: Row, zone: tzinfo | None) -> tuple[str, ...]:
    """The cells of a part's row: name, state, time of the last change, and details."""
    details = [f"{name} {_degrees(row['readings'][name])}" for name in _TEMPERATURES if name in row["readings"]]
    if "temp" in row:
        details.append(_degrees(row["temp"]))
    if "target" in row:
        details.append(f"target {_degrees(row['target'])}")
    if "starts" in row:
        details.append(f"{counted(row['starts'], 'start')} today")
    since = f"{row['since'].astimezone(zone):%a %H:%M}" if "since" in row else ""
    return row["name"], row.get("state", ""), since, "; ".join(filter(None, (", ".join(details), row["problem"])))


def stages(row: Row) -> str:
    """Describe the stages that a source has passed in its latest start."""
    power = "fire" if row["type"] == "boiler" else "power"
    found = []
    for signal, text in (("flow", "flow {:.1f} m³/h"), ("power", power), ("out", "{:.0f} °C")):
        if signal in row["passed"]:
            seconds, value = row["passed"][signal]
            after = f"{seconds:.0f} s" if seconds < 120 else f"{seconds / 60:.0f} min"
            found.append(f"{signal} not measured" if value is None else f"{text.format(value)} after {after}")
    return ", ".join(found)


def verdict(row: Row, errors_before: int) -> str | None:
    """The outcome of a test run: ``good``, an error message, or None while it is in progress."""
    if row["errors"] > errors_before:
        return f"failed, {row['problem']}"
    if row["state"] in ("run", "ice"):
        # With an outlet sensor alone, a source reaches run unverified. Only a rise shows that it heats.
        readings = row["readings"]
        began_at = row["passed"]["out"][1]
        if readings.get("power") is not None or readings.get("in") is not None or readings["out"] >= began_at + 2:
            return "good"
        return "failed, the outlet did not warm up" if row["time"] - row["since"] >= WARM_UP else None
    return f"cannot start, {row['reason']}" if row["job"] in ("trial", "manual", "unknown", "hot") else None


def _degrees(value: float | None) -> str:
    return figure(value) + ("" if value is None else " °C")
