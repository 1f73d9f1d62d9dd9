"""The household's language, temperatures, clock and currency: the one entry ``@.locale``, such as ``en-US``. Pure.

It changes what people are shown. Stored values, rules and the command line do not depend on it.
"""

from __future__ import annotations

import re
from datetime import datetime
from typing import Any, Final, NamedTuple, Self

from kvnode.core.path import Path

LOCALE: Final = Path(("@", "locale"))
EXPECTED: Final = "expected English or German and a country, such as en-US, en-GB or de-DE"
_TAG: Final = re.compile(r"(en|de)(?:[-_]([a-z]{2}))?(?:\.utf-?8)?", re.IGNORECASE)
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

    @classmethod
    def from_value(cls, value: Any) -> Self | None:
        """Parse an entry. Return None if it is not valid."""
        parts = _TAG.fullmatch(value.strip()) if isinstance(value, str) else None
        return None if parts is None else cls(parts[1].lower(), (parts[2] or "").upper())

    @property
    def tag(self) -> str:
        """Its name, as browsers spell it."""
        return f"{self.language}-{self.country}" if self.country else self.language

    @property
    def uses_fahrenheit(self) -> bool:
        """True if temperatures are shown in °F."""
        return self.country in _FAHRENHEIT

    @property
    def has_twelve_hours(self) -> bool:
        """True if times are shown with AM and PM."""
        return self.country in _TWELVE_HOURS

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
        }
