"""How a host says that it has followed an apply, and how others wait for that.

A host is ready when its agents have declared their points; until then, ``kv set`` would overwrite a reading. Agents
declare points before they open a device, so a dead device delays nothing. The host then names the record that it has
acted on::

    @.house.hosts.attic    {"record": "attic:17", "agents": ["knx/house", "rules/house"]}
"""

from __future__ import annotations

import os
from collections.abc import Collection, Mapping
from contextlib import suppress
from typing import Any, Final

import anyio

from kvagents.cal.partings import end_matches, from_status, obsolete_memos
from kvagents.framework.running.declarations import PendingPoints
from kvagents.framework.toolbox.left_outputs import OF_ALL_AGENTS
from kvhouse.host.hosts import root_of
from kvhouse.host.lineup import Lineup
from kvnode.cli.errors import complain
from kvnode.client import Client, Del, KvError, Put, Reading, connect
from kvnode.client.house import how_to_apply_files, how_to_update_files
from kvnode.client.points import visible
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.data.errors import ERRORS, ErrorBook, ErrorRecord
from kvnode.model.applied import RECORD
from kvnode.model.hosts import CLAIMS
from kvnode.model.own_files import OwnFiles
from kvnode.model.sources import MATCHES, STATUS, Source

PATIENCE_S: Final = 10.0
FOLLOW_S: Final = 45.0
"""The time that a host gets to follow an apply. A program may take 30 s to stop."""
POLL_S: Final = 0.05
HOSTS: Final = RECORD / "hosts"
FILES: Final = Path(("files",))
"""The path of the error for a mistake in a host's files."""
OPTIONS: Final = Path(("options",))
OTHERS_S: Final = 20.0
"""The time that ``kv apply`` waits for the other hosts."""


async def wait_for_points(
    socket: str, points: Mapping[str, Mapping[Path, Source]], pids: Mapping[str, int | None]
) -> None:
    """Return once the points of each agent are declared, or after PATIENCE_S with a warning.

    An agent in `pids` is awaited only while that process lives.
    """
    pending = PendingPoints({path: source for own in points.values() for path, source in own.items()})
    late: list[str] = []

    async def watch_processes() -> None:
        while True:
            awaited = {source.agent for source in pending.points.values()}
            late[:] = [agent for agent in sorted(awaited) if agent not in pids or _lives(pids[agent])]
            if not late:
                tasks.cancel_scope.cancel()
            await anyio.sleep(POLL_S)

    with anyio.move_on_after(PATIENCE_S):
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(watch_processes)
            try:
                async with connect(f"unix:{socket}", patient=True) as client:
                    await pending.wait(client)
            except* KvError:
                pass  # the node's own messages say why
            tasks.cancel_scope.cancel()
        return
    complain(f"the values of {', '.join(late)} take no commands yet; see kv agent status")


def _lives(pid: int | None) -> bool:
    if pid is None:
        return False
    try:
        os.kill(pid, 0)
    except OSError as error:
        return isinstance(error, PermissionError)  # it runs as another user
    return True


async def wait_for_record(client: Client, peers: Collection[str]) -> None:
    """Give a host that has just joined some time to receive the house from its `peers`, and warn if it has not."""
    with anyio.move_on_after(PATIENCE_S):
        while await visible(client, RECORD) is None:  # noqa: ASYNC110  # once in a host's life
            await anyio.sleep(POLL_S)
        return
    if peers:
        remedy = f"check that a host is up at {' or '.join(peers)}, and that no firewall is in the way"
    else:
        remedy = 'its invitation names no address, so give it one in the files: node: {peer: "HOST:27590"}'
    complain(f"{client.node} has not received the house yet; {remedy}")


async def acknowledgement(client: Client, host: str) -> dict[str, Any] | None:
    """Return what a host has last acted on, or None if ``kv up`` does not run it."""
    found = await visible(client, HOSTS / (host,))
    return found.value if found is not None and isinstance(found.value, dict) else None


async def is_followed(client: Client, host: str) -> bool:
    """Return True if a host has acted on the last apply."""
    record, followed = await visible(client, RECORD), await acknowledgement(client, host)
    return followed is not None and followed.get("record") == (record and str(record.dot))


async def _until_followed(client: Client, host: str) -> None:
    """Wait for :func:`is_followed`. The record lists every entry, so it is too large to poll. Raises KvError."""
    async with client.follow([RECORD, HOSTS / (host,)], events=False) as changes:
        await changes.take()
        while not await is_followed(client, host):
            await changes.take()


