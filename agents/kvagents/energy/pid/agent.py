"""The pid agent: one control loop per entry."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping
from copy import deepcopy
from functools import partial
from typing import ClassVar, Final

import anyio
from anyio.abc import TaskGroup

from kvagents.energy.kind import EnergyKind
from kvagents.energy.outputs import Conditions, author_of, release
from kvagents.energy.pid.loop import Loop, PidLoop, compare_output, read_loop
from kvagents.energy.tracking import NOT_FOLLOWED, Tracker
from kvagents.framework import (
    READS,
    WRITES,
    Config,
    Failed,
    Inputs,
    Link,
    Plan,
    Problem,
    Turn,
    Use,
    checker_for,
    plan_bindings,
)
from kvnode.client import ABSENT
from kvnode.core.path import Path, Pattern
from kvnode.model.holds import RELEASED, with_rest
from kvnode.model.outcomes import Last, Outcome, record_of
from kvnode.model.sources import Quality

EXAMPLE: Final = '{"input": "home.bath.temp", "goal": 22, "output": "home.bath.valve", "kp": 20, "ki": 0.01}'
SHORTEST_LEASE_S: Final = 30.0
SAVE_EVERY_S: Final = 300.0
SAVE_MOVE: Final = 0.02
"""An output that has moved by this share of its range is saved sooner, but at most once in each lease."""


class Pid(EnergyKind[Loop, PidLoop]):
    """Agent kind ``pid``."""

    kind: ClassVar[str] = "pid"
    summary: ClassVar[str] = "PID control between any paths"
    schema: ClassVar[str] = "agent-pid"
    _outputs: frozenset[Path] = frozenset()

    def plan(self, config: Config) -> Plan[Loop]:
        """The configured loops. Their outputs are volatile."""
        plan = plan_bindings(config, checker_for(self.schema), read_loop, EXAMPLE)
        owners: dict[Path, Path] = {}
        problems = list(plan.problems)
        for path, loop in plan.bindings.items():
            if (owner := owners.setdefault(loop.output, path)) != path:
                # Both run, as they may take turns. An error at the loop's own path would be resolved once it is up.
                problems.append(Problem(path / "output", f"{loop.output} is also the output of {owner}"))
        return Plan(plan.bindings, tuple(problems), tuple(Pattern.exact(output).text for output in owners))

    async def prepare(self, config: Config, plan: Plan[Loop], link: Link, tasks: TaskGroup) -> Plan[Loop]:
        """Note which outputs will still have a loop."""
        self._outputs = frozenset(loop.output for loop in plan.bindings.values())
        return await super().prepare(config, plan, link, tasks)

    def uses(self, path: Path, spec: Loop) -> Iterator[Use]:
        """A loop's inputs and output. Its saved state lies among its own values."""
        yield Use(path, WRITES, spec.inputs["saved"].parent, below=True)
        yield Use(path, WRITES, spec.output, is_needed=True, is_exclusive=True)
        for name in sorted(spec.inputs.keys() & {"input", "goal", "feed_forward"}):
            yield Use(path, READS, spec.inputs[name], is_needed=True)
        if spec.turn is not None:
            yield Use(path, READS, spec.turn)

    def kept_by_name(self, path: Path, spec: Loop) -> dict[Path, tuple[Path, str]]:
        """A loop's own values, unless ``at`` gives them another place."""
        is_by_name = spec.inputs["manual"].parent == path[1:]
        return {path: (spec.output, "any manual value")} if is_by_name else {}

    async def run(self, path: Path, spec: Loop, link: Link) -> None:
        """Run one loop. Unless it is removed, its last output outlives it by one lease, which bridges a restart."""
        async with link.inputs({**spec.inputs, **({"turn": spec.turn} if spec.turn else {})}) as inputs:
            link.up()
            link.outputs.declare_manual(spec.inputs["manual"], spec.output)
            earlier = self.inherit(link)
            controller = await _restarted(spec, inputs, link) if earlier is None else earlier.edited(spec)
            try:
                with link.explaining(partial(_reason, spec, inputs)):
                    await _control(spec, controller, inputs, link, self.max_ages({"input": spec.max_age_s}))
            finally:
                if not self.hand_on(link, controller):
                    link.tell(spec.inputs["saved"], controller.saved())
                if not link.is_configured and spec.output not in self._outputs:
                    await release(link, [inputs.point("output").command or spec.output])


