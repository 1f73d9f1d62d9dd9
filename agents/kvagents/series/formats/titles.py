"""The meaning of a table's column titles. Pure."""

from __future__ import annotations

import re
from datetime import tzinfo
from functools import lru_cache
from typing import Final, NamedTuple

from kvagents.series.formats.cells import UNIT
from kvnode.data.text.zone_names import zone_in

_TIME_WORDS: Final = {
    "date": "date|datum|day",
    "time": "time(?:stamp)?|lastchanged|(?:uhr)?zeit(?:stempel|punkt|raum)?|tijd(?:stip)?|horodat(?:ag)?e|heure",
    "start": "start|from|von|ab|beginn?|van(?:af)?|début",
    "end": "ende?|to|bis|until|stop|tot|fin",
    "filler": "intervall?|period|local|reading|mess|ablese|unix|epoch|of|and|de|at|utc|gmt|bst|[ce]es?t|[mo]es?z",
}
_TIME_TITLE: Final = re.compile("(?:" + "|".join(f"(?P<{name}>{words})" for name, words in _TIME_WORDS.items()) + ")+")
_ROLES: Final = {
    **dict.fromkeys(("path", "entityid"), "path"),
    **dict.fromkeys(("value", "state", "wert"), "value"),
    **dict.fromkeys(("unit", "units", "einheit", "eenheid"), "unit"),
}
_OWNER: Final = "meter|sensor|device|series|metric|register|channel|z(?:ä|ae)hler|z(?:ä|ae)hlpunkt|obis|ean"
_IDENTIFIER: Final = "id|name|nummer|number|code|nr|no|#"
_LABEL: Final = re.compile(
    rf"({_OWNER})({_IDENTIFIER})?|name|tags|({_OWNER}|inverter)?sn|mpan|mprn|numérodesérie"
    rf"|\w*serial({_IDENTIFIER}|num)?|(\w*serien?|geräte|fabrik|inverter|account)({_IDENTIFIER})"
)
_BRACKETS: Final = re.compile(r"(.*?)\s*[(\[](.+)[)\]]", re.DOTALL)
_LAST_BRACKETS: Final = re.compile(r"(.*?)\s*[(\[]([^()\[\]]+)[)\]]", re.DOTALL)
_UNIT_WITHIN: Final = re.compile(rf"[(\[]({UNIT})[)\]]| ((?![ABJKLglms] )(?:{UNIT})) [(\[]")
_QUALIFIER: Final = re.compile(r"(?i)[LT][1-3]|[HN]T|(phase|tariff?) ?\w|.*: .*")
"""Text in brackets that is a part of the name, and not a unit."""
_TOTAL: Final = re.compile(rf"\d+[.,]\d+ ({UNIT})")
_UNIT_AT_END: Final = re.compile(rf"(.+?)(?: in|,| /)? ((?![ABJKLglms]$)(?:{UNIT}))")
_TIME_DETAIL: Final = re.compile(r"(?i).*(utc|gmt|local|lokal|ces?t|mes?z|yy|jj|hh|iso|unix|epoch).*|[mn]?s")
_SHELLY_AMOUNT: Final = re.compile(
    r"(?i)(active|returned) energy( Wh \(?[abc]\)?)?|([abc]_)?(total|fund)_act(_ret)?_energy"
)
_READING: Final = re.compile(r"(?i)reading|stand\b|index")
_QUANTITY: Final = re.compile(r"(?i)[kMG]?Wh|m[³3]|l")


class Title(NamedTuple):
    """A column. `role` is date, time, end, path, label, value or unit, or None for a column of named values."""

    name: str
    role: str | None = None
    unit: str | None = None
    zone: tzinfo | None = None


@lru_cache(256)
def read_title(cell: str) -> Title:
    """Interpret one cell of a header."""
    found = _LAST_BRACKETS.fullmatch(cell) or _BRACKETS.fullmatch(cell) or _UNIT_AT_END.fullmatch(cell)
    name, detail = (found[1], found[2]) if found else (cell, None)
    word = re.sub(r"[\s_/&.:-]|(?<=utc)[-+][\d:]+", "", name.lower())
    time = _TIME_TITLE.fullmatch(word[:60])
    if detail is not None and _QUALIFIER.fullmatch(detail) and not time:
        return whole_title(cell)
    if time and (detail is None or _TIME_DETAIL.fullmatch(detail) or zone_in(cell)):
        if time["end"] and not time["start"]:
            return Title(cell, "end", zone=zone_in(cell))
        if time["date"] or time["time"] or time["start"]:
            return Title(cell, "date" if time["date"] and not time["time"] else "time", zone=zone_in(cell))
    if _ROLES.get(word) == "value" or detail is None:
        return Title(name, _ROLES.get(word) or ("label" if _LABEL.fullmatch(word) else None), _unit(name, detail))
    if _SHELLY_AMOUNT.fullmatch(cell) and " Wh " in cell:  # the brackets hold the phase
        return Title(cell, unit="Wh")
    return Title(name, unit=_unit(name, detail))


def whole_title(cell: str) -> Title:
    """Return a column of values that is named by its whole title, as ``Power (W) (L1)`` must be."""
    return Title(cell, unit=_unit(cell, None))


def time_title(cell: str, role: str) -> Title:
    """Return a column that is known to hold times, whatever its title says."""
    return Title(cell, role, zone=zone_in(cell))


def usual_spelling(unit: str) -> str:
    """Write the forms of kWh alike."""
    return "kWh" if unit.lower() == "kwh" or unit.endswith("kilowatt-hours") else unit


def _unit(name: str, detail: str | None) -> str | None:
    if detail is not None:
        total = _TOTAL.fullmatch(detail)
        return usual_spelling(total[1] if total else detail.removeprefix("in "))
    if within := _UNIT_WITHIN.search(name):
        return usual_spelling(within[1] or within[2])
    return "Wh" if "_" in name and _SHELLY_AMOUNT.fullmatch(name) else None


def holds_amounts(name: str, unit: str | None, has_periods: bool) -> bool:
    """Return whether a column has what was used in each period, rather than the readings of a meter."""
    if unit == "Wh" and _SHELLY_AMOUNT.fullmatch(name):
        return True
    return has_periods and bool(unit and _QUANTITY.fullmatch(unit)) and not _READING.search(name)
