"""Records a rule's inputs for ``kv rules trace``. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import Any

from kvagents.framework.toolbox.inbox import is_answer
from kvagents.rules.model.facts import Facts, time_values
from kvagents.rules.model.reasons import OF_THE_SUN
from kvagents.rules.model.running import Running
from kvagents.rules.model.state import TracedRun, answer_input, input_of
from kvagents.rules.parsing.rule import ANSWER, SUN_NAMES


def trace(running: Running, did: str, why: str, facts: Facts, now: datetime, given: Mapping[str, Any]) -> TracedRun:
    """Return a line of the trace, with the current inputs."""
    rule = running.rule
    names = running.names()
    inputs = {}
    for name, fact in facts.of_names(rule, names, now).items():
        if (recent := rule.recent.get(name)) is not None:
            inputs[recent.text] = input_of(recent, fact)
        else:
            inputs[name] = input_of(rule.inputs[name], fact)
    if of_the_sun := SUN_NAMES.intersection(names) - rule.inputs.keys():
        for name, degrees in sorted(time_values(rule.place, of_the_sun, now).items()):
            inputs[name] = {"of": OF_THE_SUN[name], "value": round(degrees, 1)}
    if "value" in given:
        inputs["value"] = {"of": str(rule.source(given)), "value": given["value"], "time": now}
        if is_answer(rule.source(given), event := given["value"]):
            inputs[ANSWER] = answer_input(event["action"], event["by"], event["via"], now)
    return TracedRun(now, did, why, inputs)
