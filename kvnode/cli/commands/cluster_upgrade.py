"""``kv cluster upgrade``: restart the nodes one at a time. Their part is :mod:`kvnode.node.upkeep.upgrade`."""

from __future__ import annotations

import os
import secrets
from collections.abc import Sequence
from contextlib import suppress
from typing import Any, Final

import anyio
import asyncclick as click

from kvnode.cli.arguments.durations import Seconds
from kvnode.cli.command import command
from kvnode.cli.commands.cluster_upgrade_containers import (
    ContainerUpgrade,
    is_node_running,
    own_containers,
    steps_by_hand,
)
from kvnode.cli.connecting.session import CommandSession
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit, complain
from kvnode.cli.trust.admin import own_label
from kvnode.client import ABSENT, CasFailed, Del, KvError, NotFound, Unavailable
from kvnode.client.leases import keep_renewing
from kvnode.data.system.wakeup import Wakeup
from kvnode.data.upgrade import CLAIM, UpgradeState

LEASE_S: Final = 60.0
RENEW_S: Final = 5.0
POLL_S: Final = 0.2
_STDERR: Final = 2
_COLUMNS: Final = {"NODE": "node", "BEFORE": "before", "AFTER": "after", "STATE": "state"}


@command(
    "upgrade",
    examples=(
        "kv cluster upgrade",
        "kv cluster upgrade cellar --force",
        "kv cluster upgrade --run 'ssh root@$NODE apt-get install -y ./kvnode.deb'",
    ),
)
@click.argument("names", metavar="[NAME]...", nargs=-1)
@click.option("--run", "script", metavar="COMMAND", help="Run this shell command here first, for each $NODE.")
@click.option("--force", is_flag=True, help="Restart even if the version is the same.")
@click.option(
    "--wait",
    type=Seconds(min=0, min_open=True),
    default=600,
    metavar="DURATION",
    help="How long each node may take to come back (default 600).",
)
@click.option("--dry-run", is_flag=True, help="List the nodes in order, and change nothing.")
async def upgrade(
    console: Console, names: tuple[str, ...], script: str | None, force: bool, wait: float, dry_run: bool
) -> None:
    """Restart all nodes, or those named, one at a time into the version that is installed on their hosts.

    Install the new version first, or let --run do it. Each node checks that the new version loads and accepts its
    settings, restarts, and catches up before the next one begins. The command stops at the first node that fails. Nodes
    that already run their installed version are skipped, so it is safe to run again.

    On a machine with containers, it upgrades those instead, unless you name other nodes or give --run. First unpack the
    new Compose files, or pull the clone. It backs up, pulls or builds the image, stops the containers in order, starts
    them, and checks them. If the pull or the build fails, nothing is stopped. --force also goes on without a backup if
    the node does not start.
    """
    installer = own_containers(console, names) if script is None else None
    if installer is None:
        await _roll_out(console, names, script, force=force, wait=wait, dry_run=dry_run)
    elif steps := steps_by_hand(installer):
        if is_node_running():
            await _roll_out(console, names, script, force=force, wait=wait, dry_run=dry_run)
        complain("\n".join(["this machine's containers are not upgraded", *(f"next: {step}" for step in steps)]))
    else:
        row = await ContainerUpgrade(console, installer, force=force, wait_s=wait).run(dry_run=dry_run)
        console.show(_COLUMNS, [row])


async def _roll_out(
    console: Console, names: Sequence[str], script: str | None, *, force: bool, wait: float, dry_run: bool
) -> None:
    async with console.session() as link:
        with link.limit():
            versions = _plan(await link.client.status(), names)
        answers = {name: {"state": "planned"} for name in versions}
        if not dry_run:
            answers = await Rollout(link, force=force, wait_s=wait).run(list(versions), script)
    rows = [
        {"node": name, "before": versions[name], "after": answer.get("version"), "state": answer["state"]}
        for name, answer in answers.items()
    ]
    console.show(_COLUMNS, rows)


