"""Tracks the cluster's troubles: error records, silent agents, and a lost connection to the node. Pure."""

from __future__ import annotations

import re
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta, tzinfo
from typing import Any, Final

from kvagents.framework import OUT_OF_REACH
from kvagents.notify.language import Language
from kvnode.client import ABSENT
from kvnode.core.path import Path
from kvnode.data.errors import ACKNOWLEDGED, ERRORS, Acknowledgement, ErrorRecord, Severity, acknowledgement_of
from kvnode.model.hosts import HOST_DOWN
from kvnode.model.locale import Locale
from kvnode.model.sources import STATUS, state_of
from kvnode.model.wording import Headline, Wording, detail_of, entry_name, hosts_named_in

WATCHED: Final = (ERRORS, ACKNOWLEDGED, STATUS)
CATCH_UP: Final = timedelta(seconds=90)
"""After connecting, other agents get this long to renew their status."""
REDIAL: Final = timedelta(seconds=60)
"""After an outage of this host or its network, devices get this long to come back."""
_ENGLISH: Final = Language()
_SYMPTOMS: Final = ("input", "not_held")
"""The errors of a controller whose devices are on a host that is down."""
_NEED_DETAIL: Final = (
    Headline.DEVICE,
    Headline.COMMAND,
    Headline.PERSON,
    Headline.RULE,
    Headline.RULE_UNSEEN,
    Headline.CHANNEL,
    Headline.HOST,
    Headline.HOST_DOWN,
)
"""The headlines that leave open what has happened, or what has stopped."""
_TIME: Final = re.compile(r"\b(\d{4}-\d\d-\d\d \d\d:\d\d)(?![:\d])( UTC)?")
"""A time in the message of a record. Without UTC, it is local already."""


@dataclass(frozen=True, slots=True)
class Trouble:
    """An open or resolved problem. `since` is when it entered that state."""

    text: str
    is_open: bool
    since: datetime
    severity: Severity = Severity.ERROR
    is_muted: bool = False
    """True if it was acknowledged, cannot be confirmed at the moment, or is the symptom of a host that is down."""
    is_prompt: bool = False
    """True if its writer has waited long enough already."""
    record: ErrorRecord | None = None
    has_time: bool = False
    """True if its text says since when it has been open."""

    @property
    def is_absence(self) -> bool:
        """True for a device that is out of reach, unless that is critical."""
        is_silent = self.record is not None and self.record.code in (*OUT_OF_REACH, "silent")
        return self.is_open and is_silent and self.severity is not Severity.CRITICAL

    def worded(self, wording: Wording, now: datetime, zone: tzinfo | None, language: Language = _ENGLISH) -> Trouble:
        """Put its text into the household's names, language and time."""
        record = self.record
        if record is None:
            agent, _, complaint = self.text.rpartition(": ")
            return replace(self, text=f"{agent}: {language.template(complaint)}")
        detail = wording.with_names(detail_of(record).removeprefix(f"{record.path}: "))
        detail = _with_local_times(detail, zone, language.locale)
        explanation = wording.explain(record)
        if explanation.headline is None:
            return replace(self, text=f"{_subject_of(record)}: {detail}")
        text = explanation.text(record, now, zone, locale=language.locale, translate=language.template)
        if record.is_open and explanation.headline in _NEED_DETAIL:
            text = f"{text}\n{detail}"
        return replace(self, text=text, has_time=record.is_open and "{time}" in explanation.headline)


def _subject_of(record: ErrorRecord) -> str:
    """Name what an error is about, if that is not a device, a rule or a host: "Backup (job)"."""
    kind, _, agent = record.subsystem.partition("/")
    return f"{entry_name(record.path)} ({kind})" if agent and record.path else kind


def _with_local_times(detail: str, zone: tzinfo | None, locale: Locale) -> str:
    def local(written: re.Match[str]) -> str:
        try:
            time = datetime.fromisoformat(written[1])
            if written[2]:
                time = time.replace(tzinfo=UTC).astimezone(zone)
        except (ValueError, OverflowError):
            return written[0]
        return locale.time_text(time, with_date=True)

    return _TIME.sub(local, detail)


