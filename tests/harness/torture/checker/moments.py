"""Each listing, dump and sum of a counter shows one moment between two batches (docs/explanation/promises.md)."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from tests.harness.torture.history import LEDGER_TOTAL, SUMS, TRANSFERS, Added, Counted, Fault, Listed, Record

from .laws import Violation


def reads_show_one_moment(records: Sequence[Record]) -> Iterator[Violation]:
    """Check the ledgers, and the counters that nodes fold. Report the first fault of each kind of read on a node."""
    reported: set[tuple[str, str]] = set()
    for violation in (*_ledgers_balance(records), *_totals_are_whole(records)):
        if (violation.law, violation.where) not in reported:
            reported.add((violation.law, violation.where))
            yield violation


@dataclass
class _Ledger:
    amounts: list[int] = field(default_factory=list)
    shares: list[int] = field(default_factory=list)
    items: int = 0

    def fault(self, *, is_only_sum: bool) -> str:
        if sum(self.shares) != LEDGER_TOTAL:
            return f"its counter is {sum(self.shares)}"
        if is_only_sum:
            return ""
        if sum(self.amounts) != LEDGER_TOTAL:
            return f"its amounts are {self.amounts}"
        return "" if self.items == 1 else f"its item is there {self.items} times"


def _ledgers_balance(records: Sequence[Record]) -> Iterator[Violation]:
    """A ledger is absent, or has its whole total and its one item.

    A node that is catching up gets paths, not batches, so only the folds of its counters are checked meanwhile.
    """
    for read in records:
        if not isinstance(read, Listed) or read.is_behind:
            continue
        ledgers: dict[str, _Ledger] = defaultdict(_Ledger)
        for path, value in read.rows:
            _, name, *rest = path.removeprefix(f"{TRANSFERS}.").split(".")
            if path.startswith(f"{SUMS}."):
                ledgers[name].shares.append(value)
            elif rest == ["amount"]:
                ledgers[name].amounts.append(value)
            else:
                ledgers[name].items += 1
        for name, ledger in ledgers.items():
            if fault := ledger.fault(is_only_sum=read.how == "sums"):
                yield Violation("torn", f"{read.how} on {read.node}", f"ledger {name} at {read.at}: {fault}")


def _totals_are_whole(records: Sequence[Record]) -> Iterator[Violation]:
    """No read counts an addition twice, or lacks one that its node has stored, or has shown since it started."""
    since: dict[tuple[str, str], dict[int, int]] = defaultdict(dict)
    """By node and counter, the time from which each digit must show."""
    stored: dict[tuple[str, str], dict[int, int]] = defaultdict(dict)
    """Those of them that outlast a restart."""
    started: Counter[str] = Counter()
    for record in records:
        match record:
            case Added(outcome="ok", is_on_disk=True):
                since[record.node, record.path].setdefault(record.digit, record.at)
                stored[record.node, record.path][record.digit] = record.at
            case Fault(what="start" | "restore" | "new disk", node=node):
                started[node] = record.at
                for key in [key for key in since if key[0] == node]:
                    if record.what != "start":
                        stored[key].clear()
                    since[key] = dict(stored[key])
            case Counted(code="", node=node, path=path):
                digits = dict(enumerate(int(digit, 16) for digit in reversed(record.total)))
                yield from _faults_of_total(record, digits, since[node, path])
                if record.start > started[node]:  # or the previous run may have answered
                    since[node, path] = {digit: record.at for digit in digits if digits[digit]} | since[node, path]


def _faults_of_total(read: Counted, digits: dict[int, int], since: dict[int, int]) -> Iterator[Violation]:
    subject = f"{read.path} on {read.node}"
    if twice := [digit for digit, times in digits.items() if times > 1]:
        yield Violation("counter", subject, f"at {read.at} it counts {len(twice)} additions more than once")
    if lacking := [digit for digit, time in since.items() if time < read.start and not digits.get(digit)]:
        yield Violation("counter", subject, f"at {read.at} it lacks {len(lacking)} additions that the node had")
