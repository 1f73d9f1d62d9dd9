"""A node's part in ``kv cluster upgrade``: when the claim names it, restart into the version that is installed."""

from __future__ import annotations

import logging
import os
import sys
from collections.abc import Callable, Sequence
from typing import Any, Final

import anyio

from kvnode.codec.values import ValueCodecError, pack, unpack
from kvnode.core.change import Change
from kvnode.core.effects import Notify
from kvnode.core.path import Path
from kvnode.core.policy import read
from kvnode.core.ticks import is_volatile
from kvnode.data.system.versions import installed_version
from kvnode.data.upgrade import CLAIM, UpgradeState
from kvnode.node import acks
from kvnode.node.driver import Driver
from kvnode.node.errors import NodeError
from kvnode.service.manager import PIPE_VARIABLE

POLL_S: Final = 0.2
TRIAL_TIMEOUT_S: Final = 120.0
_KEY: Final = CLAIM.key

_log: Final = logging.getLogger(__name__)


class CannotRestart(Exception):
    """A restart would fail or lose data."""


class Upgrader:
    """Answers the upgrade claim. `restart` restarts the node, and `durable` is true if its store is on disk."""

    def __init__(self, driver: Driver, restart: Callable[[], None], *, durable: bool) -> None:
        self._driver: Final = driver
        self._restart: Final = restart
        self._durable: Final = durable
        self._name: Final = driver.replica.name
        self._own: Final = CLAIM / (self._name,)
        self._changed = anyio.Event()
        driver.on_system_notify(self._notice)

    async def run(self) -> None:
        """Take each turn once, until cancelled."""
        handled = None
        while True:
            self._changed = anyio.Event()
            claim = self._read(CLAIM)
            if claim.get("node") == self._name and claim.get("session") != handled:
                try:
                    await self._take_turn(claim)
                    handled = claim.get("session")
                except NodeError as error:  # tried again when the claim is renewed
                    _log.warning("cannot answer kv cluster upgrade", extra={"why": str(error)})
            await self._changed.wait()

    def _notice(self, changes: Sequence[Notify]) -> None:
        for change in changes:
            if change.key == _KEY:
                self._changed.set()

    async def _take_turn(self, claim: dict[str, Any]) -> None:
        await self._catch_up()
        earlier = self._read(self._own)
        if earlier.get("session") == claim.get("session"):
            if earlier.get("run") != self._run:
                await self._answer(claim, UpgradeState.RESTARTED)
                return
            if earlier.get("state") != UpgradeState.RESTARTING:
                return
        try:
            if await _version_on_disk() == installed_version() and not claim.get("force"):
                await self._answer(claim, UpgradeState.CURRENT)
                return
            await self._check_restart()
        except CannotRestart as error:
            await self._answer(claim, UpgradeState.FAILED, error=str(error))
            return
        if await self._answer(claim, UpgradeState.RESTARTING):
            _log.info("restarting for kv cluster upgrade", extra={"holder": claim.get("holder")})
            self._restart()

    @property
    def _run(self) -> str:
        return f"{self._driver.replica.session:016x}"

    async def _check_restart(self) -> None:
        if not self._durable and not self._driver.replica.reachable():
            raise CannotRestart("it keeps its values in memory and has no peer, so a restart would lose them")
        if PIPE_VARIABLE not in os.environ:  # a house starts whatever its files say
            await _trial([*own_command(), "--show-config"])

    async def _catch_up(self) -> None:
        """Wait until all members are reachable, and this node has every change that they held at that moment."""
        replica = self._driver.replica
        current = replica.acks.processes.current

        def hears_everyone() -> bool:
            others = replica.members() - {self._name}
            return replica.is_current and others <= replica.reachable() and all(map(current, others))

        await _until(hears_everyone)
        held = filter(None, map(current, replica.members() - {self._name}))
        wanted = [(inc, ticks) for peer in held for inc, ticks in peer.known.map.items() if not is_volatile(inc)]
        await _until(lambda: not any(len(ticks - replica.known[inc]) for inc, ticks in wanted))

    async def _answer(self, claim: dict[str, Any], state: UpgradeState, **more: str) -> bool:
        """Write the answer to all members. Return False if the claim was withdrawn in the meantime."""
        if self._read(CLAIM) != claim:
            return False
        value = {"session": claim.get("session"), "run": self._run, "state": str(state), "version": installed_version()}
        await self._driver.propose([Change(self._own, pack(value | more), author="node")], acks.ALL)
        return True

    def _read(self, path: Path) -> dict[str, Any]:
        replica = self._driver.replica
        try:
            reading = read(replica.tree.get(path.key), replica.policy_of(path), 0, unpack)
            return reading.value if reading is not None and isinstance(reading.value, dict) else {}
        except ValueCodecError:
            return {}


def own_command() -> list[str]:
    """Return the command line that started this process."""
    return [sys.executable, *sys.orig_argv[1:]]


def start_again() -> None:
    """Replace this process with a new one. Under systemd, return instead: it restarts the service itself."""
    if not os.environ.get("NOTIFY_SOCKET"):
        os.execv(sys.executable, own_command())  # noqa: S606  # our own command line


async def _until(condition: Callable[[], bool]) -> None:
    while not condition():  # noqa: ASYNC110  # only during an upgrade
        await anyio.sleep(POLL_S)


async def _version_on_disk() -> str:
    code = "import kvnode.building.service, importlib.metadata as m; print(m.version('kvnode'))"
    return await _trial([sys.executable, "-P", "-c", code])


async def _trial(command: Sequence[str]) -> str:
    """Run the installed code, and return its output. Raises CannotRestart."""
    try:
        with anyio.fail_after(TRIAL_TIMEOUT_S):
            done = await anyio.run_process(command, check=False)
    except OSError as error:
        raise CannotRestart(f"the installed version does not start: {str(error) or 'timed out'}") from None
    if done.returncode:
        last_line = done.stderr.decode(errors="replace").strip().rpartition("\n")[2].strip()
        raise CannotRestart(f"the installed version does not start: {last_line}")
    return done.stdout.decode(errors="replace").strip()
