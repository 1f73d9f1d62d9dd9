"""``kv job``: list and run jobs."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, Final

import asyncclick as click

from kvagents.framework import Failed, ask
from kvagents.framework.cli.console import AgentGroup, Console, Unreachable, parameters
from kvagents.framework.cli.listing import Rows, listing
from kvagents.framework.cli.named_entries import find_named, maps_below, nearest, open_errors
from kvagents.job.config import EACH
from kvagents.job.record import RECORDS, Record
from kvnode.client import Client
from kvnode.core.path import Element, Path
from kvnode.data.text.printable import printable
from kvnode.data.text.times import age
from kvnode.model.sources import STATUS, state_of

JOBS: Final = Path(("agent", "job"))
JOB: Final = click.Argument(["name"], metavar="JOB")
HOST: Final = click.Option(["--host"], metavar="HOST", help="For a job that runs on each host, select this one.")

job: Final = AgentGroup(
    "job",
    help="Inspect and start jobs. JOB is a name such as backup, or house.backup with its agent.",
    examples=("kv job list", "kv job run backup"),
)


@dataclass(frozen=True, slots=True)
class _Row:
    """One job on one host. `obstacle` says why it cannot run."""

    name: Path
    record: Record
    obstacle: str | None = None
    problem: str | None = None

    @property
    def state(self) -> str:
        last = self.record.last
        if self.obstacle:
            return self.obstacle
        if self.record.running:
            return "running"
        if self.problem or (last and last.problem):
            return "failed"
        return "ok" if last else "waiting"

    def cells(self, now: datetime) -> tuple[object, ...]:
        times = (self.record.started, None if self.obstacle else self.record.next)
        ages = [time and age(time, now) for time in times]
        return self.name, self.record.host or None, self.state, *ages, self.problem

    def value(self) -> Any:
        return {"job": str(self.name), "state": self.state, "problem": self.problem, **self.record.value()}


async def _rows(client: Client) -> list[_Row]:
    entries = await maps_below(client, JOBS)
    records = await maps_below(client, RECORDS)
    statuses = await maps_below(client, STATUS / ("job",))
    errors = await open_errors(client, "job")
    where = {name: entry["where"] for name, entry in entries.items() if "where" in entry}
    enabled = {name: entry["enabled"] for name, entry in entries.items() if "enabled" in entry}
    running = {path for path, status in statuses.items() if state_of(status, datetime.now(UTC)) == "running"}

    def row_of(name: Path, record_path: Path, candidates: list[Element]) -> _Row:
        """Until a host has taken the job, the error of any of the `candidates` explains why."""
        agent = name[0]
        record = Record.from_value(records.get(record_path))
        hosts = [record.host] if record.host else candidates
        problems = (nearest(errors, Path((agent, host, *name[1:]))) for host in hosts)
        obstacle = None
        if nearest(enabled, name) is False:
            obstacle = "disabled"
        elif Path((agent, record.host)) not in running:
            obstacle = "no host"
        return _Row(name, record, obstacle, next(filter(None, problems), None))

    rows = []
    for name, entry in entries.items():
        if "program" not in entry:
            continue
        hosts = [path[-1] for path in statuses if path[0] == name[0]]
        if hosts and str(nearest(where, name)).lower() == EACH:
            rows += [row_of(name, name / (host,), [host]) for host in hosts]
        else:
            rows.append(row_of(name, name, hosts))
    return rows


async def _chosen(client: Client, text: str, host: str | None) -> list[_Row]:
    rows = await _rows(client)
    name = find_named(dict.fromkeys(row.name for row in rows), text, "job")
    found = [row for row in rows if row.name == name and host in (None, row.record.host)]
    if not found:
        raise click.UsageError(f"{name} does not run on {host}")
    return found


@job.subcommand("list", examples=("kv job list",))
@listing(("JOB", "HOST", "STATE", "LAST RUN", "NEXT RUN", "PROBLEM"), empty="no jobs yet; add one below agent.job.NAME")
async def _list(console: Console) -> Rows:
    """List the jobs with their hosts, states and run times."""
    async with console.client() as client:
        return [(row.cells(datetime.now(UTC)), row.value()) for row in await _rows(client)]


def _print(console: Console, rows: list[_Row]) -> None:
    lines = []
    for row in rows:
        record = row.record
        last = row.record.last
        problem = row.problem or (last and last.problem)
        lines.append(f"{row.name} on {record.host or '-'}: {row.state}" + (f" ({problem})" if problem else ""))
        lines.append(f"runs {record.runs}, failures {record.failures}, restarts {record.restarts}")
        lines += [*last.stdout.splitlines(), *last.stderr.splitlines()] if last else []
    text = "\n".join(printable(line.expandtabs(), replacement="") for line in lines)
    console.answer([row.value() for row in rows], text)


@job.subcommand("show", examples=("kv job show backup",))
@parameters(JOB, HOST)
async def _show(console: Console, name: str, host: str | None) -> None:
    """Show the result and the output of a job's last run."""
    async with console.client() as client:
        _print(console, await _chosen(client, name, host))


async def _run_on(console: Console, client: Client, row: _Row) -> _Row:
    try:
        with console.progress() as progress:
            async with ask(client, f"job/{row.name[0]}/{row.record.host}", f"run {row.name}", {}) as parts:
                while (value := await anext(parts)) is None:
                    progress.show(f"running on {row.record.host}")
    except Failed as error:
        is_silent = error.code in ("unknown_call", "no_answer")
        raise Unreachable(row.problem if is_silent and row.problem else error.message) from None
    return _Row(row.name, Record.from_value({**value, "running": False}))


@job.subcommand("run", examples=("kv job run backup", "kv job run disk --host attic"))
@parameters(JOB, HOST)
async def _run(console: Console, name: str, host: str | None) -> int:
    """Run a job now and wait for it. The exit code is 1 if it fails. Ctrl-C ends the wait, not the job."""
    async with console.session() as session:
        with session.limit():
            rows = await _chosen(session.client, name, host)
        done = [row if row.obstacle else await _run_on(console, session.client, row) for row in rows]
    _print(console, done)
    return int(any(row.state != "ok" for row in done))
