"""A job as it is configured. Pure."""

from __future__ import annotations

import math
import re
from dataclasses import dataclass
from typing import Final

from kvagents.framework import AttributeProblem, Config, read_path
from kvagents.framework.planning.moments import Moment, Place
from kvagents.framework.planning.time_attributes import read_place, read_seconds, read_times
from kvnode.core.path import Path
from kvnode.data.text.host_port import names_host

ANY: Final = "any"
EACH: Final = "each"
_FILE_NAME: Final = re.compile(r"\w[\w.+-]*")


@dataclass(frozen=True, slots=True)
class Spec:
    """A job. `where` is ``any``, ``each`` or a host name in lower case. A service restarts whenever it exits."""

    program: str
    args: tuple[str, ...]
    where: str
    at: tuple[tuple[str, Moment], ...]
    interval_s: float
    when: Path | None
    is_service: bool
    retries: int
    timeout_s: float
    late_s: float
    result: Path | None
    place: Place

    def may_run_on(self, host: str) -> bool:
        """Return whether `where` includes this host, by its full name or its first label."""
        return self.where in (ANY, EACH) or names_host(self.where, host)


def read_job(config: Config, path: Path) -> Spec | None:
    """The job at `path`; None for an entry that only holds shared attributes. Raises AttributeProblem."""
    if "program" not in config.own(path):
        if path != config.root and not config.has_below(path):
            raise AttributeProblem("program", "a job needs the name of a program, such as backup.sh")
        return None
    attributes = config.inherited(path)
    if not _FILE_NAME.fullmatch(attributes["program"]):
        raise AttributeProblem("program", "expected a file name in the --programs folder, without a path or arguments")
    at = tuple(read_times(attributes, "at"))
    is_service = attributes.get("service", False)
    spec = Spec(
        program=attributes["program"],
        args=tuple(map(str, attributes.get("args", ()))),
        where=attributes.get("where", ANY).lower(),
        at=at,
        interval_s=read_seconds(attributes, "interval"),
        when=read_path(config, path, "when"),
        is_service=is_service,
        retries=attributes.get("retries", 0),
        timeout_s=read_seconds(attributes, "timeout", 0 if is_service else 3600) or math.inf,
        late_s=read_seconds(attributes, "late", 3600),
        result=read_path(config, path, "result"),
        place=read_place(attributes, needs_zone=bool(at)),
    )
    if any("\0" in word for word in spec.args):
        raise AttributeProblem("args", "an argument cannot contain a NUL character")
    if any(moment.needs_sun for _, moment in at):
        raise AttributeProblem("at", "expected a fixed time; for the sun, let a rule send an event and use when")
    if "interval" in attributes and spec.interval_s < 1:
        raise AttributeProblem("interval", "must be at least 1 s")
    if is_service and (at or spec.interval_s or spec.when):
        raise AttributeProblem("service", "a service runs all the time: remove at, interval and when")
    if spec.result is not None and spec.result == spec.when:
        raise AttributeProblem(
            "result", "the job would trigger itself; write its result to another path, such as home.backup.result"
        )
    return spec
