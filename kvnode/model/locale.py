"""The household's language, temperatures, clock and currency: the one entry ``@.locale``, such as ``en-US``. Pure.

Units may follow the country, to differ from its own: ``en-US °C 24h``. Without a language, as in ``°F``, each browser
chooses one.

It changes what people are shown. Stored values, rules and the command line do not depend on it.
"""

from __future__ import annotations

import re
from datetime import datetime
from typing import Any, Final, NamedTuple, Self

from kvnode.core.path import Path

LOCALE: Final = Path(("@", "locale"))
EXPECTED: Final = "expected English or German and a country, such as en-US, en-GB, de-DE or en-US °C 24h"
_TAG: Final = re.compile(r"(en|de)(?:[-_]([a-z]{2}))?(?:\.utf-?8)?", re.IGNORECASE)
_DEGREES: Final = re.compile(r"°? ?\b([CF])\b", re.IGNORECASE)
_HOURS: Final = re.compile(r"\b(12|24) ?h\b", re.IGNORECASE)
_FAHRENHEIT: Final = ("US", "BS", "BZ", "KY", "PR")
_TWELVE_HOURS: Final = (*_FAHRENHEIT, "AU", "CA", "IN", "NZ", "PH")
_CURRENCIES: Final = (
    *("AED", "AUD", "BSD", "BZD", "CAD", "CHF", "CZK", "DKK", "GBP", "HKD", "HUF", "ILS", "INR", "ISK", "JMD", "JPY"),
    *("KES", "KYD", "MXN", "MYR", "NGN", "NOK", "NZD", "PHP", "PKR", "PLN", "RON", "SEK", "SGD", "USD", "ZAR"),
)
_CURRENCY_BY_COUNTRY: Final = {code[:2]: code for code in _CURRENCIES} | {"LI": "CHF", "PR": "USD"}
"""The code of a currency begins with that of its country."""


class Locale(NamedTuple):
    """A language, and the country whose units and clock the household uses."""

    language: str = "en"
    country: str = ""
    degrees: str = ""
    """``°C`` or ``°F``, if the household has chosen one apart from its country."""
    hours: str = ""
    """Likewise ``12h`` or ``24h``."""
    follows_browser: bool = False
    """True if it has chosen only units. Messages are then in English."""

    @classmethod
    def from_value(cls, value: Any) -> Self | None:
        """Parse an entry. Return None if it is not valid."""
        if not isinstance(value, str):
            return None
        degrees = f"°{match[1].upper()}" if (match := _DEGREES.search(value)) else ""
        hours = f"{match[1]}h" if (match := _HOURS.search(value)) else ""
        tag = _HOURS.sub("", _DEGREES.sub("", value, count=1), count=1).replace(",", " ").strip()
        if not tag and (degrees or hours):
            return cls(degrees=degrees, hours=hours, follows_browser=True)
        parts = _TAG.fullmatch(tag)
        return None if parts is None else cls(parts[1].lower(), (parts[2] or "").upper(), degrees, hours)

    @property
    def text(self) -> str:
        """Its entry."""
        return " ".join(filter(None, (self.tag, self.degrees, self.hours)))

    @property
    def tag(self) -> str:
        """Its name, as browsers spell it. It is empty if each browser chooses."""
        if self.follows_browser:
            return ""
        return f"{self.language}-{self.country}" if self.country else self.language

    @property
    def uses_fahrenheit(self) -> bool:
        """True if temperatures are shown in °F."""
        return self.degrees == "°F" if self.degrees else self.country in _FAHRENHEIT

    @property
    def has_twelve_hours(self) -> bool:
        """True if times are shown with AM and PM."""
        return self.hours == "12h" if self.hours else self.country in _TWELVE_HOURS

    @property
    def decimal_mark(self) -> str:
        """The sign before the decimals of a number."""
        return "," if self.language == "de" and self.country not in ("CH", "LI") else "."

    @property
    def currency(self) -> str:
        """The currency of prices for which none is given."""
        return _CURRENCY_BY_COUNTRY.get(self.country, "EUR")

    def time_text(self, time: datetime, *, with_date: bool = False) -> str:
        """Format a local time for a message."""
        clock = f"{time:%H:%M}"
        if self.has_twelve_hours:
            clock = f"{time.hour % 12 or 12}:{time:%M} {'AM' if time.hour < 12 else 'PM'}"
        if not with_date:
            return clock
        if self.language == "de":
            return f"{time.day}.{time.month}., {clock}"
        return f"{time:%b} {time.day}, {clock}" if self.country == "US" else f"{time.day} {time:%b}, {clock}"

    def row(self) -> dict[str, Any]:
        """Return it for a page."""
        return {
            "tag": self.tag,
            "fahrenheit": self.uses_fahrenheit,
            "twelve_hours": self.has_twelve_hours,
            "currency": self.currency,
            "degrees": self.degrees,
            "hours": self.hours,
        }
