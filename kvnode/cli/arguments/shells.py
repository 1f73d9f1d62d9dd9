"""Quotes completions for each shell, so that a name stays one word and is never executed.

zsh and fish quote what they insert. bash inserts the text unchanged in place of readline's current word, which starts
after the last ``COMP_WORDBREAKS`` character or an open quote. Scripts from earlier versions do not send that variable;
they expect whole words, and split them at the colon themselves.
"""

from __future__ import annotations

import os
import re
from typing import Any, Final, NamedTuple

from asyncclick.shell_completion import BashComplete, CompletionItem, add_completion_class, split_arg_string

BREAKS_VARIABLE: Final = "COMP_BREAKS"
_BLANK: Final = " \t\n"
_UNSAFE: Final = re.compile(r"[^\w.:@%+=,/-]")
_UNSAFE_IN_DOUBLE: Final = re.compile(r'([$`"\\])')


class Typed(NamedTuple):
    """The word at the cursor: its start, the start of the part that readline replaces, and any open quote."""

    start: int
    part: int
    quote: str


def typed(line: str, breaks: str) -> Typed:
    """Find the current word in the text before the cursor."""
    start = part = at = 0
    quote = ""
    while at < len(line):
        char = line[at]
        if char == "\\" and quote != "'":
            at += 1
        elif quote:
            quote = "" if char == quote else quote
        elif char in "'\"":
            quote, part = char, at + 1
        elif char in _BLANK:
            start = part = at + 1
        elif char in breaks:
            part = at + 1
        at += 1
    return Typed(start, part, quote)


def quoted(text: str, quote: str = "") -> str:
    """Quote text for bash, either outside quotes or after the given open quote."""
    if quote == "'":
        return text.replace("'", "'\\''")
    if quote:
        return _UNSAFE_IN_DOUBLE.sub(r"\\\1", text).replace("!", "\"'!'\"")
    return _UNSAFE.sub(r"\\\g<0>", text)


class Bash(BashComplete):
    """Answers the script that ``kv completion bash`` prints, and older ones."""

    def get_completion_args(self) -> tuple[list[str], str]:
        """Return the preceding words and the word at the cursor, unquoted."""
        if BREAKS_VARIABLE not in os.environ:
            return super().get_completion_args()
        line = os.environ["COMP_WORDS"]
        start = typed(line, "").start
        return split_arg_string(line[:start])[1:], "".join(split_arg_string(line[start:]))

    def format_completion(self, item: CompletionItem[Any]) -> str:
        """Format a completion as its type and the text to insert."""
        value = str(item.value)
        if item.type != "plain":
            return f"{item.type},{value}"
        line = os.environ["COMP_WORDS"]
        found = typed(line, os.environ.get(BREAKS_VARIABLE, ""))
        if BREAKS_VARIABLE in os.environ:
            value = value[len("".join(split_arg_string(line[found.start : found.part]))) :]
        return f"{item.type},{quoted(value, found.quote)}"


def register() -> None:
    """Register the completion classes."""
    add_completion_class(Bash, "bash")
