"""Finds thermostats that stop regulating once their heater has been switched by hand. Pure.

A manual change lasts until a rule next acts. A heater that is switched off in a cold room keeps it cold, so its rule
never ends and never begins again. One that is switched on in a warm room keeps it warm, so the rule never begins.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from kvagents.framework import Problem
from kvagents.rules.parsing.rule import Rule, Step, Write
from kvnode.core.path import Path


def stuck_thermostats(rules: Collection[Rule]) -> Iterator[Problem]:
    """Warn of each rule that switches by a temperature, and lacks ``repeat`` or a rule for the other limit."""
    limited = {path for rule in rules for path in _switched(rule.do, to=False) if _limits(rule, path)}
    for rule in filter(_follows_temperature, rules):
        for heater in sorted(_switched(rule.do, to=True) & _switched(rule.otherwise, to=False), key=str):
            remedies = []
            if not rule.repeat_s:
                remedies.append("repeat: 10 min")
            if heater not in limited:
                remedies.append("a second rule that switches it off beyond the limit")
            if remedies:
                fault = f"it stops regulating once {heater} is switched by hand"
                yield Problem(rule.path, f'{fault}: add {" and ".join(remedies)}, as in the recipe "Thermostat"')


def _limits(rule: Rule, heater: Path) -> bool:
    return heater in rule.triggers or (bool(rule.repeat_s) and _follows_temperature(rule))


def _follows_temperature(rule: Rule) -> bool:
    """Return True for an ordinary state rule with a temperature in its condition. A safety hold undoes any change."""
    kinds = (rule.domains[source].kind for source in rule.triggers if source in rule.domains)
    reads_temperature = any(kind is not None and kind.name == "temperature" for kind in kinds)
    return rule.is_state and not rule.is_safety and reads_temperature


def _switched(steps: Collection[Step], *, to: bool) -> set[Path]:
    """Return the devices that steps switch on or off, apart from lamps and fans."""
    writes = (act for step in steps for act in step.acts if isinstance(act, Write))
    devices = (write for write in writes if write.command != write.path and write.profile.kind not in ("light", "fan"))
    return {write.path for write in devices if write.value is to}
