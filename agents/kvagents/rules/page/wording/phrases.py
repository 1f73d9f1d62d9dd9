"""The format in which the server tells a page what to say. ``web/static/phrases.js`` turns it into text. Pure.

The server knows the meaning. The page knows the language, the names of devices, and the units that people are shown::

    {"say": "{a} is below {b}", "with": {"a": {"name": "home.hall.lux", ...}, "b": {"value": 20, ...}}}

The English template is the phrase's code: a page looks it up, and never takes it apart. A plain text is the user's own.
German puts the verb of a condition last, so a condition fits only after a word such as "if" or "while".
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Final

from kvagents.framework.planning.moments import Clock, Moment, Span
from kvagents.rules.parsing.every import Every
from kvnode.model.points import Point
from kvnode.model.times_of_day import EVERY_DAY, clock_text

Phrase = str | dict[str, Any]


def say(template: str, /, **gaps: Phrase) -> Phrase:
    """Return a template with the phrases for its gaps."""
    return {"say": template, "with": gaps} if gaps else {"say": template}


def joined(items: Iterable[Phrase], by: str = ", ") -> Phrase:
    """Join phrases with a separator, or with the word ``and`` or ``or``."""
    phrases = list(items)
    return phrases[0] if len(phrases) == 1 else {"join": phrases, "by": by}


def bracketed(phrase: Phrase) -> Phrase:
    """Put a phrase in round brackets."""
    return joined(["(", phrase, ")"], "")


def quoted(phrase: Phrase) -> Phrase:
    """Put a phrase in the quotation marks of the page's language."""
    return say("“{text}”", text=phrase)


def plain_words(word: object) -> str:
    """Return a name of a rule, such as ``floor_lamp.brightness``, as words."""
    return " ".join(str(word).replace("_", " ").replace(".", " ").split())


def value_of(value: Any, point: Point | None = None, *, is_difference: bool = False) -> Phrase:
    """Return a value of a point. Its kind and unit serve a page that does not know the point."""
    if point is None:
        return {"value": value}
    return {
        "value": value,
        "of": str(point.path),
        "kind": point.kind_name,
        "unit": point.unit,
        "is_difference": is_difference,
    }


def amount(number: float, unit: str | None = None) -> Phrase:
    """Return a number that stays in its unit."""
    return {"amount": number, "unit": unit}


def duration(seconds: float) -> Phrase:
    """Return a length of time."""
    return {"seconds": seconds}


def days_of(days: Iterable[int], by: str = ", ") -> Phrase:
    """Return days of the week, Monday being 0. Three or more in a row become a range."""
    ordered = sorted(set(days))
    if len(ordered) > 2 and ordered == list(range(ordered[0], ordered[-1] + 1)):
        return joined([{"day": ordered[0]}, {"day": ordered[-1]}], "\N{EN DASH}")
    return joined(({"day": day} for day in ordered), by)


def on_days(phrase: Phrase, days: frozenset[int]) -> Phrase:
    """Add the days to a time, unless they are all days."""
    return phrase if days == EVERY_DAY else joined([phrase, days_of(days)], " ")


def time_of_day(seconds: float) -> Phrase:
    """Return a time on the clock."""
    return {"clock": clock_text(int(seconds))}


def shifted(time: Phrase, offset_s: float) -> Phrase:
    """Return a time before or after another."""
    if not offset_s:
        return time
    if offset_s < 0:
        return say("{length} before {time}", length=duration(-offset_s), time=time)
    return say("{length} after {time}", length=duration(offset_s), time=time)


_OF_THE_SUN: Final = {"sunrise": say("sunrise"), "sunset": say("sunset")}
_EVERY_ONE: Final = {1: say("every second"), 60: say("every minute"), 3600: say("every hour")}


def _clock(clock: Clock) -> Phrase:
    return time_of_day(clock.offset_s) if clock.sun is None else shifted(_OF_THE_SUN[clock.sun], clock.offset_s)


def moment(time: Moment | Every) -> Phrase:
    """Word an item of ``at``."""
    if isinstance(time, Every):
        return _EVERY_ONE.get(time.interval_s) or say("every {time}", time=duration(time.interval_s))
    words = on_days(_clock(time.clock), time.days)
    if time.clock.sun is None:
        return say("at {time}", time=words)
    return words if time.clock.offset_s else say("at {daylight}", daylight=words)


def spans(parts: Iterable[Span]) -> Phrase:
    """Word the items of ``during``."""
    ranges = (on_days(joined([_clock(span.begin), _clock(span.end)], " \N{EN DASH} "), span.days) for span in parts)
    return joined(ranges, "or")
