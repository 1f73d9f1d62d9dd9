"""The doctor: examines a running node from inside or a stopped one from outside, and builds the support bundle."""

from __future__ import annotations

import json
import os
import platform
import sys
import time
from collections.abc import Callable, Mapping
from dataclasses import asdict
from typing import Any, Final

import anyio
import anyio.to_thread

from kvnode.data.clock import system_time_source
from kvnode.data.schemas import read_schema
from kvnode.data.system.redact import Redactor, is_secret_name, secret_keys
from kvnode.data.system.versions import installed_version, is_compiled
from kvnode.data.text.prometheus import render
from kvnode.node.application import HealthContributor
from kvnode.node.config.load import Settings
from kvnode.node.config.model import NodeConfig
from kvnode.node.driver import Driver, system_wall_ms
from kvnode.node.membership import Membership
from kvnode.security.identity import Identity, IdentityError
from kvnode.service.host_checks import of_port
from kvnode.service.needs import ListeningPort, ProgramNeeds
from kvnode.store.base import StoreError
from kvnode.store.lock import FileLock
from kvnode.store.sqlite import FILE_NAME
from kvnode.transport.address import Address

from . import facts, findings
from .findings import ClockFacts, Finding
from .metrics import metrics_of
from .needs import node_label

Status = Mapping[str, Any]


class Doctor:
    """Examines a running node.

    `address` is its actual listening address. `status` returns its status including clients, `compare_clocks` queries
    the peers' clocks, and `log` returns its most recent log lines. `health` adds the application's findings.
    `allows_plain` returns False once the cluster is locked.
    """

    def __init__(
        self,
        config: NodeConfig,
        driver: Driver,
        address: Address,
        *,
        health: HealthContributor,
        status: Callable[[], dict[str, Any]],
        compare_clocks: Callable[[], Any],
        log: Callable[[], list[str]] = list,
        allows_plain: Callable[[], bool] = lambda: True,
    ) -> None:
        self._allows_plain: Final = allows_plain
        self._config: Final = config
        self._driver: Final = driver
        self._address: Final = address
        self._health: Final = health
        self._status: Final = status
        self._compare_clocks: Final = compare_clocks
        self._log: Final = log

    async def examine(self, bundle: bool) -> dict[str, Any]:
        """Return the findings and, with `bundle`, the contents of a support bundle with secrets removed."""
        await self._compare_clocks()
        status = self._status()
        deletes = facts.deletes_waiting(self._driver.replica)
        found = list(findings.of_status(status))
        found += findings.of_clock(self._clock(status), self._config.limits.max_skew_ms)
        found += await self._ports()
        if self._config.data_dir is not None and not self._driver.store.hangs:
            found += findings.of_disk(await anyio.to_thread.run_sync(facts.disk_facts, self._config.data_dir))
        found += findings.of_versions(status["software"], _versions(status))
        found += self._health.findings(status)
        found += findings.of_deletes(deletes, status["tombstones"])
        if not self._allows_plain():
            found = [findings.for_secured_cluster(finding) for finding in found]
        cleaner = cleaner_of(self._config)
        answer: dict[str, Any] = {"findings": cleaner.data([asdict(finding) for finding in found])}
        if bundle:
            answer |= {
                "about": about(),
                "config": config_of(self._config),
                "status": cleaner.data(status),
                "metrics": cleaner.text(render(metrics_of(status))),
                "deletes": {"tombstones": status["tombstones"], "waiting_for": dict(deletes)},
                "log": [clean_line(line, cleaner) for line in self._log()],
            }
        return answer

    def _clock(self, status: Status) -> ClockFacts:
        skews = {row["name"]: row["skew_ms"] for row in status["peers"] if row["skew_ms"] is not None}
        return ClockFacts(self._driver.now().wall, system_time_source(), skews)

    async def _ports(self) -> list[Finding]:
        config, address = self._config, self._address
        why = await facts.probe(facts.reachable_form(address))
        is_open = config.insecure and self._allows_plain()
        listening = findings.of_listening(str(address), loopback=address.is_loopback, insecure=is_open, reachable=why)
        return list(listening)


