"""The health of the house as a node's :class:`~kvnode.node.application.HealthContributor`."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

from kvnode.building.election.entries import has_stopped_in, losses_in, standings_in
from kvnode.core.replica import Replica
from kvnode.data.clock import SYSTEM
from kvnode.data.errors import Severity
from kvnode.data.system.versions import version_on_disk
from kvnode.data.text.prometheus import Metric
from kvnode.model.hosts import CATCHING_UP, HOST_DOWN
from kvnode.model.lead import BAD_LINK
from kvnode.node.diagnosis.findings import Finding
from kvnode.node.driver import Driver

from .findings import of_installation, of_losses, of_witnesses
from .metrics import metrics_of_house
from .view import HouseView


class HouseHealth:
    """Reports on the house as the node of `driver` sees it."""

    severities: Final[Mapping[str, Severity]] = {
        HOST_DOWN: Severity.ERROR,
        CATCHING_UP: Severity.WARNING,
        BAD_LINK: Severity.WARNING,
    }
    """The reports of the election."""

    def __init__(self, driver: Driver) -> None:
        self._replica: Final = driver.replica
        self._view: Final = HouseView(driver)

    def status(self) -> dict[str, Any]:
        """Return the roles of the hosts, and this host's health report if it has one."""
        status: dict[str, Any] = {"hosts": _hosts(self._replica)}
        if (health := self._view.health()) is not None:
            status["health"] = health
        return status

    def findings(self, status: Mapping[str, Any]) -> Iterator[Finding]:
        """Check the hosts' witnesses, what stops with each, and the releases that this host's programs run."""
        yield from of_witnesses(status)
        yield from of_losses(losses_in(self._replica))
        yield from of_installation(status, version_on_disk())

    async def metrics(self, status: Mapping[str, Any], absent: Mapping[bytes, frozenset[str]]) -> list[Metric]:
        """Return the metrics of programs, open errors and qualities."""
        errors = await self._view.open_errors()
        qualities = await self._view.qualities(absent)
        return metrics_of_house(status, errors, qualities)


def _hosts(replica: Replica) -> dict[str, Any]:
    """Describe the election: this node's view, and the role and the pinned agents of each host."""
    standings = standings_in(replica)
    own = standings.get(replica.name)
    if own is None or not own.active:
        return {}
    rows = {}
    for name, standing in standings.items():
        runs = [agent for agent in standing.agents if own.active.get(agent, name) == name]
        runs = [agent for agent in runs if agent in own.active or not has_stopped_in(replica, agent, SYSTEM.now())]
        role = "standby" if own.active.keys() & set(standing.agents) else "pinned"
        if name != replica.name and (name in own.unheard or name not in replica.reachable()):
            role = "unheard"
            runs = []
        rows[name] = {"role": "lead" if name == own.lead else role, "runs": runs, "witnesses": list(standing.witnesses)}
    return rows
