"""Warns of mistakes in the templates that a person has written. Those that devices announce are left alone. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from importlib.util import find_spec
from typing import Any, Final

from kvagents.framework import Config, Problem
from kvnode.model.literals import MISFIT

_VARIABLES: Final = {"template": ("value", "value_json"), "command_template": ("value",)}


def template_warnings(config: Config) -> Iterator[Problem]:
    """Yield a warning for each faulty template. Without Jinja, there are none: the agent may run on another host."""
    if find_spec("jinja2") is None:
        return
    for path in config:
        if config.attribute(path, "enabled") is False or config.attribute(path, "announced"):
            continue
        for key, source, variables in _templates(config.own(path)):
            from kvagents.mqtt.templates.checking import template_mistake

            if message := template_mistake(source, variables):
                yield Problem(path, message, key, MISFIT, is_warning=True)


def _templates(entry: Mapping[str, Any]) -> Iterator[tuple[str, str, Sequence[str] | None]]:
    for key, variables in _VARIABLES.items():
        if isinstance(entry.get(key), str):
            yield key, entry[key], variables
    for key, source in (entry.get("entity") or {}).items():
        if str(key).endswith("_template") and isinstance(source, str):
            yield f"entity.{key}", source, None
