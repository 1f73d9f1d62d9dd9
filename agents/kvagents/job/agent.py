"""The agent kind ``job``. One instance runs on each host, and a claim assigns each job that any host may run."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from pathlib import Path as FilePath
from typing import ClassVar, Final

import anyio

from kvagents.framework import (
    READS,
    WRITE_TIMEOUT_S,
    WRITES,
    AgentKind,
    Config,
    Link,
    Option,
    Plan,
    Role,
    Terms,
    Tie,
    Use,
    Withheld,
    checker_for,
    plan_bindings,
)
from kvagents.framework.toolbox.binding_claim import binding_claim
from kvagents.job.config import EACH, Spec, read_job
from kvagents.job.process import find_program
from kvagents.job.runner import serve
from kvnode.core.path import Path
from kvnode.model.sources import STATUS

SCHEMA: Final = "agent-job"


def _folder(text: str) -> FilePath:
    folder = FilePath(text).absolute()
    if not text or not folder.is_dir():
        raise ValueError(f"{text!r} is not a folder")
    return folder


class Job(AgentKind[Spec]):
    """Agent kind ``job``. A binding is a job."""

    kind: ClassVar[str] = "job"
    summary: ClassVar[str] = "Programs that run on a schedule, on an event, or as a service"
    role = Role.CONTROLLER
    tie = Tie.HOST
    may_write = ("@.jobs.{name}.#",)
    options: ClassVar[tuple[Option, ...]] = (
        Option("programs", "DIR", "the folder of programs that jobs may run (default: none)", _folder, local=True),
        Option("zone", "ZONE", "the time zone, such as Europe/Berlin"),
    )
    instances = "each"
    schema: ClassVar[str | None] = SCHEMA

    def plan(self, config: Config) -> Plan[Spec]:
        """The jobs of all hosts."""
        return plan_bindings(config, checker_for(SCHEMA), read_job, '{"program": "backup", "interval": "1d"}')

    def uses(self, path: Path, spec: Spec) -> Iterator[Use]:
        """A job's trigger and result. Its program may use any value."""
        if spec.when is not None:
            yield Use(path, READS, spec.when, is_needed=True)
        if spec.result is not None:
            yield Use(path, WRITES, spec.result, below=True)

    def in_trial(self, path: Path, spec: Spec) -> Withheld:
        """Run no program."""
        return Withheld("a program can do anything")

    async def run(self, path: Path, spec: Spec, link: Link) -> None:
        """Run one job whenever it is due. Unless it runs on each host, this host must hold its claim."""
        host = str(link.reporter.agent[-1])
        if not await _is_for_this_host(spec, link, host):
            link.reporter.keep_only(path, ())
            link.works(path)
            await anyio.sleep_forever()
        find_program(link.machine.options.get("programs"), spec.program)  # without it, leave the job to other hosts
        if spec.where == EACH:
            await serve(spec, link, host)
            return
        async with binding_claim(link, Terms()) as claim:
            while True:
                with anyio.move_on_after(WRITE_TIMEOUT_S):
                    await claim.until(drives=True)
                if not claim.drives:
                    link.works(path)  # the host that has the job reports its errors
                await claim.until(drives=True)
                await claim.while_it_drives(partial(serve, spec, link, host))


async def _is_for_this_host(spec: Spec, link: Link, host: str) -> bool:
    """Match `where` with this machine, or else with its node, unless another machine has that name."""
    if spec.may_run_on(host):
        return True
    if not spec.may_run_on(await link.own_node()):
        return False
    instances = await link.kv.children(STATUS / link.path[1:3])
    return not any(spec.may_run_on(str(instance.path[-1])) for instance in instances)
