"""Shrinks a plan: first its steps, then its hosts."""

from __future__ import annotations

from kvnode.testing.shrinking import leave_out

from .plan import Plan, SimStep
from .run import SimReport, run_plan


def shrink(report: SimReport, *, budget: int = 400) -> SimReport:
    """Find a smaller plan that breaks one of the same laws, in about `budget` runs."""
    laws = {broken.law for broken in report.broken}
    best = report

    def still_fails(plan: Plan) -> bool:
        nonlocal best, budget
        budget -= 1
        got = run_plan(plan)
        if any(broken.law in laws for broken in got.broken):
            best = got
        return best is got

    while budget > 0:  # without one step, another may become needless
        steps = list(best.plan.steps)
        if leave_out(steps, _without, lambda fewer: still_fails(report.plan.with_steps(tuple(fewer))), budget) == steps:
            break
    for host in reversed(best.plan.hosts):
        if (plan := best.plan.without(host.name)) is not None:
            still_fails(plan)
    return best


def _without(steps: list[SimStep], positions: range) -> list[SimStep]:
    return steps[: positions.start] + steps[positions.stop :]
