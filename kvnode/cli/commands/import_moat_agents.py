"""The part of ``kv import moat`` that converts agents, has each kind check the result, and reports on it."""

from __future__ import annotations

from typing import Any

from kvnode.core.path import Path
from kvnode.data.importing.moat_agents import convert
from kvnode.data.importing.moat_conversion import Conversion
from kvnode.data.system.entry_points import AGENTS, complaint, installed
from kvnode.data.text.plural import counted
from kvnode.data.text.printable import printable
from kvnode.service.installation import how_to_run


def add_agents(values: dict[Path, Any]) -> dict[str, Any]:
    """Add the converted entries to `values`. Returns the report, which is empty if there are no agents."""
    jobs = list(convert(values))
    for job in jobs:
        _drop_invalid(job)
        for path in [path for path in job.new if path in values]:
            job.fail(job.origins.get(path, ()), f"the file already has a value at {path}")
            del job.new[path]
        values |= job.new
    report = {
        "converted": {str(root): len(entries) for job in jobs for root, entries in _by_root(job).items()},
        "not_converted": [one._asdict() for job in jobs for one in job.failed],
        "review": [one._asdict() for job in jobs for one in job.notes],
    }
    return report if jobs else {}


def _by_root(job: Conversion) -> dict[Path, dict[Path, Any]]:
    roots: dict[Path, dict[Path, Any]] = {}
    for path, value in job.new.items():
        roots.setdefault(Path(path[: 3 if path[0] == "agent" else 1]), {})[path] = value
    return roots


def _drop_invalid(job: Conversion) -> None:
    entry = next((one for one in installed(AGENTS) if one.name == job.kind), None)
    if entry is None:
        return
    try:
        kind = entry.load()()
    except ImportError as error:
        return job.note((), f"converted but not checked: {complaint(entry, error)}")
    for root, entries in _by_root(job).items():
        while invalid := {one.path: one for one in kind.check_entries(root, entries) if one.path in entries}:
            for path, problem in invalid.items():
                job.fail(job.origins[path], f"{problem.key}: {problem.message}" if problem.key else problem.message)
            for path in [path for path in entries if any(path[:size] in invalid for size in range(len(path) + 1))]:
                if path not in invalid:
                    job.fail(job.origins[path], "its server or chip was not converted")
                del entries[path], job.new[path]


def describe(report: dict[str, Any]) -> list[str]:
    """Format the report as lines of text."""
    lines = ["Converted:"] if report.get("converted") else []
    for root, count in report.get("converted", {}).items():
        check = "kv inv check" if root == "inv" else how_to_run(*root.split(".", 2)[1:])
        lines.append(f"  {root}: {counted(count, 'entry', 'entries')} ({check})")
    for name, title in (("not_converted", "Not converted:"), ("review", "Review before you start the agents:")):
        if report.get(name):
            lines += [title, *(printable(f"  {one['path']}: {one['why']}") for one in report[name])]
    return lines
