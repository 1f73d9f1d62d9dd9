"""The laws of changes that reach the rules late. Pure; it shares no code with nodes or agents.

A *gap* is a fault that keeps changes from the rules although the input's agent has read them: the rules are down, a
node is stopped, or two hosts are apart. After it, the rules catch up with a past that differs from the present. They
must not combine the two, and must not drop the past in silence.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from itertools import pairwise
from typing import Final

from .conditions import Condition, Span, Term
from .journal import Fault, Journal
from .laws import POLL_S, REACTION_S, _edges, _may_act_until
from .wiring import Channel, Move

MOST_RECALLED: Final = 20
"""Of more changes of one input in a gap, an error may take the place of the action."""
RECALL_S: Final = 600.0
"""So it may for an older change."""


def starts_need_true_states(journal: Journal) -> Iterator[str]:
    """A rule switches its output only on states that were true together. A safety rule may switch off in doubt."""
    for rule in sole_rules(journal):
        if rule.only_protects:
            continue
        output = journal.channels[rule.output]
        for before, write in pairwise(output.moves):
            if write.cause != "agent" or write.value == before.value:
                continue
            if write.value not in (rule.value, rule.otherwise) or _is_commanded(journal, rule, write):
                continue
            since = _unsettled_since(journal, write.time)
            views = _views(journal, rule, since, write.time)
            spans = [span for view in views for span in rule.spans(view, is_true=write.value == rule.value)]
            if not any(span.begin <= write.time and since <= span.end for span in spans):
                yield f"{output.path} was set to {write.value} at {write.time:.1f} s, on states that never met"


def missed_changes_act(journal: Journal) -> Iterator[str]:
    """A condition that was true in a gap sets its output afterwards. In doubt, the error ``unseen`` may say so instead.

    A rule with ``else`` is exempt, since only its newest value counts.
    """
    for rule in sole_rules(journal):
        if rule.otherwise is not None:
            continue
        output = journal.channels[rule.output]
        inputs = inputs_of(journal, rule)
        for span in _occasions(journal, rule, inputs):
            due = _may_act_until(journal, span.begin)
            faults = journal.troubles(span.begin, due)
            is_in_gap = any(fault.begin <= span.begin <= fault.end for fault in faults)
            if due > journal.end or not is_in_gap or not all(_is_gap(journal, fault) for fault in faults):
                continue
            if rule.value in output.between(span.begin, due) or _is_operated(journal, output, span.begin, due):
                continue
            if _has_ended_before_its_agent_returns(journal, rule, span, faults):
                continue
            missed = f"{output.path} was not set to {rule.value} for the change at {span.begin:.1f} s"
            if not _is_in_doubt(rule, inputs, span, faults):
                yield f"{missed}, although nothing was in doubt"
            elif not _is_reported(journal, rule, span.begin, due):
                yield f"{missed}, and no error says so"


LAWS: Final = (starts_need_true_states, missed_changes_act)


def sole_rules(journal: Journal) -> list[Condition]:
    """Return the rules on switches whose output is a plain relay that no other rule or trial has."""
    rules = list(journal.conditions)
    for number, rule in enumerate(journal.rules, 1):
        name = f"rule{number}"
        terms = (Term(rule.input, True),)
        if rule.form == "follows":
            rules.append(Condition(rule.output, True, terms, otherwise=False, name=name))
        elif rule.form == "locked":
            rules.append(Condition(rule.output, False, terms, is_safety=True, name=name))
        elif rule.form == "runs":
            rules.append(Condition(rule.output, True, terms, is_triggered=True, name=name))
    ruled = [rule.output for rule in journal.rules] + [rule.output for rule in journal.conditions]
    return [rule for rule in rules if ruled.count(rule.output) == 1 and _is_plain(journal, rule)]


def inputs_of(journal: Journal, rule: Condition) -> dict[str, Channel]:
    """Return the history of a rule's inputs."""
    return {term.path: journal.history_of(term.path) for term in rule.terms}


def _is_plain(journal: Journal, rule: Condition) -> bool:
    output = journal.channels[rule.output]
    has_groups = any(channel.role == "group" for channel in journal.channels.values())
    has_contacts = all(channel.role == "contact" for channel in inputs_of(journal, rule).values())
    is_own = not output.attributes and output.path not in journal.trials
    is_lone_relay = output.role == "relay" and not has_groups
    return is_lone_relay and is_own and has_contacts


def _unsettled_since(journal: Journal, time: float) -> float:
    """Return the time of the oldest change that may still be on its way."""
    since = time - REACTION_S
    while True:
        earliest = min((fault.begin - REACTION_S for fault in journal.troubles(since, time)), default=since)
        if earliest >= since:
            return since
        since = earliest


def _is_commanded(journal: Journal, rule: Condition, write: Move) -> bool:
    """Return True if a command, or a hold that it has begun, can explain a write."""
    for command in journal.commands:
        if command.path != rule.output or command.value != write.value:
            continue
        if command.time <= write.time <= _may_act_until(journal, command.time) + command.seconds:
            return True
    return False


