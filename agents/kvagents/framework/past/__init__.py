"""Value history for pages, rules, energy and commands.

::

    past = Past(kv)                                                   # a client; in an agent link.kv
    found = await past.points(["home.attic.temp"], start, end)        # for a plot: {path: Points}
    hours = await past.totals("home.meter", start, end, by="hour")    # energy in each hour, or what a counter counted
    async for change in past.changes(["home.#"], start, end):         # all that happened, in order
        print(change.time, change.path, change.value)

The ``series`` agent records the history. Any instance can answer, using events in the tree, so queries work on every
node and need no port. If no instance is running or knows the path, the node's own ``@.history`` is used instead.
"""

from kvagents.framework.past.client import Past, PastChange, Spans, Total
from kvagents.framework.past.periods import Period, period_of
from kvagents.framework.past.points import MOST, Points
from kvagents.framework.past.track import By, Span

__all__ = ["MOST", "By", "Past", "PastChange", "Period", "Points", "Span", "Spans", "Total", "period_of"]
