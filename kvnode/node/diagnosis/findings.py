"""Derives findings from facts about a node: the problem, its location, and the fix. Pure.

``kv doctor`` gathers the facts (:mod:`.facts`), so tests need none of the machines, disks and clocks in question.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Container, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any, Final, Literal, NamedTuple

from kvnode.core.handshake import ITSELF
from kvnode.data.catching_up import catching_up
from kvnode.data.clock import SET_SINCE_S
from kvnode.data.system.time_source import TimeSource
from kvnode.data.text.plural import counted
from kvnode.node.peers.search import ANNOUNCES_ITSELF
from kvnode.service.host_checks import of_time_source
from kvnode.service.whereabouts import how_to_read_logs
from kvnode.transport.address import AddressError, parse_address

Severity = Literal["error", "warning", "info"]


@dataclass(frozen=True, slots=True)
class Finding:
    """A current or imminent problem.

    `area` is a stable keyword. `what` describes the problem and its location, and `way_out` the fix, in one line each.
    """

    severity: Severity
    area: str
    what: str
    way_out: str


class DiskFacts(NamedTuple):
    """Facts about a store's folder. `sync_ms` is the duration of a synced write, or None if it failed with `error`."""

    folder: str
    free_bytes: int
    total_bytes: int
    sync_ms: float | None
    error: str = ""


class ClockFacts(NamedTuple):
    """Facts about the clock.

    These are the time in milliseconds since 1970 UTC, where the system has that from, and how far the peers'
    clocks are ahead.
    """

    wall_ms: int
    source: TimeSource
    skew_ms: Mapping[str, int]


PLAUSIBLE_SINCE_MS: Final = SET_SINCE_S * 1000
"""2025-01-01. A clock that shows an earlier date was never set."""
SKEW_WARNING_MS: Final = 2_000
LOW_BYTES: Final = 200 << 20
FULL_BYTES: Final = 20 << 20
SLOW_SYNC_MS: Final = 500.0
LAG_WARNING: Final = 1_000
"""The number of changes that a linked peer may lag by without a warning."""

_RETIRE: Final = "if it is gone for good: kv node retire"
_WAYS: Final[Mapping[str, tuple[str, Severity, str]]] = {
    "duplicate_session": (
        "duplicates",
        "error",
        "stop one of the two; give the clone a name and a data folder of its own",
    ),
    "bad_link": ("links", "warning", "check this host's cable or Wi-Fi"),
    "catching_up": ("links", "warning", "wait; if it goes on, check the network between the two"),
    "clock": ("clock", "warning", "check the date, and turn on NTP"),
    "outside_view": ("view", "error", "widen the view, or run the program on another node"),
    "low_memory": ("memory", "warning", "raise that limit or delete values, and set limits.max_memory_bytes below it"),
    "namesake": ("duplicates", "error", "give the other node a name and a data folder of its own"),
    "copied_process": ("duplicates", "error", "stop the copy of this machine, or start it with an empty data folder"),
    "dot_clash": ("duplicates", "error", "find the copied machine and stop it; kv quarantine list has the other value"),
    "restored_store": ("store", "info", "nothing to do if a backup was restored; otherwise check the disk"),
    "store_doubt": (
        "store",
        "error",
        "unless its view has grown, check the disk; kv status shows when peers have supplied the rest",
    ),
    "store_damaged": (
        "store",
        "error",
        "it was rewritten from memory; check the disk, and replace it if this happens again",
    ),
    "memory_damaged": ("store", "error", "restart the node, and test the machine's memory"),
    "diverged": ("links", "error", "kv verify names the paths, kv diff shows what each holds; please report this"),
    "clock_skew": ("clock", "warning", "set that machine's clock, and turn on NTP"),
    "bad_policy": ("configuration", "warning", "correct or delete that entry below @.policy"),
    "bad_history": ("configuration", "warning", "correct or delete that entry below @.history"),
    "history_full": (
        "store",
        "warning",
        "keep fewer versions with the rules below @.history, or raise limits.max_history_bytes",
    ),
    "removed": (
        "removed",
        "error",
        "uninstall it, with kv up --uninstall or kv node uninstall; or run kv cluster admit {} on another host",
    ),
    "unlocked": (
        "security",
        "warning",
        "run kv cluster invite for each host, and install each agent again; or shut them out: kv cluster lock",
    ),
    "retired": ("links", "warning", "nothing to do if it was meant to rejoin; otherwise follow the message"),
    "incarnation_closed": ("duplicates", "warning", "nothing to do, unless it happens again: then look for a clone"),
}
"""The area, severity and advice for each kind of report, except those in :data:`_REPORTED_ELSEWHERE`.

The report's subject is filled in.
"""
_REPORTED_ELSEWHERE: Final = frozenset({"quarantine", "store_failed", "store_hangs"})


