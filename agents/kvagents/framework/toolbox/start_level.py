"""The level that a digital output is given when nothing has driven it since its power-on. Pure."""

from __future__ import annotations

from kvagents.framework.errors import Failed
from kvagents.framework.planning.attributes import Output
from kvagents.framework.planning.output_rules import NOTHING


def start_level(output: Output) -> bool:
    """Return True if the output starts active. It takes its fail-safe value, or else ``false``."""
    fail_safe = output.rules.fail_safe
    try:
        raw = output.converter.to_device(False if fail_safe is NOTHING else fail_safe)
    except Failed:  # such as a table of words
        return False
    return bool(raw == 1)
