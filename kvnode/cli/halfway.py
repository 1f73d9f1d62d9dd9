"""Lets a command that stops halfway say what it has done, whatever has stopped it::

    with halfway("run it again for the rest"):
        for batch in batches:
            with portion("writing", len(batch), "value"):
                await client.batch(batch)

Each :func:`step` or :func:`portion` holds one request, so it ends in one of four ways: done, not done, in doubt
because no answer has come, or unsaved because the node's disk has failed. Outside of :func:`halfway` they do nothing,
so programs can share the code of commands.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Final

from kvnode.cli.errors import Exit, complain, explain, unwrap
from kvnode.cli.termination import last_words
from kvnode.client.errors import NOT_DONE, AckTimeout, StoreUnavailable, Unavailable
from kvnode.data.text.plural import counted

AGAIN: Final = "run it again for the rest"


class _Ending(Enum):
    DONE = auto()
    NOT_DONE = auto()
    IN_DOUBT = auto()
    UNSAVED = auto()


@dataclass(slots=True)
class Work:
    """The work of a command so far. `advice` says how to finish it from here."""

    advice: str
    steps: list[str] = field(default_factory=list)
    counts: Counter[tuple[str, str]] = field(default_factory=Counter)
    """By verb and noun."""
    last: object = None
    """The last thing that has been counted."""
    in_doubt: str | None = None
    """The request that has no answer yet, or has had none."""
    unsaved: str | None = None
    """The request that has taken effect only in the node's memory."""

    def report(self) -> str | None:
        """Say how far the command has got, unless it has changed nothing."""
        done = [*self.steps, *(f"{verb} {counted(count, noun)}" for (verb, noun), count in self.counts.items())]
        clauses = []
        if done:
            clauses.append(f"after {' and '.join(done)}{'' if self.last is None else f', up to {self.last}'}")
        if self.in_doubt is not None:
            clauses.append(f"while {self.in_doubt}, which may have succeeded")
        if self.unsaved is not None:
            clauses.append(f"while {self.unsaved}, which the node has applied but not saved")
        return f"stopped {', and '.join(clauses)}; {self.advice}" if clauses else None


_work: Final[ContextVar[Work | None]] = ContextVar("work", default=None)


@contextmanager
def halfway(advice: str = AGAIN) -> Iterator[Work]:
    """Print what the block has done if it fails or is interrupted. A block within another adds to the outer one."""
    if (outer := _work.get()) is not None:
        yield outer
        return
    work = Work(advice)
    token = _work.set(work)

    def say() -> None:
        if report := work.report():
            complain(report)

    try:
        with last_words(say):
            yield work
    except BaseException:
        say()
        raise
    finally:
        _work.reset(token)


def step(doing: str) -> AbstractContextManager[None]:
    """Record a step, such as "editing the files"."""
    return _attempt(doing, lambda work: work.steps.append(doing))


def portion(verb: str, count: int, noun: str, *, last: object = None) -> AbstractContextManager[None]:
    """Record a part of a repeated step, such as "writing", 256, "value". `last` names the last of these."""

    def add(work: Work) -> None:
        work.counts[verb, noun] += count
        work.last = last

    return _attempt(f"{verb} {counted(count, noun)}", add)


def undone(doing: str) -> None:
    """Forget a step that the command has reverted."""
    work = _work.get()
    if work is not None and doing in work.steps:
        work.steps.remove(doing)


@contextmanager
def _attempt(doing: str, record: Callable[[Work], None]) -> Iterator[None]:
    work = _work.get() or Work("")
    earlier_doubt = work.in_doubt
    work.in_doubt = doing
    ending = _Ending.DONE
    try:
        yield
    except BaseException as error:
        ending = _ending_of(unwrap(error))
        raise
    finally:
        if ending is _Ending.DONE:
            record(work)
        elif ending is _Ending.UNSAVED:
            work.unsaved = doing
        if ending is not _Ending.IN_DOUBT:
            work.in_doubt = earlier_doubt


def _ending_of(error: BaseException) -> _Ending:
    if isinstance(error, Unavailable):
        return _Ending.NOT_DONE if error.outcome == NOT_DONE else _Ending.IN_DOUBT
    if isinstance(error, StoreUnavailable):
        return _Ending.UNSAVED if error.dots else _Ending.NOT_DONE
    if isinstance(error, AckTimeout) and error.fields.get("level") == "disk":
        return _Ending.UNSAVED
    if isinstance(error, OSError) and not isinstance(error, TimeoutError):
        return _Ending.NOT_DONE
    code, _ = explain(error)
    if code is Exit.ACK_TIMEOUT:
        return _Ending.DONE
    return _Ending.NOT_DONE if code in (Exit.NOT_FOUND, Exit.USAGE, Exit.REFUSED) else _Ending.IN_DOUBT