def _would_be_open(config: NodeConfig) -> bool:
    """Return True if a stopped node will accept plain connections from the network."""
    if not config.insecure or config.data_dir is None:
        return config.insecure
    try:
        return Membership(None, config.name, Identity.load(config.data_dir)).allows_plain
    except (IdentityError, OSError):
        return False  # it does not start


def _versions(status: Status) -> dict[str, str | None]:
    return {row["name"]: row["software"] for row in status["peers"] if row["state"] == "linked"}


# -- a stopped node --------------------------------------------------------------------------------------------------


async def examine_stopped(config: NodeConfig) -> list[Finding]:
    """Examine a stopped node using its configuration: data folder, lock, port, clock and peers."""
    found = list(findings.of_clock(ClockFacts(system_wall_ms(), system_time_source(), {}), 0))
    if config.data_dir is not None:
        found += await anyio.to_thread.run_sync(_data_findings, config)
    found += await _port_findings(config)
    found += findings.of_listening(
        config.listen, loopback=config.listen_address.is_loopback, insecure=_would_be_open(config), reachable=None
    )
    whys: dict[str, str | None] = {}

    async def try_peer(address: Address) -> None:
        whys[str(address)] = await facts.probe(address)

    async with anyio.create_task_group() as tasks:
        for address in config.peer_addresses:
            if address != config.listen_address:
                tasks.start_soon(try_peer, address)
    rows = [
        {"name": "", "address": at, "state": "waiting", "lag": None, "error": why} for at, why in whys.items() if why
    ]
    return [*found, *findings.of_peers(rows)]


async def _port_findings(config: NodeConfig) -> list[Finding]:
    address = config.listen_address
    why = await facts.bindable(address)
    if why is None:
        return []
    port = ListeningPort(address.host, address.port)
    taken = [Finding(*finding) for finding in of_port(ProgramNeeds(node_label(config), [port]), port)]
    return taken or [Finding("error", "ports", f"cannot listen on {config.listen}: {why}", "give it another address")]


def _data_findings(config: NodeConfig) -> list[Finding]:
    """Check the data folder, its disk, and whether another process holds the store. Blocks."""
    folder = config.data_dir
    assert folder is not None
    if not folder.exists():
        what = f"{folder}: the folder does not exist yet"
        return [Finding("warning", "disk", what, "nothing to do: the node creates it when it first starts")]
    found = list(findings.of_disk(facts.disk_facts(folder)))
    store = folder / FILE_NAME
    if not found and store.with_name(f"{FILE_NAME}.lock").exists():  # the doctor must not create the lock file
        lock = FileLock(os.fspath(store))
        try:
            lock.acquire()
        except StoreError as err:
            found.append(Finding("error", "store", f"{err.path}: {err.what}", err.way_out))
        finally:
            lock.release()
    return found


# -- the bundle ------------------------------------------------------------------------------------------------------


def about() -> dict[str, Any]:
    """Return versions, the platform, and the names (only) of our own environment variables."""
    return {
        "kvnode": installed_version(),
        "compiled": is_compiled(),
        "python": sys.version,
        "platform": platform.platform(),
        "machine": platform.machine(),
        "variables": sorted(name for name in os.environ if name.startswith(("KVNODE_", "KV_"))),
        "time": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()),
    }


def cleaner_of(config: NodeConfig) -> Redactor:
    """Build a redactor for those secrets in the configuration and environment that are recognisable by name."""
    names = frozenset(secret_keys(read_schema("node")))
    values = [value for name, value in os.environ.items() if is_secret_name(name) and name != "PWD"]
    for key, value, _ in Settings(config, {}).rows():
        if key in names or is_secret_name(key):
            values += map(str, value) if isinstance(value, tuple) else [str(value)]
    return Redactor(names, values)


def config_of(config: NodeConfig) -> dict[str, Any]:
    """Return the settings by dotted key, with secrets redacted."""
    cleaner = cleaner_of(config)
    return {key: cleaner.data(value, key) for key, value, _ in Settings(config, {}).rows()}


def clean_line(line: str, cleaner: Redactor) -> Any:
    """Redact a log line. JSON lines are parsed so that fields can be recognised by name."""
    try:
        record = json.loads(line)
    except ValueError:
        return cleaner.text(line)
    return cleaner.data(record)