async def wait_for_host(client: Client, before: Mapping[str, Any]) -> None:
    """Wait until the client's host has followed an apply, and say what it has started and stopped."""
    host = client.node
    with anyio.move_on_after(FOLLOW_S):
        while True:
            with suppress(KvError):  # new options restart the node
                await _until_followed(client, host)
                old = set(before["agents"])
                new = set((await acknowledgement(client, host) or before)["agents"])
                for verb, names in (("started", new - old), ("stopped", old - new)):
                    if names:
                        complain(f"{verb} {', '.join(sorted(names))} on {host}")
                return
            await anyio.sleep(POLL_S)
    complain(f"the files are applied, but {host} has not picked them up yet; see the output of kv up")


async def report_hosts(client: Client, hosts: Collection[str]) -> None:
    """Wait for the other hosts that can be reached to follow an apply, and say what keeps any host from agreeing."""
    running = [host for host in hosts if await acknowledgement(client, host) is not None]
    peers = (await client.status()).get("peers", ())
    reachable = {client.node, *(peer["name"] for peer in peers if peer.get("reachable"))}
    with anyio.move_on_after(OTHERS_S):
        for host in reachable.intersection(running) - {client.node}:
            await _until_followed(client, host)
    for host in running:
        if not await is_followed(client, host):
            if host != client.node:
                complain(f"{host} has not picked up the changes yet; check it later with kv doctor")
            continue
        async with client.tree(ERRORS / ("house", host)) as rows:
            async for row in rows:
                if (error := ErrorRecord.from_value(row.value)) is not None and error.is_open:
                    complain(f"warning: {error.message if host in error.message else f'{host}: {error.message}'}")
        files = OwnFiles.in_report(await acknowledgement(client, host))
        if files is OwnFiles.AHEAD:
            complain(f"the files on {host} have further edits; {await how_to_apply_files(client, host)}")
        elif files is OwnFiles.BEHIND:
            how = await how_to_update_files(client, host)
            complain(f"{host} has the changes, but its own copy of the files differs; {how}")


async def acknowledge(
    programs: Lineup,
    record: Reading | None,
    mistakes: Mapping[Path, str],
    files: OwnFiles | None = None,
    *,
    has_read: bool,
) -> None:
    """Say which record a host has acted on, and keep an open error for each mistake.

    Unless the host `has_read` its files in this round, their error stays as it is. `files` is None if their state
    is not known.
    """
    book, now = ErrorBook(Path(("house", programs.host))), SYSTEM.now()
    async with connect(f"unix:{programs.socket}", author="kv up", patient=True) as client:
        async with client.tree(book.top) as rows:
            async for row in rows:
                book.adopt(row.path, row.value)
        for path in book.paths():
            if path not in mistakes and (has_read or path != FILES):
                book.works(path, now)
        for path, message in mistakes.items():
            book.fail(path, "config", message, now)
        changed = {book.place(path): value for path, value in book.take_changed().items()}
        writes = [Del(path) if value is None else Put(path, value) for path, value in changed.items()]
        agents = sorted(name for name, one in programs.programs.items() if one.name)
        before = await acknowledgement(client, programs.host)
        followed: dict[str, Any] = {"record": record and str(record.dot), "agents": agents}
        followed |= (files or OwnFiles.in_report(before)).for_report()
        if followed != before:
            writes.append(Put(HOSTS / (programs.host,), followed))
        if writes:
            await client.batch(writes, idempotent=True)


async def forget_removed(programs: Lineup, roots: Collection[Path]) -> None:
    """Delete the reports of the agents that a host has run, unless they are still among the house's `roots`.

    A removed agent loses its rights before it stops, so it cannot say so itself. The errors that name the outputs which
    it has left stay open.
    """
    async with connect(f"unix:{programs.socket}", author="kv up", patient=True) as client:
        before = await acknowledgement(client, programs.host) or {"agents": []}
        removed = [root for root in map(root_of, before["agents"]) if root not in roots]
        for root in removed:
            await _end_matches(client, root)
        for top in (place / root[1:] for root in removed for place in (STATUS, ERRORS, CLAIMS)):
            async with client.tree(top) as rows:
                if reports := [Del(row.path) async for row in rows if not OF_ALL_AGENTS.matches(row.path)]:
                    await client.batch(reports, idempotent=True)


async def _end_matches(client: Client, root: Path) -> None:
    """End what the calendars of a removed agent have begun, in case it was stopped before it could."""
    status = await visible(client, STATUS / root[1:])
    matches = from_status(status.value.get(MATCHES)) if status is not None and isinstance(status.value, dict) else []
    await end_matches(client, matches, ())
    if memos := obsolete_memos(matches, ()):
        await client.batch([Del(memo) for memo in memos], idempotent=True)
