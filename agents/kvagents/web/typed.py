"""``POST typed``: the meaning of a text that a person has typed. Nothing is written."""

from __future__ import annotations

from dataclasses import replace
from typing import Annotated

import msgspec
from aiohttp import web

from kvagents.web.arguments import object_in, path_of
from kvagents.web.problem import Problem, answer
from kvagents.web.visitors import Visitor
from kvnode.client import Client
from kvnode.data.text.value_text import to_data
from kvnode.model import typed_input
from kvnode.model.literals import Domain, Misfit
from kvnode.model.locale import Locale
from kvnode.model.typed_input import Ambiguous, Field, Type


class _Typed(msgspec.Struct, forbid_unknown_fields=True):
    text: str
    locale: str = "en"
    path: str | None = None
    type: Type | None = None
    unit: str | None = None
    min: float | None = None
    max: float | None = None
    shown: str | None = None
    states: Annotated[tuple[str, ...], msgspec.Meta(min_length=2, max_length=2)] | None = None
    difference: bool = False
    threshold: bool = False


async def meaning(request: web.Request, visitor: Visitor) -> web.Response:
    """Answer with the `value`, or with the `choices` for a number that is ambiguous."""
    try:
        typed = msgspec.convert(await object_in(request), _Typed)
    except msgspec.ValidationError as error:
        raise Problem("bad_request", f"expected a text and its field: {error}") from None
    locale = Locale.from_value(typed.locale)
    field = replace(
        await _field_of(visitor.kv, typed),
        decimal_mark=None if locale is None else locale.decimal_mark,
        shown_unit=typed.shown,
        states=typed.states or (),
    )
    try:
        meant = typed_input.meaning(typed.text, field)
    except Ambiguous as error:
        return answer({"choices": [{"text": text, "number": number} for text, number in error.choices.items()]})
    except Misfit as error:
        raise Problem("bad_value", str(error)) from None
    return answer({"value": to_data(meant)})


async def _field_of(kv: Client, typed: _Typed) -> Field:
    """Describe the point at the path. A value that nothing describes keeps its type, unless another is asked for."""
    if typed.path is None:
        domain = Domain(unit=typed.unit, min=typed.min, max=typed.max, is_difference=typed.difference)
        return Field(domain, typed.type or Type.ANY)
    state = await kv.point(path_of(typed.path))
    if typed.difference or typed.threshold:
        return Field(Domain(unit=state.point.unit, is_difference=typed.difference), Type.NUMBER)
    domain = Domain.for_writing(state.point)
    present = Type.of(state.reading.value if state.reading else None)
    is_open = domain.type is None or state.point.source is not None  # a device may take more than its kind says
    return Field(domain, typed.type or present, takes_json=is_open and typed.type in (None, present))