def _views(journal: Journal, rule: Condition, begin: float, end: float) -> Iterator[Mapping[str, Channel]]:
    """Yield the true history of a rule's inputs, and each that a fault has made the rules believe.

    While a host is out of reach, they cannot know that its inputs have changed. Those stand still, all together.
    """
    inputs = inputs_of(journal, rule)
    yield inputs
    for fault in journal.troubles(begin, end):
        if not fault.program.startswith("rules/"):
            hidden = [channel for channel in inputs.values() if _is_hidden(journal, channel, fault)]
            yield inputs | {channel.path: _frozen(channel, fault) for channel in hidden}


def _is_hidden(journal: Journal, channel: Channel, fault: Fault) -> bool:
    """Return True if a fault can lie between an input and the rules."""
    hosts = set(journal.hosts_of.get(channel.device, [channel.device]))
    if fault.kind.endswith("cut") and hosts == set(journal.rule_hosts) and len(hosts) == 1:
        return channel.device in fault.places and channel.device not in hosts
    return not fault.places.isdisjoint({channel.device, *hosts})


def _frozen(channel: Channel, fault: Fault) -> Channel:
    """Return a history without the changes during a fault."""
    moves = [move for move in channel.moves if not fault.begin < move.time <= fault.end]
    moves.append(Move(fault.end, channel.at(fault.end), "hand"))
    return replace(channel, moves=sorted(moves, key=lambda move: move.time))


def _occasions(journal: Journal, rule: Condition, inputs: Mapping[str, Channel]) -> Iterator[Span]:
    """Yield the times in which a rule had cause to act, and which polling cannot have missed."""
    first = inputs[rule.terms[0].path]
    triggers = {edge.time for edge in _edges(first)}
    is_polled = any(journal.kinds.get(channel.device) == "modbus" for channel in inputs.values())
    ended = 0.0
    for span in rule.spans(inputs):
        is_clear = not is_polled or min(span.end - span.begin, span.begin - ended) > POLL_S
        if is_clear and (span.begin in triggers or not rule.is_triggered):
            yield span
        ended = span.end


def _is_gap(journal: Journal, fault: Fault) -> bool:
    if fault.program.startswith("rules/"):
        return True
    if fault.kind == "stopped" and fault.program.startswith("node@"):
        brokers = [host for name, kind in journal.kinds.items() if kind == "mqtt" for host in journal.hosts_of[name]]
        return fault.places.isdisjoint(brokers)  # a broker takes no report without its node
    return fault.kind.endswith("cut") and fault.places.isdisjoint(journal.kinds)


def _has_ended_before_its_agent_returns(journal: Journal, rule: Condition, span: Span, faults: list[Fault]) -> bool:
    """Return True for a safety hold that could not have acted. Only after a leak does a hold's value stay."""
    if not rule.is_safety or any("leak" in term.path for term in rule.terms):
        return False
    hosts = journal.hosts_of[journal.channels[rule.output].device]
    nodes = {f"node@{host}" for host in hosts}
    return any(fault.program in nodes and span.end <= fault.end for fault in faults)


def _is_operated(journal: Journal, output: Channel, begin: float, end: float) -> bool:
    """Return True if a person has commanded or switched an output between two times, or held it then."""
    commands = [command for command in journal.commands if command.path == output.path]
    is_commanded = any(begin <= command.time + command.seconds and command.time <= end for command in commands)
    return is_commanded or any(move.cause == "hand" and begin <= move.time <= end for move in output.moves)


def _is_in_doubt(rule: Condition, inputs: Mapping[str, Channel], span: Span, faults: list[Fault]) -> bool:
    """Return True if the past is too long to recall, or if two terms have changed since the condition became true.

    The change that made it true is one of them. While a rule looks at an ended state, such a switch is unknown.
    """
    back = max(fault.end for fault in faults)
    began = min(fault.begin for fault in faults)
    changes = [[edge.time for edge in _edges(channel) if began <= edge.time <= back] for channel in inputs.values()]
    if any(len(times) > MOST_RECALLED for times in changes):
        return True
    if rule.only_protects:
        return False
    if back - span.begin > RECALL_S:
        return True
    if rule.needs_any:  # one term begins it, but it takes all of them to know that it had ended before
        has_ended_unseen = any(began <= earlier.end < span.begin for earlier in rule.spans(inputs))
        return has_ended_unseen and sum(bool(times) for times in changes) > 1
    changed_since = [times for times in changes if times and times[-1] >= span.begin]
    return len(changed_since) > 1


def _is_reported(journal: Journal, rule: Condition, begin: float, due: float) -> bool:
    """Return True if the error ``unseen`` is open at this rule, by the first look after `due`."""
    last = next((look.time for look in journal.looks if look.time >= due), journal.end)
    error = f"rules.house.{rule.name}.unseen"
    return any(error in look.errors for look in journal.looks if begin <= look.time <= last)