def _of_readers_ahead(streams: int, awaited: list[str]) -> Finding:
    what = f"this node is behind its readers: {counted(streams, 'stream keeps', 'streams keep')} values that it lacks"
    retire = " and ".join(f"kv node retire {name}" for name in awaited or ["NAME"])
    way = (
        f"start {', '.join(awaited) or 'the other members'}, or restore a backup; if those values are gone for good, "
        f"run {retire}, and agents then drop the configuration that this node lacks"
    )
    return Finding("warning", "links", what, way)


def of_status(status: Mapping[str, Any]) -> Iterator[Finding]:
    """Yield findings from a running node's status."""
    store = status["store"]
    if store["state"] != "ok":
        way = "follow the advice in the message; writes wait in memory and are lost if the node stops"
        yield Finding("error", "disk", f"the store cannot be written: {store['error']}", way)
    if not status["current"] and not status.get("starting"):
        what = "this node has not finished its first session with a peer after its store was in doubt or lost"
        yield Finding("warning", "links", what, "link it to a peer that has all the data; it then recovers by itself")
    elif behind := status.get("behind"):
        yield Finding("warning", "links", f"this node is {catching_up(behind)}", "wait for it with kv wait --current")
    if ahead := status.get("readers_ahead"):
        yield _of_readers_ahead(ahead["streams"], ahead["awaited"])
    if refusal := status.get("memory_full"):
        yield Finding("error", "memory", refusal, "delete values, or raise limits.max_memory_bytes")
    yield from of_peers(status["peers"], status.get("members"))
    if status.get("view"):
        yield from _of_view(status)
    if count := status["conflicts"]:
        what = counted(count, "path has", "paths have")
        yield Finding("warning", "conflicts", f"{what} concurrent values", "kv conflicts list")
    if count := status["quarantine"] - status.get("quarantine_outdated", 0):
        what = f"{counted(count, 'value was', 'values were')} set aside"
        yield Finding("warning", "quarantine", what, "kv quarantine list, then restore or clear them")
    if count := status["counters"]["log_lines_dropped"]:
        what = f"{counted(count, 'log line')} dropped because the log was not being read"
        yield Finding("warning", "log", what, "check the terminal or program that reads the node's standard error")
    yield from of_reports(status["reports"])
    for problem in status.get("health", {}).get("problems", ()):
        yield Finding("error", "programs", problem, how_to_read_logs())


def _of_view(status: Mapping[str, Any]) -> Iterator[Finding]:
    name = status["node"]
    if name in status["members"]:
        what = f"{name} has a view, but the cluster still waits for it as a full member"
        yield Finding("error", "configuration", what, f"stop it, and run kv node retire {name} on another node")
    if all(row["partial"] for row in status["peers"]):
        what = "this node has a view, but no peer that holds the whole tree"
        yield Finding("warning", "links", what, "add a --peer that has no view")


