"""Messages with buttons, and the entries that keep their answers. Pure.

A message with ``actions`` asks a question. While it can be answered, the question is the entry ``@.inbox.PATH.ID``,
where PATH is that of the message's event. The first answer is added to that entry by compare-and-set, so it counts
once, wherever it comes from, and outlasts a takeover. It is then sent as an event at ``PATH.answer``.

The ID cannot be guessed. Those who may read PATH see its questions, and those who may write it can answer them.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from datetime import datetime, timedelta
from itertools import combinations
from typing import Any, Final, Self

import msgspec

from kvagents.framework.planning.convert import AttributeProblem
from kvagents.framework.planning.time_attributes import read_seconds
from kvagents.framework.toolbox.text import one_line
from kvnode.core.path import Path
from kvnode.model.effects import ANSWER, INBOX, Effect

MAX_BUTTONS: Final = 3
"""ntfy shows no more."""
MAX_LABEL: Final = 40
MAX_TEXT: Final = 800
MAX_TITLE: Final = 150
DEFAULT_OPEN_S: Final = 3600.0
KEPT: Final = timedelta(hours=1)
"""A question stays in the tree this long after it has closed, for a rule whose agent was down."""
_FOREIGN: Final = ("mqtt", "hass", "@")
"""Events below these are for other programs, which have their own meaning for ``actions``."""


class Button(msgspec.Struct, frozen=True):
    """A button. People see its `title`, and rules get its `action`."""

    action: str
    title: str


class Answer(msgspec.Struct, frozen=True):
    """The action that was chosen, `by` whom, and `via` which service."""

    action: str
    by: str
    via: str
    time: datetime


class Question(msgspec.Struct, frozen=True, omit_defaults=True):
    """An entry below ``@.inbox``."""

    message: str
    actions: tuple[Button, ...]
    asked: datetime
    expires: datetime
    title: str = ""
    answer: Answer | None = None
    effects: tuple[Effect, ...] = ()
    """The writes that the asking rule may make after an answer."""

    @classmethod
    def of(cls, event: Mapping[str, Any], now: datetime, effects: Iterable[Effect] = ()) -> Self:
        """Read the question in a message. Raises AttributeProblem."""
        expires = event.get("expires")
        if not isinstance(expires, datetime):
            expires = now + timedelta(seconds=read_seconds(event, "expires", DEFAULT_OPEN_S))
        title = str(event.get("title") or "")
        message = str(event["message"])[:MAX_TEXT]
        return cls(message, read_buttons(event["actions"]), now, expires, title[:MAX_TITLE], effects=tuple(effects))

    @classmethod
    def from_value(cls, value: Any) -> Self | None:
        """Parse an entry. Return None for anything else."""
        try:
            return msgspec.convert(value, cls)
        except msgspec.ValidationError:
            return None

    def value(self) -> Any:
        """Return the form that is stored in the tree."""
        buttons = [msgspec.structs.asdict(button) for button in self.actions]
        return msgspec.to_builtins(self, builtin_types=(datetime,)) | {"actions": buttons}

    def is_open(self, now: datetime) -> bool:
        """Return True if an answer would count."""
        return self.answer is None and now < self.expires


def asks(path: Path, event: Any) -> bool:
    """Return True if the event at `path` is a message with buttons."""
    is_message = isinstance(event, dict) and "message" in event and bool(path) and path[0] not in _FOREIGN
    return is_message and event.get("actions") not in (None, [])


def read_buttons(given: Any) -> tuple[Button, ...]:
    """Parse ``actions``: texts, or maps with ``action`` and ``title``. Raises AttributeProblem."""
    buttons = tuple(map(_button, given if isinstance(given, list) else [given]))
    if len(buttons) > MAX_BUTTONS:
        raise AttributeProblem("actions", f"a message can have up to three actions, and this one has {len(buttons)}")
    for first, second in combinations(buttons, 2):
        if first.action.casefold() == second.action.casefold():
            advice = "no two may be the same, as in [Switch off, Leave it]"
            raise AttributeProblem("actions", f"the message has the button {second.action!r} twice; {advice}")
    return buttons


def _button(given: Any) -> Button:
    if not isinstance(given, dict):
        return Button(_label(given), _label(given))
    if "action" not in given or given.keys() - {"action", "title"}:
        raise AttributeProblem(
            "actions",
            "each of the actions is a text, or a map with action and title, such as {action: shut, title: Close it}",
        )
    return Button(_label(given["action"]), _label(given.get("title", given["action"])))


def _label(given: Any) -> str:
    if type(given) not in (str, int, float):
        raise AttributeProblem("actions", f"each of the actions needs a text: put {str(given).lower()} in quotes")
    label = one_line(str(given)).strip()
    if not 0 < len(label) <= MAX_LABEL:
        raise AttributeProblem("actions", f"the text of an action must have 1 to {MAX_LABEL} characters")
    return label


def entry_of(path: Path, id: str) -> Path:
    """Return the path of a question that was asked by an event at `path`."""
    return INBOX / path / (id,)


def asked_at(entry: Path) -> Path:
    """Return the path of the event that has asked a question."""
    return Path(entry[len(INBOX) : -1])


def answer_path(path: Path) -> Path:
    """Return the path of the answers to the messages at `path`."""
    return path / (ANSWER,)


def answer_event(question: Question, answer: Answer) -> dict[str, Any]:
    """Return the event that announces an answer."""
    return {"action": answer.action, "by": answer.by, "via": answer.via, "question": question.message}


def is_answer(path: Path | None, event: Any) -> bool:
    """Return True for what :func:`answer_event` has made."""
    is_there = path is not None and path[-1:] == (ANSWER,)
    return is_there and isinstance(event, dict) and event.keys() >= {"action", "by", "via"}