class Troubles:
    """The troubles that the channel configured at `channel` can report, which excludes its own failures."""

    def __init__(self, channel: Path, now: datetime, host: str = "") -> None:
        self._channel: Final = channel
        self._host: Final = host
        self._entries: Final[dict[Path, Any]] = {}
        self._nodes: Final[dict[Path, str]] = {}
        """The node at which each entry was written."""
        self._link = self._link_trouble(True, now)
        self._blind_since = now
        self._back_since = now
        """The end of the last outage of this host or its network."""
        self._onsets: dict[str, tuple[datetime, datetime]] = {}
        """For each trouble, the `since` that its writer gave, and that moment by this host's clock."""

    def take(self, path: Path, value: Any, node: str = "") -> None:
        """Record a change below one of :data:`WATCHED`. `value` is ABSENT for a deletion."""
        if value is ABSENT:
            self._entries.pop(path, None)
            self._nodes.pop(path, None)
        else:
            self._nodes[path] = node
            self._entries[path] = ErrorRecord.from_value(value) if path.is_below(ERRORS) else value

    def connected(self, is_up: bool, now: datetime) -> None:
        """Record that the connection to the node has come up or gone down."""
        self._link = self._link_trouble(is_up, now)
        self._blind_since = now
        self._back_since = now

    def has_woken(self, now: datetime) -> None:
        """Give agents and devices time to report, since they may have stood still together with this agent."""
        self._blind_since = now
        self._back_since = now

    def network_is_back(self, now: datetime) -> None:
        """Give the devices that were lost with the network time to return, before they are reported."""
        self._back_since = now

    def shift(self, step: timedelta, now: datetime) -> None:
        """Follow a step of the clock. Until they have reported again, all agents would seem to be silent."""
        self._onsets = {key: (given, own + step) for key, (given, own) in self._onsets.items()}
        self._back_since += step
        self._blind_since = now

    def current(self, now: datetime) -> dict[str, Trouble]:
        """Return all troubles, by a key that stays the same when one is resolved or reopens."""
        found = {"node": self._link}
        is_blind = self._link.is_open or now < self._blind_since + CATCH_UP
        outages = {self._nodes[path] for path, value in self._entries.items() if _is_outage(value, now)}
        for path, value in self._entries.items():
            if isinstance(value, ErrorRecord) and value.path != self._channel:
                seen = Acknowledgement.from_value(self._entries.get(acknowledgement_of(path)))
                text = f"{Path(path[len(ERRORS) :])}: {detail_of(value)}"
                is_muted = seen is not None and seen.covers(value)
                is_muted |= bool(outages) and value.code in _SYMPTOMS
                since = value.resolved or value.opened
                is_host = value.code == HOST_DOWN
                is_muted |= is_host and self._host in hosts_named_in(value)  # the other side's view of a split
                key = text if is_host else str(path)  # a node has one record for whichever hosts are down
                found[key] = Trouble(text, value.is_open, since, value.severity, is_muted, is_host, value)
                if found[key].is_absence and since < self._back_since and now < self._back_since + REDIAL:
                    found[key] = replace(found[key], is_muted=True)
            elif path.is_below(STATUS) and isinstance(value, dict):
                is_lost = state_of(value, now) == "lost"
                is_symptom = bool(outages) and self._nodes[path] not in outages
                if isinstance(time := value.get("seen" if is_lost else "since"), datetime):
                    text = f"{Path(path[len(STATUS) :])}: the agent has stopped reporting"
                    found[str(path)] = Trouble(text, is_lost, time, is_muted=is_blind or is_symptom)
        known, self._onsets = self._onsets, {}
        for key, trouble in found.items():
            is_known = key in known and known[key][0] == trouble.since
            self._onsets[key] = known[key] if is_known else (trouble.since, min(trouble.since, now))
        return {key: replace(trouble, since=self._onsets[key][1]) for key, trouble in found.items()}

    def _link_trouble(self, is_up: bool, now: datetime) -> Trouble:
        return Trouble(f"{Path(self._channel[1:3])}: cannot reach a node", not is_up, now)


def _is_outage(value: Any, now: datetime) -> bool:
    """Return True for the record of a host that is down, or whose agents are still starting."""
    if not isinstance(value, ErrorRecord) or value.code != HOST_DOWN:
        return False
    return value.resolved is None or now < value.resolved + CATCH_UP