def of_peers(peers: Sequence[Mapping[str, Any]], members: Container[str] | None = None) -> Iterator[Finding]:
    """Yield findings for links that are down and peers that lag.

    A node may be listed among its own peers, so that all nodes can be configured with the same list.
    """
    told = {row["name"] for row in peers if row["state"] == "linked"} - {""}
    has_only_lines = all(row["address"].startswith("serial:") for row in peers if row["state"] == "linked")
    for row in peers:
        name = row["name"]
        lag = row["lag"]
        error = str(row.get("error", ""))
        if row["state"] == "linked" and lag is not None and lag > LAG_WARNING:
            what = f"{name} is linked, but {lag} changes are not known to be on its disk"
            yield Finding("warning", "lag", what, f"run kv doctor on {name}, to see whether its store works")
        elif row["state"] not in ("linked", "elsewhere") and name not in told and ITSELF not in error:
            told |= {name} - {""}
            finding = _no_link(row, error, is_member=members is None or name in members)
            is_as_built = has_only_lines and row.get("reachable") and "network is unreachable" in error
            if finding is not None and not is_as_built:
                yield finding
    behind_nat = sorted(row["name"] for row in peers if row["state"] == "relayed" and row.get("nat"))
    if behind_nat:
        what = f"behind NAT, and reached through other nodes: {', '.join(behind_nat)}"
        yield Finding("info", "links", what, "nothing to do; a direct link would need an open or forwarded port")


def _no_link(row: Mapping[str, Any], error: str, *, is_member: bool) -> Finding | None:
    """Return the finding for an unlinked peer, if any."""
    name, address, lag = row["name"], row["address"], row["lag"]
    who = f"{name} ({address})" if name and address else name or address
    if address.startswith("serial:/") and "; " in error:  # these errors come with their own advice
        cause, _, advice = error.removeprefix(f"{address}: ").rpartition("; ")
        return Finding("warning", "links", f"no link to {who}: {cause}", advice)
    why = f": {error}" if error else ""
    way, answers = _link_advice(error)
    if row.get("reachable"):
        if not address:
            return None  # a direct link is neither configured nor needed
        if not answers:
            way += "; if it is behind NAT, remove it from this node's peers, and set discover: false"
        return Finding("warning", "links", f"no direct link to {who}{why}; changes are relayed by other nodes", way)
    behind = f"; it lacks {counted(lag, 'change')}" if lag else ""
    if row.get("nat") and not answers:
        way = "check that it is running and online; it is behind NAT, so it may have to dial first"
    if name and is_member and not answers:
        if _may_have_moved(row):
            way += "; if it has a new address, add that to this node's peers"
        way += f"; {_RETIRE} {name}"
    elif address and not answers:
        way += f"; if it is gone for good, delete {address} from this node's peers"
    return Finding("warning", "links", f"no link to {who}{why}{behind}", way)


def _may_have_moved(row: Mapping[str, Any]) -> bool:
    """Return True for a peer on another machine that this node could dial."""
    if row.get("nat"):
        return False
    with suppress(AddressError):
        return not parse_address(row["address"].partition(", ")[0]).is_loopback
    return False


def for_secured_cluster(finding: Finding) -> Finding:
    """Advise removing a host that is gone. If it were only retired, its key would stay valid."""
    return replace(finding, way_out=finding.way_out.replace(_RETIRE, "if it is gone for good: kv cluster remove"))


def _link_advice(error: str) -> tuple[str, bool]:
    """Return the fix for a link error, and whether the error shows that a node is still answering.

    Matches on the error text, which is either our own or the system's for a failed connection.
    """
    ways = {
        ANNOUNCES_ITSELF: ("it is running, so check that no firewall blocks its port in the new network", True),
        "refused": ("start the node there, or correct the port", False),
        "no such host": ("correct the name, or check DNS", False),
        "name server": ("check the name server, or use the IP address instead of the name", False),
        "no answer": ("check that the machine is on, and that no firewall blocks the port", False),
        "belongs to cluster": ("give both nodes the same --cluster", True),
        "protocol": ("upgrade the older of the two nodes", True),
    }
    found = (way for word, way in ways.items() if word in error)
    return next(found, ("check that it is running and reachable", False))


