"""The metrics of a house. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any

from kvnode.data.errors import ErrorRecord, Severity
from kvnode.data.text.prometheus import Labels, Metric, by_label, counter, gauge
from kvnode.model.health import HostHealth
from kvnode.model.sources import Quality


def metrics_of_house(
    status: Mapping[str, Any], errors: Sequence[ErrorRecord], qualities: Mapping[Quality, int]
) -> list[Metric]:
    """Derive the metrics of a house from a node's status, the open errors, and the number of points of each quality."""
    health = HostHealth.from_value(status.get("health")) or HostHealth(0, "", {})
    severities = {str(severity): sum(error.severity is severity for error in errors) for severity in Severity}
    subsystems = Counter(error.subsystem for error in errors)
    working = {name: not program.problem for name, program in health.programs.items()}
    restarts = {name: program.restarts for name, program in health.programs.items()}
    outdated = {name: name in health.outdated() for name in health.programs}
    role = status["hosts"].get(status["node"], {"role": "lead"})["role"]
    values = {str(quality): qualities.get(quality, 0) for quality in Quality}
    backup: dict[Labels, float] = {} if health.backup is None else {(): health.backup.last}
    return [
        gauge(
            "kvnode_version_info", "Always 1; the label is the node's release.", by_label("version", {_own(status): 1})
        ),
        gauge(
            "kvnode_open_errors", "Errors that are neither resolved nor acknowledged.", by_label("severity", severities)
        ),
        gauge("kvnode_subsystem_open_errors", "The same for each agent or host.", by_label("subsystem", subsystems)),
        gauge(
            "kvnode_program_up", "0 if the program is down, or has just been restarted.", by_label("program", working)
        ),
        counter("kvnode_program_restarts_total", "Restarts after a crash or a hang.", by_label("program", restarts)),
        gauge("kvnode_program_outdated", "1 if it does not run the installed release.", by_label("program", outdated)),
        gauge("kvnode_lead", "1 if this host leads, or has no standby.", role == "lead"),
        gauge("kvnode_values", "Values that agents provide, by their quality.", by_label("quality", values)),
        gauge("kvnode_backup_timestamp_seconds", "When the last good nightly backup was made, or 0.", backup),
    ]


def _own(status: Mapping[str, Any]) -> str:
    return status["software"] or "unknown"