def _plan(status: dict[str, Any], names: Sequence[str]) -> dict[str, str | None]:
    """Return the nodes in upgrade order, with their versions. The connected node goes last."""
    if "members" not in status:
        raise CliError("only an operator can upgrade the cluster", Exit.REFUSED)
    peers = [peer for peer in status["peers"] if peer.get("reachable") or peer["state"] == "linked"]
    versions = {peer["name"]: peer.get("software") for peer in peers}
    versions[status["node"]] = status.get("software")
    members = sorted({*status["members"], status["node"]}, key=lambda name: (name == status["node"], name))
    if unknown := [name for name in names if name not in members]:
        raise CliError(f"there is no node {unknown[0]!r}; the cluster has {', '.join(members)}", Exit.NOT_FOUND)
    if away := [name for name in members if name not in versions]:
        raise CliError(f"cannot reach {', '.join(away)}; bring it back, or use kv node retire", Exit.UNREACHABLE)
    return {name: versions[name] for name in names or members}


class Rollout:
    """Holds the upgrade claim and passes the turn from node to node. The claim expires if this process dies."""

    def __init__(self, link: CommandSession, *, force: bool, wait_s: float) -> None:
        self._kv: Final = link.client
        self._timeout_s: Final = link.timeout_s
        self._wait_s: Final = wait_s
        self._session: Final = secrets.token_hex(8)
        self._claim: dict[str, Any] = {"holder": own_label(), "session": self._session, "force": force, "node": None}
        self._renew_now: Final = Wakeup()

    async def run(self, names: Sequence[str], script: str | None) -> dict[str, dict[str, Any]]:
        """Return each node's answer. Raises CliError at the first node that fails."""
        answers = {}
        try:
            with suppress(CasFailed):
                await self._kv.set(CLAIM, self._claim, expect=ABSENT, ttl=LEASE_S, ack="all", timeout=self._timeout_s)
            await self._check_claim()
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(keep_renewing, self._renew, RENEW_S, self._renew_now)
                for number, name in enumerate(names, start=1):
                    complain(f"upgrading {name} ({number} of {len(names)})")
                    if script:
                        await _run_script(script, name)
                    answers[name] = await self._turn(name)
                tasks.cancel_scope.cancel()
        finally:
            with anyio.move_on_after(self._timeout_s, shield=True), suppress(KvError, CliError):
                await self._check_claim()
                await self._kv.batch([Del(CLAIM), *(Del(CLAIM / (name,)) for name in names)])
        return answers

    async def _check_claim(self) -> None:
        """Raise CliError if someone else has a claim, even one made at the same moment on another node."""
        with suppress(NotFound):
            for sibling in (await self._kv.get(CLAIM)).siblings:
                claim = sibling.value if isinstance(sibling.value, dict) else {}
                if not sibling.deleted and claim.get("session") != self._session:
                    holder = claim.get("holder", "someone else")
                    hint = f"if that command has died, its claim expires within {LEASE_S:g} s"
                    raise CliError(f"{holder} is already upgrading the cluster; {hint}", Exit.REFUSED)

    async def _renew(self) -> None:
        await self._check_claim()
        await self._kv.set(CLAIM, self._claim, ttl=LEASE_S)

    async def _turn(self, name: str) -> dict[str, Any]:
        self._claim = self._claim | {"node": name}
        self._renew_now.set()
        with anyio.move_on_after(self._wait_s):
            while True:
                answer = await self._answer(name)
                if answer.get("state") in (UpgradeState.CURRENT, UpgradeState.RESTARTED):
                    return answer
                if answer.get("state") == UpgradeState.FAILED:
                    raise CliError(f"{name} was not restarted: {answer.get('error')}", Exit.REFUSED)
                await anyio.sleep(POLL_S)
        message = f"{name} was not ready within {self._wait_s:g} s; check its log. The nodes after it are unchanged"
        raise CliError(message, Exit.UNREACHABLE)

    async def _answer(self, name: str) -> dict[str, Any]:
        with suppress(NotFound, Unavailable):
            value = (await self._kv.get(CLAIM / (name,))).value
            if isinstance(value, dict) and value.get("session") == self._session:
                return value
        return {}


async def _run_script(script: str, name: str) -> None:
    done = await anyio.run_process(script, env=os.environ | {"NODE": name}, stdout=_STDERR, stderr=None, check=False)
    if done.returncode:
        raise CliError(f"--run failed for {name} with exit code {done.returncode}. The nodes after it are unchanged")