def of_reports(reports: Sequence[Mapping[str, Any]]) -> Iterator[Finding]:
    """Yield findings for the node's unresolved reports."""
    for row in reports:
        if row["kind"] in _REPORTED_ELSEWHERE:
            continue
        area, severity, way = _WAYS.get(row["kind"], ("reports", "warning", "see the node's log"))
        yield Finding(severity, area, row["text"], way.format(row.get("subject", "NAME")))


def of_clock(clock: ClockFacts, max_skew_ms: int) -> Iterator[Finding]:
    """Check this machine's clock, by itself and against the peers' clocks."""
    if clock.wall_ms < PLAUSIBLE_SINCE_MS:
        year = 1970 + clock.wall_ms // 31_556_952_000
        way = "set it, and let NTP synchronise it before the node starts"
        yield Finding("error", "clock", f"the clock of this machine says {year}: it was never set", way)
    elif clock.source is TimeSource.BATTERY:
        way = "turn on NTP, for example with timedatectl set-ntp true"
        yield Finding("info", "clock", "the system clock is not synchronised", way)
    else:
        yield from (Finding(*finding) for finding in of_time_source(clock.source))
    for name, skew in sorted(clock.skew_ms.items()):
        if abs(skew) > SKEW_WARNING_MS:
            severity: Severity = "error" if abs(skew) > max_skew_ms else "warning"
            side = "ahead of" if skew > 0 else "behind"
            what = f"the clock of {name} is {abs(skew) / 1000:.0f} s {side} this one"
            yield Finding(severity, "clock", what, "turn on NTP on both machines; one of the clocks is wrong")


def of_disk(disk: DiskFacts) -> Iterator[Finding]:
    """Check free space, and whether and how fast the disk syncs."""
    if disk.error:
        way = "check that the folder exists, who owns it, and how the disk is mounted"
        yield Finding("error", "disk", f"{disk.folder}: {disk.error}", way)
    elif disk.free_bytes < LOW_BYTES:
        severity: Severity = "error" if disk.free_bytes < FULL_BYTES else "warning"
        what = f"{disk.folder}: {disk.free_bytes >> 20} MiB of {disk.total_bytes >> 20} MiB are free"
        yield Finding(severity, "disk", what, "free some space; kv store compact reclaims the store's unused space")
    if disk.sync_ms is not None and disk.sync_ms > SLOW_SYNC_MS:
        what = f"{disk.folder}: syncing a small file took {disk.sync_ms:.0f} ms"
        yield Finding("warning", "disk", what, "every disk write takes this long; check for a worn card or a busy disk")


def of_versions(own: str | None, peers: Mapping[str, str | None]) -> Iterator[Finding]:
    """Check for mixed versions in the cluster."""
    others = {name: version for name, version in sorted(peers.items()) if version != own}
    if others:
        theirs = ", ".join(f"{name} runs {version or 'an older version'}" for name, version in others.items())
        what = f"this node runs {own or 'an unknown version'}, but {theirs}"
        yield Finding(
            "warning", "versions", what, "normal during an upgrade; otherwise bring all nodes to the same version"
        )


def of_deletes(reasons: Counter[str], tombstones: int) -> Iterator[Finding]:
    """Check for deletes that cannot be purged.

    `reasons` counts, per member, the deletes waiting for it, alone or with others.
    """
    for name, count in sorted(reasons.items()):
        what = f"{count} of {tombstones} deletes are remembered until {name} confirms them"
        yield Finding("warning", "deletes", what, f"bring {name} back, or, {_RETIRE} {name}")


def of_listening(address: str, *, loopback: bool, insecure: bool, reachable: str | None) -> Iterator[Finding]:
    """Check the node's own port. `reachable` is the connection error, or None on success."""
    if reachable is not None:
        way = "check whether a firewall on this machine blocks the port"
        yield Finding("error", "ports", f"the node listens on {address}, but cannot be reached there: {reachable}", way)
    if not loopback and insecure:
        what = f"{address} can be reached by others on the network, unencrypted and without authentication"
        yield Finding(
            "warning", "ports", what, "unless you trust every machine there, secure the cluster or listen on 127.0.0.1"
        )
