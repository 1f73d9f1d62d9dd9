"""Starts the trial that a house's files ask for, before ``kv up`` lets any agent switch a device."""

from __future__ import annotations

from pathlib import Path as FilePath

from kvagents.framework.running.consequences import affected_by
from kvagents.framework.running.edits import Edit
from kvhouse.files.folder import files_in
from kvhouse.files.model import House
from kvhouse.planning.tree import read_tree
from kvhouse.planning.trial_records import clearing_writes
from kvhouse.trial.planning import left_without_owner
from kvnode.cli.connecting.session import CommandSession
from kvnode.cli.errors import complain
from kvnode.client import Put
from kvnode.client.points import visible
from kvnode.model.applied import RECORD, digest, hashes_in, record_with
from kvnode.model.trial import NOTICE, TRIAL


async def start_if_asked(link: CommandSession, house: House, folder: FilePath) -> None:
    """Apply the line ``trial: true`` alone, if it is newer than the last apply. Raises KvError.

    An older line is left over from a trial that has ended, and must not stop a live house at its next boot.
    """
    record = await visible(link.client, RECORD)
    trial = await visible(link.client, TRIAL)
    if TRIAL not in house.entries or record is None or (trial is not None and trial.value is not False):
        return
    if _last_edit_s(folder) < record.time.timestamp():
        complain(f"the house is live: {folder} asks for a trial, but a later apply has ended that; see kv plan")
        return
    hashes = hashes_in(record.value) | {TRIAL: digest(TRIAL, True)}
    notes = [NOTICE, *left_without_owner((await read_tree(link)).values)]
    notes += map(str, await affected_by(link.client, Edit({TRIAL: True})))
    clearing = await clearing_writes(link, {TRIAL}, house.entries)
    await link.client.batch([Put(TRIAL, True), Put(RECORD, record.value | record_with(hashes)), *clearing])
    for line in notes:
        complain(line)


def _last_edit_s(folder: FilePath) -> float:
    return max(file.stat().st_mtime for file in files_in(folder))
