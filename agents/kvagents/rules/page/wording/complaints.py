"""Words what the check or the agent has found wrong with a rule, for people who never see a path. Pure.

The messages are written for ``kv plan``, and error records store them as text, also those of earlier releases. The
ones that the editor or a running house can bring about are listed here. Any other is passed on as a `detail`.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final

from kvagents.rules.page.wording.phrases import Phrase, joined, plain_words, quoted, say
from kvagents.rules.page.wording.subjects import Combined, every_one, from_text, name_of_rule, one_at
from kvagents.rules.parsing.catalogue import Catalogue, is_selection
from kvagents.rules.parsing.rule import AGGREGATES
from kvnode.core.path import Path, PathError

_SENTENCES: Final[Mapping[str, str]] = {
    # The check
    "the rule is empty": "Choose when the rule acts, and what it does.",
    "the rule has no cause: *": "Choose when the rule acts, and what it does.",
    "the rule has no action: *": "Choose when the rule acts, and what it does.",
    "the rule is part of a loop: {rules}": "The rule is part of a loop, in which rules start each other: {rules}.",
    "the same rule exists as {rules}": "There is such a rule already: {rules}.",
    "the sun needs latitude and longitude: *": (
        "To know when the sun rises and sets, the rule needs the position of the house."
    ),
    "it would never end: *": "The repetition would never end. Choose until when it goes on.",
    "must be at least 100 ms": "A rule can repeat at most ten times a second.",
    "must be at most 6 h": "Times can vary by at most 6 hours.",
    "* is longer than a year": "A length of time can be at most a year.",
    "the interval must be whole seconds that divide a day*": "The interval must divide a day, as 15 minutes do.",
    "*: the period must be at least a minute": "A rise or fall needs a period of at least a minute.",
    "the list must not end with a delay*": "Add what the rule does after it has waited.",
    "* is not a part of the day*": "That is not a part of the day.",
    "{text} is not a valid expression: *": "{text} is not a valid expression.",
    "{text} is never true*": "The condition {text} is never true.",
    "the message has the button {text} twice*": "The message has the button {text} twice.",
    "unknown name {text}: *": "The rule does not say what {text} is.",
    "the rule does not use {text}": "The rule does not use the name {text}.",
    "{text} could be several things in {words}: *": "{text} could be several things in {words}.",
    "{name} matches no value*": "The house has no device for: {name}.",
    "nothing provides {name}": "No device or helper provides {name}.",
    "no channel takes the messages at *": "Its messages reach nobody yet. Add a channel under Set up.",
    "the channel {words} has no buttons*": "The channel {words} shows no buttons.",
    "it stops regulating once {name} is switched by hand: *": (
        "It stops regulating once {name} is switched by hand. Use the recipe “Thermostat”."
    ),
    "{name} is an action, which cannot be held*": "A safety rule cannot hold {name}, which is an action.",
    "{name} is a reading of *": "{name} is a reading, which cannot be set.",
    # A rule that is typed as text
    "expected attributes such as *": "A rule has one attribute on each line, such as “when: …” and “do: …”.",
    "the text has several documents*": "The text can hold only one rule. Remove the line “---”.",
    "line {words}: found duplicate key {text} with *": "Line {words} has the attribute {text} a second time.",
    "line {words}: *": "The text cannot be read at line {words}. Check its brackets, quotes and indents.",
    "{text}: unknown key*": "A rule has no attribute {text}.",
    "{text} is not a duration*": "{text} is not a length of time, such as “5 min”.",
    "{text} is not a time of day*": "{text} is not a time of day, such as “07:30”.",
    "{text} is not a time such as *": "{text} is not a date with a time.",
    "there is no time zone {text}; *": "There is no time zone {text}. Use a name such as “Europe/Berlin”.",
    "a rule cannot have both {text} and {other}: *": "A rule cannot have both {text} and {other}. Make two rules.",
    "{text}: cannot convert *": "The units in {text} do not match.",
    # Values that do not fit
    "{name}: expected at least {limit}, not {words}": "{name} takes at least {limit}, not {words}.",
    "{name}: expected at most {limit}, not {words}": "{name} takes at most {limit}, not {words}.",
    "{name}: expected one of {words}, not {text}": "{name} takes one of {words}, not {text}.",
    "{name}: expected *, not {text}": "{name} does not take the value {text}.",
    # The running agent
    "{name} is missing": "{name} has no value.",
    "{name} is stale": "{name} has not reported for too long.",
    "{name} is lost*": "{name} is out of contact.",
    "{name} is fault*": "{name} has a fault.",
    "{name} has no time, such as *": "{name} has no time of day.",
    "the run at {words} was missed": "The run at {words} was missed.",
    "changes of {name} arrive too late to act on*": "Changes of {name} arrive too late to act on.",
    "*: {rules} is suspended for 10 minutes": "{rules} has run too often, and rests for 10 minutes.",
    "the clock has not been set*": "The clock has not been set, so the rule waits.",
    "{name} was not set*": "{name} has not been set.",
    "{name} is not set: *": "{name} has not been set.",
    "the run * cancelled*": "A run was cancelled.",
    "the run of * was cut short*": "A run was cancelled.",
    "{name} has no {text}": "{name} has nothing that is called {text}.",
}
"""The sentence for each form of a message. A star stands for advice that needs a terminal or a file."""
_ADVICE: Final = re.compile(r"(; (did you mean|it has|if people|paths with|to calculate) |, only ).*", re.DOTALL)
_PLACE: Final = re.compile(r"(agent\.rules\.\S+: )?(\w+: (?!expected |unknown key))?")
_PATH: Final = re.compile(r"(?<![\w./])(agent\.rules\.|rules/)?[^\W\d]\w*(?:\.[\w-]+)+")


def _pattern(form: str) -> re.Pattern[str]:
    with_gaps = re.sub(r"\\\{(\w+)\\\}", r"(?P<\1>.+?)", re.escape(form))
    return re.compile(with_gaps.replace(r"\*", ".*?"), re.DOTALL)


_FORMS: Final = [(_pattern(form), sentence) for form, sentence in _SENTENCES.items()]


def complaint(catalogue: Catalogue, message: str) -> dict[str, Any]:
    """Return the `sentences` for a message, if it has any, and its English text with names in place of paths."""
    place = _PLACE.match(message)
    text = message[place.end() if place else 0 :]
    clauses = _ADVICE.sub("", text).split("; ")
    sentences = [_sentence(catalogue, clause) for clause in clauses]
    if None in sentences:
        sentences = [_sentence(catalogue, "; ".join(clauses))]
    return {
        "sentences": [] if None in sentences else sentences,
        "detail": _with_names(catalogue, message[len(place[1] or "") if place else 0 :]),
    }


def _sentence(catalogue: Catalogue, message: str) -> Phrase | None:
    for pattern, template in _FORMS:
        if match := pattern.fullmatch(message):
            return say(template, **{gap: _filling(catalogue, gap, text) for gap, text in match.groupdict().items()})
    return None


def _filling(catalogue: Catalogue, gap: str, text: str) -> Phrase:
    if gap == "rules":
        return joined((quoted(name_of_rule(name)) for name in text.split(" -> ")), " → ")
    if gap in ("text", "other"):
        return quoted(text[1:-1] if len(text) > 1 and text[0] == text[-1] and text[0] in "'\"" else text)
    if gap != "name":
        return text
    selection = text.partition(" where ")[0]
    if is_selection(selection):
        return every_one(selection.partition(" ")[2] if selection.split()[0] in AGGREGATES else selection)
    subject = from_text(catalogue, text)
    return plain_words(text) if isinstance(subject, Combined) else subject.name


def _with_names(catalogue: Catalogue, message: str) -> Phrase:
    """Name the rules and the known values in a message. Any other path may be a typo, and stays."""
    pieces: list[Phrase] = []
    end = 0
    for match in _PATH.finditer(message):
        with suppress(PathError):
            path = Path.parse(match[0].removeprefix("rules/"))
            if match[1] or path in catalogue:
                name = name_of_rule(path[-1]) if match[1] else one_at(catalogue, path).name
                pieces += [message[end : match.start()], name]
                end = match.end()
    return joined([*pieces, message[end:]], "")
