"""Declares what the ems stores, and how the entries of two hosts merge. Pure."""

from __future__ import annotations

from typing import Any, Final

from kvagents.energy.ems.accounts import COLUMNS, added
from kvagents.framework.toolbox.memory import Entry, Memory, greatest, least

RUN: Final = "run"
"""The item of a period that says `since` and `until` when its last writer has booked, and on which `base`."""


def _progress(name: str, own: Entry, other: Entry) -> Any:
    """A load has run, or a car has been charged, if either host has done so for the same deadline."""
    is_same_need = own["by"] == other["by"] and own.get("goal") == other.get("goal")
    return least(name, own, other) if is_same_need else own[name]


def _run_time(name: str, own: Entry, other: Entry) -> Any:
    """A load has run for as long as the host knows that has seen more of the run."""
    is_same_run = own["by"] == other["by"] or own["started"] == other["started"]
    return greatest(name, own, other) if is_same_run and name in other else own[name]


def _accounts(name: str, own: Entry, other: Entry) -> Any:
    """Hosts that have booked one after the other add up. Of two that have booked side by side, the larger counts."""
    if _follows(own, other):
        return _rebased(own, other)
    if _follows(other, own):
        return _rebased(other, own)
    return _larger(own[name], other[name])


def _run(name: str, own: Entry, other: Entry) -> Any:
    if _follows(own, other):
        return own[name] | {"base": _base(own, other)}
    if _follows(other, own):
        return other[name] | {"base": _base(other, own)}
    return own[name]


def _follows(later: Entry, earlier: Entry) -> bool:
    return RUN in later and RUN in earlier and bool(earlier[RUN]["until"] < later[RUN]["since"])


def _base(later: Entry, earlier: Entry) -> dict[str, Any]:
    """Return the totals from which the later host should have begun."""
    return _larger(later[RUN]["base"], earlier["accounts"])


def _rebased(later: Entry, earlier: Entry) -> dict[str, Any]:
    accounts = _base(later, earlier)
    for name, total in later["accounts"].items():
        before = later[RUN]["base"].get(name, {})
        booked = {column: total[column] - before.get(column, 0) for column in COLUMNS}
        accounts[name] = added(accounts.get(name), booked)
    return accounts


def _larger(own: Entry, other: Entry) -> dict[str, Any]:
    accounts = dict(own)
    for name, account in other.items():
        if name not in own or account["energy"] > own[name]["energy"]:
            accounts[name] = account
    return accounts


NEED: Final = Memory(
    facts={"started": _progress, "energy": _progress, "ran": _run_time, "done": _run_time, "cut": _run_time},
    decisions=("by", "goal"),
)
PERIOD: Final = Memory(facts={"accounts": _accounts, RUN: _run}, decisions=("currency",))
