"""Checks that the causes, inputs, targets and channels of rules exist. Pure.

A value exists if an agent or a person has declared it, or if one rule sets it and one reads it. Only in a house that
comes from files is it known that nothing else does. Elsewhere, any path can be a plain value, except below a device.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import replace
from typing import Final

from kvagents.framework import Config, Problem
from kvagents.framework.planning.hints import LIST_IT, MOST_HINTS, UNPROVIDED, path_hint
from kvagents.framework.toolbox.inbox import answer_path, asks
from kvagents.rules.checking.unused import unused_in_message
from kvagents.rules.parsing.catalogue import catalogue_of
from kvagents.rules.parsing.rule import Aggregate, Rule, Send, Step, Write
from kvnode.core.path import Path
from kvnode.model.about import HELPERS
from kvnode.model.channels import DEFAULT_EVENTS, channels_in
from kvnode.model.literals import UNMATCHED, UNUSED

NO_CHANNEL: Final = "no_channel"


class References:
    """Knows what the `rules` of one agent read and set, and what else the house has."""

    def __init__(self, config: Config, rules: Collection[Rule]) -> None:
        self._catalogue: Final = catalogue_of(config)
        self._channels: Final = channels_in(config.tree)
        inputs = {one for rule in rules for one in (*rule.inputs.values(), *rule.when.values())}
        self._read: Final = {one for one in inputs if isinstance(one, Path)}
        self._aggregates: Final = [one for one in inputs if isinstance(one, Aggregate)]
        self._set: Final = {act.path for rule in rules for step in (*rule.do, *rule.otherwise) for act in step.acts}
        self._answers: Final = {answer_path(path) for rule in rules for path in rule.asks_at}
        self._answers.update(answer_path(pattern.prefix) for channel in self._channels for pattern in channel.events)
        self._computed: Final = {write.path for rule in rules if rule.computes for write in rule.writes}
        self._hints_left = MOST_HINTS

    def without_missing_parts(self, rule: Rule) -> Rule:
        """Leave out the writes to parts that a device lacks, which would only make plain values."""
        missing = {path for path in self._missing(rule) if self._catalogue.unknown_part(path)}
        if not missing:
            return rule
        return replace(rule, do=_without(rule.do, missing), otherwise=_without(rule.otherwise, missing))

    def unprovided(self, rule: Rule) -> frozenset[Path]:
        """Return the values of a rule that nothing provides, unless their attribute has another problem."""
        if not self._catalogue.is_complete:
            return frozenset()
        reported = {problem.path for problem in rule.problems}
        return frozenset(path for path in self._missing(rule) if rule.path / rule.undeclared[path] not in reported)

    def problems(self, rule: Rule) -> Iterator[Problem]:
        """Yield a problem for each thing that a rule names in vain."""
        unprovided = self.unprovided(rule)
        written = {write.path for write in rule.writes}
        for path in self._missing(rule):
            place = rule.path / rule.undeclared[path]
            if mistake := self._catalogue.unknown_part(path):
                yield Problem(place, mistake, code=UNMATCHED, is_warning=path not in written, is_disabling=True)
            elif path in unprovided:
                message = f"nothing provides {path}{self._hint(path)}"
                yield Problem(place, message, code=UNPROVIDED, is_warning=True, is_disabling=True)
        for key, steps in (("do", rule.do), ("else", rule.otherwise)):
            for send in (act for step in steps for act in step.acts if isinstance(act, Send)):
                for code, message in self._undelivered(send):
                    yield Problem(rule.path / key, message, code=code, is_warning=True, is_disabling=code != UNUSED)

    def _missing(self, rule: Rule) -> list[Path]:
        return [path for path in rule.undeclared if not self._is_between_rules(path)]

    def _is_between_rules(self, path: Path) -> bool:
        is_read = path in self._read or any(aggregate.matches(path) for aggregate in self._aggregates)
        if path in self._computed or path in self._answers:
            return True
        was_helper = path.is_below(HELPERS) or self._catalogue.is_deleted(path)
        return path in self._set and is_read and not was_helper

    def _hint(self, path: Path) -> str:
        self._hints_left -= 1
        return (path_hint(path, self._catalogue.paths) if self._hints_left >= 0 else "") or LIST_IT

    def _undelivered(self, send: Send) -> Iterator[tuple[str, str]]:
        """Yield the code and the message for an event that no channel takes, or for each part that they drop."""
        if send.path in self._read:
            return
        if channels := [channel for channel in self._channels if channel.takes(send.path)]:
            yield from ((UNUSED, message) for message in unused_in_message(send.value, channels))
            return
        if self._catalogue.is_listed(send.path) or not (self._channels or self._catalogue.is_from_files):
            return  # without either, the channels may only be hidden from this agent
        if asks(send.path, send.value) and not self._channels:
            return  # the page's inbox shows it
        taken = {pattern.prefix for channel in self._channels for pattern in channel.events}
        hint = path_hint(send.path, taken)
        if send.path.is_below(DEFAULT_EVENTS) or hint.startswith("; did you mean"):
            advice = "; add it to the events of a channel" if self._channels else "; add one to the notify agent"
            yield NO_CHANNEL, f"no channel takes the messages at {send.path}{hint or advice}"


def _without(steps: tuple[Step, ...], paths: Collection[Path]) -> tuple[Step, ...]:
    def stays(act: Write | Send) -> bool:
        return isinstance(act, Send) or act.path not in paths

    return tuple(replace(step, acts=tuple(filter(stays, step.acts))) for step in steps)