async def _restarted(loop: Loop, inputs: Inputs, link: Link) -> PidLoop:
    """Continue from the loop's own lease, or else from its saved state.

    The device may be at its fail-safe value, so its reading counts only for a loop that has not driven it yet.
    """
    inputs.add("command", inputs.point("output").command or loop.output)
    await inputs.loaded()
    image = inputs.image()
    saved = image.value("saved")
    command = inputs.known("command").change
    is_on_trial = link.is_held_back(loop.output)
    standing = None
    if command is not None and f"pid/{link.path[2]}" in command.author.split() and not is_on_trial:
        standing = image.number("command", loop.low, loop.high)
    if standing is None and (saved is None or is_on_trial):
        standing = image.number("output", loop.low, loop.high)
    return PidLoop(loop, saved, standing)


def _reaches_device(loop: Loop, inputs: Inputs, link: Link) -> bool:
    is_lost = inputs.known("output").freshness is Quality.LOST
    return link.kv.is_connected and not is_lost and not link.is_held_back(loop.output)


def _should_follow(inputs: Inputs) -> bool:
    """Return True if the output is a device that is not held, and whose agent reports no failure itself."""
    source = inputs.point("output").source
    record = None if source is None else record_of(source)
    if record is None:
        return False
    inputs.add("record", record)  # the device may have been declared after the loop began
    last = Last.from_record(inputs.known("record").value)
    return last is None or last.result.outcome not in (Outcome.OVERRULED, Outcome.FAILED)


def _reason(loop: Loop, inputs: Inputs, path: Path) -> str | None:
    if path != loop.output:
        return None
    image = inputs.image(units=_units(inputs))
    if image.value("manual") is True or image.number("manual") is not None:
        return f"under manual control, by {loop.inputs['manual']}"
    goal = image.last("goal") if loop.goal is None else loop.goal
    return f"{loop.inputs['input']} is {image.last('input')}, and the goal is {goal}"


def _units(inputs: Inputs) -> dict[str, str | None]:
    """The gains refer to the input's unit, so a goal from the tree is converted to it."""
    return {"goal": inputs.point("input").unit}


async def _control(loop: Loop, controller: PidLoop, inputs: Inputs, link: Link, max_ages: Mapping[str, float]) -> None:
    lease_s = max(SHORTEST_LEASE_S, 3 * loop.interval_s)
    saved_at = anyio.current_time() - loop.interval_s
    if controller.goal_change:  # save at once, or a crash would apply the change again
        saved_at -= SAVE_EVERY_S
    saved_output = math.inf
    move_saved_at = -math.inf
    is_driving = controller.stepped_at is not None
    author = with_rest(author_of(link), loop.low)
    tracker = Tracker()
    conditions = Conditions(link)
    while True:
        now = anyio.current_time()
        image = inputs.image(max_ages, _units(inputs))
        dt_s = loop.interval_s if controller.stepped_at is None else min(now - controller.stepped_at, lease_s)
        controller.stepped_at = now
        # What follows a command that does not arrive is not its effect, so a copy takes that step.
        stepped = controller if _reaches_device(loop, inputs, link) else deepcopy(controller)
        comparison = None
        try:
            output = round(stepped.step(image, dt_s), loop.digits or None)
        except Failed as error:
            link.lacks(link.path / "input", error.code, error.message)
            if is_driving:
                is_driving = await link.command({loop.output: ABSENT}, timeout=0, author=author + RELEASED) is None
        else:
            link.works(link.path / "input")
            turn = Turn.from_value(image.value("turn"))
            await link.command(
                {loop.output: output}, timeout=0, author=author, ttl=lease_s, answers=turn, volatile=True
            )
            is_driving = True
            if stepped is controller and _should_follow(inputs):
                comparison = compare_output(loop, image, output)
        problem = tracker.step(comparison, now)
        conditions.report(NOT_FOLLOWED, problem and f"{loop.output} {problem}")
        is_due = now >= saved_at + SAVE_EVERY_S
        has_moved = abs(controller.pid.output - saved_output) >= SAVE_MOVE * (loop.high - loop.low)
        is_move_due = has_moved and now >= move_saved_at + lease_s
        if is_driving and (is_due or is_move_due):
            if is_due:
                saved_at = now
            else:
                move_saved_at = now
            saved_output = controller.pid.output
            link.tell(loop.inputs["saved"], controller.saved())
        await anyio.sleep_until(now + loop.interval_s)
