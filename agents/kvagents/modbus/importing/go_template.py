"""Renders the part of Go's template language that evcc's meter templates use: conditions, values and pipes.

There are no loops, so the work is proportional to the text. A value that cannot be computed becomes :data:`UNKNOWN`,
because most of those are in parts that are not converted anyway.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final

from kvagents.modbus.importing.draft import Unconvertible

UNKNOWN: Final = "unknown"
MAX_INDENT: Final = 80
MAX_ACTION_CHARS: Final = 500
_TOKEN: Final = re.compile(r'"[^"]*"|[()|]|[^\s()|]+')

Functions = Mapping[str, Callable[..., Any]]

_BUILT_IN: Final[Functions] = {
    "eq": lambda first, *others: str(first) in map(str, others),
    "ne": lambda first, second: str(first) != str(second),
    "not": lambda value: not value,
    "or": lambda *values: next((value for value in values if value), values[-1]),
    "and": lambda *values: next((value for value in values if not value), values[-1]),
    "indent": lambda width, text: re.sub(r"(?m)^", " " * min(int(width), MAX_INDENT), str(text)),
}


@dataclass(slots=True)
class _Branch:
    is_open: bool
    was_taken: bool


def render(template: str, values: Mapping[str, Any], functions: Functions) -> str:
    """Render a template. Raises :class:`Unconvertible` for a condition that cannot be decided."""
    functions = {**_BUILT_IN, **functions}
    out: list[str] = []
    branches = [_Branch(is_open=True, was_taken=True)]

    def branch(condition: str, *, is_possible: bool) -> _Branch:
        is_open = is_possible and (not condition or bool(_evaluate(condition, values, functions)))
        return _Branch(is_open, was_taken=is_open or not is_possible)

    for text, action in _pieces(template):
        if branches[-1].is_open:
            out.append(text)
        word, _, rest = action.partition(" ")
        if word in ("range", "with", "define", "block") or (word in ("else", "end") and len(branches) == 1):
            raise Unconvertible(f"the template's {{{{ {word} }}}} is not supported here")
        if word == "if":
            branches.append(branch(rest, is_possible=branches[-1].is_open))
        elif word == "else":
            branches[-1] = branch(rest.strip().removeprefix("if"), is_possible=not branches[-1].was_taken)
        elif word == "end":
            branches.pop()
        elif action and not action.startswith("/*") and branches[-1].is_open:
            try:
                out.append(str(_evaluate(action, values, functions)) or ("null" if action[0] == "." else ""))
            except Unconvertible:
                out.append(UNKNOWN)
    return "".join(out)


def _pieces(template: str) -> Iterator[tuple[str, str]]:
    """Yield each text with the action after it. A dash at a brace removes the white space beside it."""
    text, *rest = template.split("{{")
    for piece in rest:
        action, _, following = piece.partition("}}")
        yield text.rstrip() if action.startswith("-") else text, action.strip("-").strip()
        text = following.lstrip() if action.endswith("-") else following
    yield text, ""


def _evaluate(action: str, values: Mapping[str, Any], functions: Functions) -> Any:
    def pipeline(tokens: Iterator[str]) -> Any:
        words: list[Any] = []
        piped: list[Any] = []
        for token in tokens:
            if token == ")":
                break
            if token == "|":
                words, piped = [], [call(words + piped)]
            else:
                words.append(pipeline(tokens) if token == "(" else operand(token))
        return call(words + piped)

    def operand(token: str) -> Any:
        if token.startswith("."):
            return values.get(token[1:], "")
        if token.startswith('"'):
            return token[1:-1]
        return functions[token] if token in functions else int(token)

    def call(words: list[Any]) -> Any:
        return words[0](*words[1:]) if callable(words[0]) else words[0]

    try:
        if len(action) <= MAX_ACTION_CHARS:
            return pipeline(iter(_TOKEN.findall(action)))
    except (ValueError, TypeError, IndexError, RecursionError):
        pass
    raise Unconvertible(f"the template's {{{{ {action.strip()[:60]} }}}} is not supported here")
