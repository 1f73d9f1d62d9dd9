"""Parses the configuration of the hass agent. Pure."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, Final

from kvagents.framework import Config, Plan, Problem, checker_for
from kvagents.hass.adopted.config import ADOPTED
from kvnode.core.path import PathError, Pattern

SCHEMA: Final = "agent-hass"


@dataclass(frozen=True, slots=True)
class Spec:
    """The selection and presentation of values. Nothing is shown without `patterns`."""

    patterns: tuple[Pattern, ...] = (Pattern("#"),)
    by_agent: bool = False
    form: str = "device"
    prefix: str = "homeassistant"


def read_plan(config: Config) -> Plan[Spec]:
    """Plan the export: a single binding at the agent's own entry, which may be missing.

    If that entry is invalid there is no binding, and the current entities are left unchanged.
    """
    strays = [path for path in config if path != config.root and not path.is_below(config.root / ADOPTED)]
    problems = [Problem(path, f"this agent accepts no entries below its own, except {ADOPTED}") for path in strays]
    value = config.value(config.root) if config.root in config else {}
    wrong = [*checker_for(SCHEMA).entry(config.root, value)]
    if not wrong:
        try:
            return Plan({config.root: _spec(value)}, tuple(problems))
        except PathError as error:
            wrong = [Problem(config.root, str(error), "pattern")]
    return Plan({}, (*problems, *wrong))


def _spec(value: dict[str, Any]) -> Spec:
    given = value.get("pattern", "#")
    texts = given if isinstance(given, list) else [given]
    patterns = tuple(Pattern(str(text)) for text in texts) if value.get("enabled", True) else ()
    form, prefix = value.get("form", "device"), value.get("prefix", "homeassistant").strip("/")
    return Spec(patterns, value.get("by") == "agent", form, prefix)
