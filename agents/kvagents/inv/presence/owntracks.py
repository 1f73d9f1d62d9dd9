"""Reads the messages of the OwnTracks app. Pure.

A ``transition`` says that the phone has entered or left a region, and a ``location`` may list the regions that it is
in. A last will says nothing, because phones drop their connection whenever the app sleeps.

The apps have these habits:

* iOS lists a region with the suffix that switches its monitoring mode, as in ``home|1|2``.
* Older apps leave out an empty list. That is told from an app that never lists regions by its earlier messages.
* Android enters a region as soon as the circle of uncertainty touches it. A cell tower's position covers a whole town.
"""

from __future__ import annotations

import json
from datetime import UTC, datetime, timedelta
from typing import Any, Final

import msgspec

MAX_UNCERTAINTY_M: Final = 500
_MAX_NAME_CHARS: Final = 200
_SAME_TIME: Final = timedelta(milliseconds=100)
"""The times at which messages arrived are this exact."""


class Whereabouts(msgspec.Struct, frozen=True, omit_defaults=True):
    """A phone's last known place: `inside` the home region or not, at `time`. Its app last spoke at `heard`."""

    inside: bool | None = None
    time: datetime | None = None
    heard: datetime | None = None
    is_encrypted: bool = False
    region: str = ""
    """The name of the home region, once the app has shown that it has one."""
    other_region: str = ""
    """Until then, a region that it has named instead."""
    lists_regions: bool = False
    is_imprecise: bool = False
    """True if its last message was ignored, because the position was too uncertain."""


def newer(own: Whereabouts, other: Whereabouts) -> Whereabouts:
    """Merge what two hosts know. The phone's own time of a place counts first."""
    never = datetime.min.replace(tzinfo=UTC)
    return max(own, other, key=lambda known: (known.time or never, known.heard or never))


def parse(payload: Any) -> dict[str, Any]:
    """Return the fields of a message, or none if it is not a JSON object."""
    if isinstance(payload, (str, bytes)):
        try:
            payload = json.loads(payload)
        except (ValueError, RecursionError):
            return {}
    return payload if isinstance(payload, dict) else {}


def after(known: Whereabouts, message: dict[str, Any], region: str, now: datetime, age_s: float = 0.0) -> Whereabouts:
    """Apply a message that arrived `age_s` ago.

    Phones queue their messages, and brokers repeat retained ones, so an older one does not undo a newer one.
    """
    kind = message.get("_type")
    if kind not in ("transition", "location", "encrypted"):
        return known
    arrived = now - timedelta(seconds=age_s)
    is_repeated = known.heard is not None and arrived + _SAME_TIME < known.heard <= now
    known = _with_regions(known, message, _plain_name(region))
    if _is_imprecise(message):
        return known if is_repeated else msgspec.structs.replace(known, is_imprecise=True)
    if not is_repeated:
        known = msgspec.structs.replace(known, heard=arrived, is_encrypted=kind == "encrypted", is_imprecise=False)
    inside = _is_inside(known, message, _plain_name(region))
    stamp = message.get("tst")
    time = arrived.replace(microsecond=0)
    if isinstance(stamp, (int, float)) and 0 < stamp < time.timestamp():
        time = datetime.fromtimestamp(stamp, UTC)
    is_outdated = (
        known.time is not None and known.time <= now and (time < known.time or (time == known.time and is_repeated))
    )
    return known if inside is None or is_outdated else msgspec.structs.replace(known, inside=inside, time=time)


def _plain_name(region: Any) -> str:
    return str(region).partition("|")[0].strip().casefold()


def _regions_in(message: dict[str, Any]) -> list[str]:
    regions = [message.get("desc")] if message["_type"] == "transition" else message.get("inregions")
    return [str(name) for name in regions if name] if isinstance(regions, list) else []


def _with_regions(known: Whereabouts, message: dict[str, Any], region: str) -> Whereabouts:
    """Note what a message shows about the app's regions."""
    if isinstance(message.get("inregions"), list):
        known = msgspec.structs.replace(known, lists_regions=True)
    names = _regions_in(message)
    was_inside_before_upgrade = known.inside and not known.region
    if region in map(_plain_name, names) or known.region == region or was_inside_before_upgrade:
        return msgspec.structs.replace(known, region=region, other_region="")
    if names:
        return msgspec.structs.replace(known, other_region=names[0].partition("|")[0][:_MAX_NAME_CHARS])
    return known


def _is_imprecise(message: dict[str, Any]) -> bool:
    """Return True if a message rests on a vague position. A phone leaves only when it is sure, and a beacon is near."""
    if message.get("event") == "leave" or message.get("t") == "b":
        return False
    uncertainty_m = message.get("acc")
    return isinstance(uncertainty_m, (int, float)) and uncertainty_m > MAX_UNCERTAINTY_M


def _is_inside(known: Whereabouts, message: dict[str, Any], region: str) -> bool | None:
    names_home = region in map(_plain_name, _regions_in(message))
    if message["_type"] == "transition":
        return {"enter": True, "leave": False}.get(str(message.get("event"))) if names_home else None
    return names_home if message["_type"] == "location" and known.lists_regions else None


def position(message: dict[str, Any]) -> tuple[float, float] | None:
    """Return the latitude and longitude in a message."""
    latitude, longitude = message.get("lat"), message.get("lon")
    if not (isinstance(latitude, (int, float)) and isinstance(longitude, (int, float))):
        return None
    return (latitude, longitude) if abs(latitude) <= 90 and abs(longitude) <= 180 else None


def doubt(known: Whereabouts, region: str, silence_s: float, now: datetime) -> str:
    """Return the reason why the app's word cannot be taken, or an empty text."""
    if known.is_encrypted:
        return "OwnTracks encrypts its messages; remove the key in the app"
    if known.other_region and _plain_name(known.other_region) != _plain_name(region):
        advice = "if that is the home, rename it in the app or set region"
        return f"OwnTracks has reported the region {known.other_region!r}, but never {region}; {advice}"
    is_silent = known.heard is None or (now - known.heard).total_seconds() > silence_s
    if is_silent and known.is_imprecise:
        return f"OwnTracks' positions are uncertain by more than {MAX_UNCERTAINTY_M} m; allow it the precise location"
    if known.inside is None or known.heard is None or known.other_region:
        return f"OwnTracks has not reported the region {region} yet"
    if is_silent:
        return f"OwnTracks has been silent since {known.heard:%Y-%m-%d %H:%M} UTC"
    return ""
