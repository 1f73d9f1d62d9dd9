"""Read the inventory from a node, and change it in one atomic batch."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final, Generic, NamedTuple, TypeVar

from kvagents.inv.check import Conflicts
from kvagents.inv.edit import Draft
from kvagents.inv.fields import INV, InventoryError
from kvagents.inv.model import Finding, Inventory
from kvnode.client import ABSENT, CasFailed, Client, Del, Put, Reading

ATTEMPTS: Final = 50
T = TypeVar("T")


class Snapshot:
    """The inventory at one moment, with the versions it was read from."""

    def __init__(self, readings: Iterable[Reading]) -> None:
        self.readings = {one.path: one for one in readings}
        self.inventory = Inventory({path: one.value for path, one in self.readings.items()})
        self.conflicts: Conflicts = {
            path: [sibling.value for sibling in one.siblings if not sibling.deleted]
            for path, one in self.readings.items()
            if one.conflict
        }


class EditResult(NamedTuple, Generic[T]):
    """The return value of an edit, the inventory after it, its new warnings, and its writes."""

    result: T
    inventory: Inventory
    warnings: list[Finding]
    writes: list[Put | Del]


async def load(kv: Client) -> Snapshot:
    """Read all entries."""
    async with kv.tree(INV) as rows:
        return Snapshot([row async for row in rows])


async def change(kv: Client, edit: Callable[[Draft], T], *, dry_run: bool = False) -> EditResult[T]:
    """Apply `edit`. If another client wrote one of the same entries meanwhile, start over."""
    for _ in range(ATTEMPTS):
        snapshot = await load(kv)
        draft = Draft(snapshot.inventory, snapshot.conflicts)
        outcome = EditResult(edit(draft), *draft.finish(), [])
        for path in draft.changed():
            expect = snapshot.readings[path].dots if path in snapshot.readings else ABSENT
            write = Put(path, draft.entries[path], expect) if path in draft.entries else Del(path, expect)
            outcome.writes.append(write)
        try:
            if not dry_run:
                await kv.batch(outcome.writes)
        except CasFailed:
            continue
        return outcome
    raise InventoryError("other clients keep changing the same entries; try again")
