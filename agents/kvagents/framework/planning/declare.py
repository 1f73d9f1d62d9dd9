"""Derives the declarations of points from a binding's inputs and outputs. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from kvagents.framework.planning.attributes import Input, Output
from kvagents.framework.planning.convert import Converter
from kvnode.core.path import Path
from kvnode.data.sources import ACTION, LEVEL, Source


def sources_of(agent: str, flows: Iterable[Input | Output | None]) -> dict[Path, Source]:
    """Return the sources of a binding's points, by path.

    An input is a point at its ``dest``. An output belongs to the input that names its ``src``, or else is a point at
    its ``state``. With neither, it has no value to show.
    """
    present = [flow for flow in flows if flow is not None]
    outputs = {flow.src: flow for flow in present if isinstance(flow, Output)}
    inputs = [flow for flow in present if isinstance(flow, Input)]
    sources = {input.dest: _source(agent, input, outputs.get(input.set) if input.set else None) for input in inputs}
    read = {input.set for input in inputs}
    for output in outputs.values():
        if output.state is not None and output.src not in read:
            sources.setdefault(output.state, _source(agent, output, output))
    return sources


def _source(agent: str, flow: Input | Output, output: Output | None) -> Source:
    details = flow.details
    return Source(
        agent,
        flow.path,
        flow.stale_after_s if isinstance(flow, Input) else None,
        flow.kind,
        flow.unit,
        set=None if output is None else output.src,
        accepts=None if output is None else ACTION if output.rules.is_action else LEVEL,
        min=details.min,
        max=details.max,
        options=_options(flow.converter) if flow.converter.pairs else (),
        event=isinstance(flow, Input) and flow.is_event,
        device=details.device,
        category=details.category,
    )


def _options(converter: Converter) -> tuple[str, ...]:
    """Return the texts of a table that yields nothing but texts."""
    values = [value for _, value in converter.pairs]
    is_choice = converter.expr is None and all(isinstance(value, str) for value in values)
    return tuple(dict.fromkeys(values)) if is_choice else ()
