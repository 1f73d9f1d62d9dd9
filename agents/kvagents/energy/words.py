"""Modes and tariffs, kept separate so that the command line can load them without the controllers."""

from typing import Final

TARIFFS: Final = ("hourly", "night", "spot", "fixed")
REPORTS: Final = ("months", "days", "sessions", "dimming")
CAR_MODES: Final = ("off", "pv", "min+pv", "fast", "target")
MODES: Final = ("auto", "self", "charge", "hold", "sell", "off")


def mode_of(value: object) -> str:
    """Normalise a mode from the tree. YAML reads ``off`` as false, and no value means ``auto``."""
    return "off" if value is False else str(value or "auto").strip().lower()
