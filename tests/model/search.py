"""Runs all short orders of events through the reference model and the rig, and finds where they disagree.

python -m tests.model.search 4 setpoint:borrow+1,else door:bare     all orders of four events
python -m tests.model.search "a hold=25 b release" setpoint:else,when     one order, step by step
"""

from __future__ import annotations

import io
import pickle
import sys
from collections.abc import Collection, Iterator
from itertools import product
from typing import Any

from kvagents.framework.driving.parts import Traits
from kvagents.rules.parsing.rule import Rule, Step, Write
from kvnode.core.path import Path
from tests.model.reference import Model, after
from tests.model.rig import Rig
from tests.model.setups import CLOCK_FORMS, Device, Event, Setup

_SHARED: dict[Any, Any] = {}
"""The immutable objects, which all copies of a rig share."""


def disagreement(model: Model, rig: Rig, event: Event) -> str | None:
    """Let both take an event. The device must end in the model's state, and each write needs a cause of its own.

    A write that changes nothing needs none, unless it is for a door.
    """
    output = model.output
    before = output.actual
    model.take(event)
    rig.take(event, until=model.now)
    if model.is_tied:
        return None
    if rig.actual != output.actual:
        return f"{[*rig.actual.values()]} instead of {[*output.actual.values()]}, after the writes {rig.writes}"
    if output.device.is_pulse and output.sent.count(True) > rig.writes.count(True):
        return "a pulse is missing"
    causes = list(output.sent)
    for value in rig.writes:
        is_harmless = output.has(value) or after(output.device, before, value) == before
        if value in causes:
            causes.remove(value)
        elif output.moves_door(value) or not is_harmless:
            return f"the writes {rig.writes} instead of {output.sent}"
        before = after(output.device, before, value)
    return None


def findings(text: str, depth: int, verbs: Collection[str] = ()) -> Iterator[str]:
    """Search breadth first, so that the shortest finding comes first. Each state is followed only once."""
    setup = Setup.parse(text)
    events = [event for event in setup.events() if not verbs or event.verb in verbs]
    _SHARED.clear()
    model = Model(setup)
    level = [("", model, _frozen(model, Rig(setup)))]
    seen = set()
    for left in reversed(range(depth)):
        below = []
        for history, state, frozen in level:
            for event in filter(state.can_take, events):
                model, rig = pickle.loads(frozen)
                order = f"{history} {event}"
                if (fault := disagreement(model, rig, event)) is not None:
                    yield f"{text}{order}: {fault}"
                elif left and not model.is_tied and (key := (model.key(), rig.key())) not in seen:
                    seen.add(key)
                    below.append((order, model, _frozen(model, rig)))
        level = below


def pairs(device: str, forms: Collection[str]) -> list[str]:
    """Return each setup of two rules, at equal ranks and with the first one higher. At most one follows the clock."""
    return [
        f"{device}:{first}{rank},{second}"
        for first, rank, second in product(forms, ("", "+1"), forms)
        if first not in CLOCK_FORMS or second not in CLOCK_FORMS
    ]


def _frozen(model: Model, rig: Rig) -> bytes:
    for rule in rig.rules.values():
        del rig.engine.state(rule.path).runs[1:]  # older runs decide nothing
    file = io.BytesIO()
    pickler = pickle.Pickler(file, pickle.HIGHEST_PROTOCOL)
    pickler.dispatch_table = dict.fromkeys((Rule, Step, Write, Path, Traits, Device, Setup), _share)
    pickler.dump((model, rig))
    return file.getvalue()


def _share(thing: Any) -> tuple[Any, ...]:
    key = tuple(thing) if isinstance(thing, Path) else id(thing)
    _SHARED[key] = thing
    return _shared, (key,)


def _shared(key: Any) -> Any:
    return _SHARED[key]


def steps(text: str, order: str) -> Iterator[str]:
    """Describe each event of one order."""
    setup = Setup.parse(text)
    model, rig = Model(setup), Rig(setup)
    for word in order.split():
        fault = disagreement(model, rig, Event.parse(word))
        yield f"{word}: {fault or 'agreed'}; writes {rig.writes}; {rig.key()}"


if __name__ == "__main__":
    for name in sys.argv[2:]:
        lines = findings(name, int(sys.argv[1])) if sys.argv[1].isdigit() else steps(name, sys.argv[1])
        sys.stdout.writelines(f"{line}\n" for line in lines)
