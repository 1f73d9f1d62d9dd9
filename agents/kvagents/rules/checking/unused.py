"""Finds the attributes of a rule, and the keys of its messages, that nothing will use. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from kvagents.framework import Problem
from kvagents.rules.parsing.rule import Rule
from kvnode.data.text.spelling import did_you_mean
from kvnode.model.channels import PRIORITIES, QUESTION_KEYS, ConfiguredChannel
from kvnode.model.literals import UNUSED


def unused_attributes(rule: Rule, own: Mapping[str, Any]) -> Iterator[Problem]:
    """Yield a warning for each attribute in the rule's `own` entry that has no effect on a rule like it."""
    needs = {
        "again": (not rule.is_state and not rule.computes, "when or at"),
        "initially": (bool(rule.when or rule.edges) or rule.is_state, "while, during or when"),
        "stale": (rule.is_state, "while or during"),
        "hands": (bool(rule.writes) and not rule.computes, "a do or else that sets a value"),
    }
    for key, (has_effect, what) in needs.items():
        if key in own and not has_effect and not rule.problems:
            yield Problem(rule.path / key, f"applies only with {what}", code=UNUSED, is_warning=True)
    for name in rule.unused_names:
        yield Problem(rule.path / "use", f"the rule does not use {name}", code=UNUSED, is_warning=True)


def unused_in_message(message: Any, channels: Sequence[ConfiguredChannel]) -> Iterator[str]:
    """Describe the parts of a message that the `channels` which take it will drop."""
    if not isinstance(message, dict):
        return
    if "message" not in message:
        if not all(channel.method == "webhook" for channel in channels):
            yield "the map has no key message, so it is sent as JSON"
        return
    if "actions" in message:
        for channel in (channel for channel in channels if "actions" not in channel.message_keys):
            advice = "ntfy, Telegram and the page's inbox show them"
            yield f"the channel {channel.name} has no buttons, so it drops the key actions of the message; {advice}"
    for key in (str(key) for key in message if key not in QUESTION_KEYS or "actions" not in message):
        if ignoring := [channel for channel in channels if key not in channel.message_keys]:
            known = ignoring[0].message_keys
            hint = did_you_mean(key, known) or f"; it uses {', '.join(known)}"
            yield f"the channel {ignoring[0].name} drops the key {key} of the message{hint}"
    priority = message.get("priority", "default")
    if isinstance(priority, (str, int, float)) and priority not in PRIORITIES:
        yield f"the priority {priority} is dropped: expected one of {', '.join(PRIORITIES)}"
