"""A rule as the editor shows it: causes, conditions and actions, each chosen from a list. Pure.

Whatever the lists lack is carried along as it was written: as `Formula`, `WrittenCause` or `OtherAction`.
An item's `name` is the word by which the rule calls its point. It is kept for as long as it means that point.
"""

from __future__ import annotations

from typing import Annotated, Any, Final, Literal

import msgspec
from msgspec import Struct, field

Day = Annotated[int, msgspec.Meta(ge=0, le=6)]
Days = Annotated[list[Day], msgspec.Meta(min_length=1)]
Clock = Annotated[str, msgspec.Meta(pattern=r"^([01]\d|2[0-3]):[0-5]\d$")]
Seconds = Annotated[float, msgspec.Meta(ge=0)]
Constant = bool | int | float | str
ANYONE: Final = "any home.people.+"
"""The selection that is true while someone is at home."""


class Time(Struct):
    """A time on the clock, or some minutes after sunrise, sunset, or the time in the value at `path`."""

    clock: Clock = "00:00"
    sun: Literal["sunrise", "sunset"] | None = None
    minutes: int = 0
    path: str = ""
    name: str = ""


class Comparison(Struct, tag="device"):
    """A test of a point's value."""

    path: str
    sign: Literal["==", "!=", "<", "<=", ">", ">="]
    value: Constant
    name: str = ""


class Trend(Struct, tag="trend"):
    """A number has risen or fallen by at least `amount` within some time."""

    path: str
    how: Literal["rises", "falls"]
    amount: Annotated[float, msgspec.Meta(gt=0)]
    within_s: Seconds
    name: str = ""


class People(Struct, tag="people"):
    """Someone is at home, or nobody is."""

    is_home: bool
    name: str = ""


class Answer(Struct, tag="answer"):
    """This button of the rule's message was pressed. It is empty if nobody has answered."""

    button: str


class Hours(Struct, tag="hours"):
    """A part of each day."""

    begin: Clock
    end: Clock


class Weekdays(Struct, tag="days"):
    """Some days of the week."""

    days: Days


class Daylight(Struct, tag="daylight"):
    """The sun is up, or down."""

    is_up: bool


class Formula(Struct, tag="formula"):
    """Any other condition."""

    text: str


Test = Comparison | Trend | People | Answer | Hours | Weekdays | Daylight | Formula


class Condition(Struct):
    """Tests of which all, or one, must hold."""

    tests: list[Test] = field(default_factory=list)
    join: Literal["and", "or"] = "and"


class Change(Struct, tag="device"):
    """A point changes: in any way, to `value`, or across it. With `is_edge`, it is written as ``becomes``."""

    path: str
    how: Literal["changes", "becomes", "rises", "falls"] = "changes"
    value: Constant | None = None
    for_s: Seconds = 0
    is_edge: bool = False
    name: str = ""


class At(Struct, tag="time"):
    """A time on some days."""

    time: Time
    days: Days


class Every(Struct, tag="every"):
    """An interval."""

    seconds: Seconds


class WrittenCause(Struct, tag="written"):
    """Any other item of ``when``, ``at`` or ``during``. One that is a map is given in JSON."""

    key: Literal["when", "at", "during"]
    text: str
    is_json: bool = False
    sentences: list[Any] = field(default_factory=list)
    """Its meaning, which the editor shows in its place."""


class Span(Struct, tag="span"):
    """A part of some days."""

    begin: Time
    end: Time
    days: Days


class _Action(Struct, kw_only=True):
    begins_step: bool = False


class Set(_Action, tag="set"):
    """Sets a point to `value`, to its opposite, or back to what it was. A press is an event."""

    path: str
    how: Literal["set", "toggle", "restore", "press"] = "set"
    value: Any = None
    name: str = ""


class Lamps(_Action, tag="lamps"):
    """Switches all lamps of a room, or below a path."""

    place: str
    value: bool


class Blinds(_Action, tag="blinds"):
    """Moves all blinds of a room, or below a path, to a position."""

    place: str
    value: int | float


class Inserted(Struct):
    """A point whose value a message shows."""

    path: str
    name: str = ""


class Message(_Action, tag="message"):
    """Sends a text, which may have buttons. ``[Freezer]`` in it stands for the item "Freezer" of `values`."""

    text: str
    to: str = "home.notify"
    buttons: list[str] = field(default_factory=list)
    is_urgent: bool = False
    values: dict[str, Inserted] = field(default_factory=dict)
    is_template: bool = False
    """True if the text has calculations in double braces, as they were written."""


class Wait(_Action, tag="wait"):
    """A delay, which the answer to a message may end early."""

    seconds: Seconds
    until_answered: bool = False


class OtherAction(_Action, tag="other"):
    """Any other action or step, in JSON. A `whole` step takes no further actions."""

    json: str
    whole: bool = False
    sentences: list[Any] = field(default_factory=list)
    """Its meaning, which the editor shows in its place."""


class Case(Struct):
    """One way through a branch."""

    condition: Condition
    actions: list[Action]


class Branch(_Action, tag="branch"):
    """Takes the first case that holds."""

    cases: Annotated[list[Case], msgspec.Meta(min_length=1)]
    otherwise: list[Action] = field(default_factory=list)


Action = Set | Lamps | Blinds | Message | Wait | OtherAction | Branch


class Form(Struct):
    """A rule that acts at its `causes`, or, with `is_state`, for as long as `state` holds within its `spans`."""

    is_state: bool = False
    causes: list[Change | Trend | People | At | Every | WrittenCause] = field(default_factory=list)
    state: Condition = field(default_factory=Condition)
    spans: list[Span | WrittenCause] = field(default_factory=list)
    until: Condition = field(default_factory=Condition)
    for_s: Seconds = 0
    linger_s: Seconds = 0
    random_s: Seconds = 0
    repeat_s: Seconds = 0
    only_if: Condition = field(default_factory=Condition)
    do: list[Action] = field(default_factory=list)
    otherwise: list[Action] = field(default_factory=list)
