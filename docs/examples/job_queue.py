"""A job queue. If a worker dies, its lock ends and another repeats the job. Point all workers at one node.

Usage:
    python job_queue.py NODE work
    python job_queue.py NODE submit TEXT
"""

import secrets
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

from kvnode.client import Del, LockLost, NotFound, Put, Refused, Unavailable, sync

LOCK_TTL_S = 10
RESULT_TTL_S = 3600


@dataclass
class Job:
    """The input of a piece of work."""

    text: str


def submit(kv: sync.SyncClient, job: Job) -> str:
    """Queue a job, and wait for its result. Names sort by time, so the oldest job comes first."""
    name = f"{time.time_ns()}-{secrets.token_hex(4)}"
    kv.set(("jobs", "waiting", name), job)
    result = kv.wait_for(("results", name))
    kv.delete(result.path)
    return str(result.value)


def attempt(kv: sync.SyncClient, name: str | int, handle: Callable[[Job], str]) -> None:
    """Do a job, unless another worker has it or has finished it."""
    try:
        with suppress(NotFound, LockLost), kv.lock(("jobs", "taken", name), ttl=LOCK_TTL_S, wait=0):
            job = kv.get(("jobs", "waiting", name), type=Job)
            result = Put(("results", name), handle(job.value), ttl=RESULT_TTL_S)
            kv.batch([Del(job.path, expect=job), result])
    except Refused as error:
        if error.code not in ("contended", "cas_failed"):
            raise


def work(kv: sync.SyncClient, handle: Callable[[Job], str]) -> None:
    """Try the waiting jobs, and then each that arrives or loses its worker."""
    with kv.mirror("jobs", depth=2) as jobs:
        names = [path[-1] for path in jobs.paths()]
        while True:
            with suppress(Unavailable):  # try the same jobs again until the node is back
                for name in names:
                    if ("jobs", "waiting", name) in jobs:
                        attempt(kv, name, handle)
                names = [next(jobs).path[-1]]


if __name__ == "__main__":
    with suppress(KeyboardInterrupt):
        match sys.argv[1:]:
            case [node, "work"]:
                work(sync.connect(node), lambda job: job.text.upper())
            case [node, "submit", text]:
                print(submit(sync.connect(node), Job(text)))
            case _:
                sys.exit(__doc__)
