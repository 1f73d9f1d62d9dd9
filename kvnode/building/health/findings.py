"""The findings of ``kv doctor`` about the hosts and programs of a house. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from kvnode.model.health import Cause, HostHealth, Loss
from kvnode.node.diagnosis.findings import Finding


def of_witnesses(status: Mapping[str, Any]) -> Iterator[Finding]:
    """Warn of each host that could take over, but cannot tell a dead lead from its own pulled cable."""
    way = "give it a default route, or let the router answer ping or TCP port 9"
    for name, host in status.get("hosts", {}).items():
        if host["role"] in ("lead", "standby") and not host["witnesses"]:
            yield Finding("warning", "failover", f"{name} has no witness, so it takes 30 s to take over", way)


def of_losses(losses: Mapping[str, Iterable[Loss]]) -> Iterator[Finding]:
    """Say what stops with each host."""
    for host, own in losses.items():
        for loss in own:
            yield Finding(
                "info", "gateways" if loss.cause == Cause.RUNS_THERE else "failover", loss.sentence(host), loss.remedy
            )


def of_installation(status: Mapping[str, Any], installed: str) -> Iterator[Finding]:
    """Check that the node and the other programs of its host run the release that is `installed` there."""
    health = HostHealth.from_value(status.get("health"))
    running = {name: program.version for name, program in health.programs.items()} if health else {}
    running["node"] = status["software"]
    way = "restart kv up, or repeat kv up --install; without a house, run kv cluster upgrade"
    for version in sorted(set(running.values()) - {installed, "", None}):
        names = ", ".join(name for name, own in running.items() if own == version)
        yield Finding("warning", "upgrade", f"{installed} is installed, but {version} still runs in: {names}", way)
