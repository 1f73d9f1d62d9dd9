"""Finds out what an apply will restart, by describing each host's programs as its steward will.

For the host on this machine, that is the lineup that runs, and the one that its own set-up makes next. The files and
secrets of other hosts cannot be read from here, so their lineups come from the last record and the next one.
"""

from __future__ import annotations

import os
from collections.abc import Collection, Mapping
from contextlib import suppress
from pathlib import Path as FilePath
from typing import Any, Final

from kvagents.framework.errors import Failed
from kvagents.framework.running.secret_readers import Concerned, concerned_by
from kvagents.framework.running.survey import survey, without_rules
from kvhouse.files.model import House
from kvhouse.host import agreeing, founding
from kvhouse.host.hosts import Layout, Settings, lineup, name_of, root_of
from kvhouse.host.inheritance import inheritance_in
from kvhouse.host.lineup import Lineup, Request, lineup_file, read_lineup
from kvhouse.planning import applying, restarts, roster
from kvhouse.planning.applying import ApplyPlan
from kvhouse.planning.restarts import Agents, Restart
from kvhouse.planning.tree import rows_below
from kvhouse.runtime import readiness
from kvhouse.runtime.host_setup import HostSetup, may_share
from kvnode.cli.connecting.session import CommandSession
from kvnode.cli.errors import CliError
from kvnode.client import KvError, Reading
from kvnode.core.path import Path
from kvnode.model.sources import SIMULATED, STATUS
from kvnode.model.trial import HouseTrial


def own_host(link: CommandSession) -> tuple[Layout, Settings] | None:
    """Return the layout and the saved settings of the host, if ``kv up`` runs the node of `link` on this machine."""
    for user in (True, False):
        layout = Layout.of(link.client.node, os.environ, user=user)
        if link.address == f"unix:{layout.socket}" and (saved := Settings.read(layout.settings)) is not None:
            return layout, saved
    return None


async def foresee_restarts(link: CommandSession, plan: ApplyPlan, folder: FilePath) -> list[Restart]:
    """Return what restarts if the plan for the house in `folder` is applied."""
    statuses = await rows_below(link, STATUS)
    foresight = _Foresight(plan, folder, own_host(link), statuses)
    foreseen = []
    is_simulated = any(isinstance(row.value, dict) and row.value.get(SIMULATED) for row in statuses.values())
    if not is_simulated:  # a simulation takes no options
        for path, report in (await rows_below(link, readiness.HOSTS)).items():
            if isinstance(report.value, dict):
                foreseen += foresight.on_host(str(path[-1]), report.value.get("agents", ()))
    for root in sorted(foresight.before.survey.plans, key=lambda root: root.key):
        name = name_of(root)
        hosts = foresight.hosts_of(name)
        if not hosts or any(restart.program == name and restart.host in hosts for restart in foreseen):
            continue
        concerned = Concerned(is_whole_agent=False) if is_simulated else await foresight.ask_about_secrets(link, root)
        if concerned.is_whole_agent:
            foreseen += [Restart(name, foresight.before.devices(root), host) for host in sorted(hosts)]
        else:
            foreseen += restarts.of_bindings(root, foresight.before, foresight.after, concerned.bindings)
    return foreseen


class _Foresight:
    """The house before and after an apply. `own` is the host on this machine."""

    def __init__(
        self, plan: ApplyPlan, folder: FilePath, own: tuple[Layout, Settings] | None, statuses: Mapping[Path, Reading]
    ) -> None:
        self._plan: Final = plan
        self._folder: Final = folder
        self._own: Final = own
        self._statuses: Final = statuses
        self._record: Final = roster.hosts_record(plan.checked.house)
        values = plan.tree.values
        edit = plan.edit
        edited = {path: value for path, value in values.items() if path not in edit.deleted} | dict(edit.written)
        placed = [root_of(name) for names in (plan.tree.placement or {}).values() for name in names]
        surveyed = plan.checked.survey
        if edit.paths:
            surveyed = survey(without_rules(values), placed, earlier=surveyed)
        self.before: Final = Agents(surveyed, HouseTrial.of(values))
        self.after: Final = Agents(plan.checked.survey, HouseTrial.of(edited))
        self._own_files: Final = None if own is None else self._files_in(FilePath(own[1].folder))

    def _files_in(self, folder: FilePath) -> House | None:
        """Return the files that the own host reads at an apply, even if another folder is applied."""
        if folder.resolve() == self._folder.resolve():
            return self._plan.checked.house
        with suppress(CliError):  # then the host keeps its settings
            return applying.load(folder)
        return None

    def hosts_of(self, agent: str) -> set[str]:
        """Return the hosts on which an agent is active, and not a standby."""
        top = STATUS / root_of(agent)[1:]
        return {row.node for path, row in self._statuses.items() if path.is_below(top)}

    def on_host(self, host: str, agents: Collection[str]) -> list[Restart]:
        """Return the restarts of the programs of a host that runs these `agents`."""
        had = _placed_on(host, self._plan.tree.placement or {}, agents)  # a host that is down has missed applies
        remaining = [name for name in agents if root_of(name) in self.after.survey.plans]
        staying = _placed_on(host, self._record["hosts"], remaining)
        lineups = self._own_lineups(host, staying) or self._recorded_lineups(host, had, staying)
        if lineups is None:
            return []
        active = [name for name in agents if host in self.hosts_of(name)]
        return restarts.of_programs(*lineups, self.before, self.after, active)

    def _own_lineups(self, host: str, staying: Collection[str]) -> tuple[Lineup, Lineup] | None:
        if self._own is None or self._own[0].name != host:
            return None
        layout, saved = self._own
        running = read_lineup(lineup_file(layout.socket))
        if running is None:
            return None
        has_free_ports = lineup(saved.in_force(), layout, ()).listeners != running.listeners
        request = Request(FilePath(saved.folder), host, free_ports=has_free_ports, user=layout.places.user)
        setup = HostSetup(request, running)
        setup.foresee(self._own_files, self._record)
        return running, setup.lineup(staying, _light(self.after, staying))

    def _recorded_lineups(
        self, host: str, agents: Collection[str], staying: Collection[str]
    ) -> tuple[Lineup, Lineup] | None:
        old = _settings_in(self._plan.recorded, host)
        if old is None:
            return None
        new = _settings_in(self._record, host) or old
        layout = Layout.of(host, os.environ)
        running = lineup(old, layout, agents, _light(self.before, agents))
        return running, lineup(new, layout, staying, running.still_shared(_light(self.after, staying)))

    async def ask_about_secrets(self, link: CommandSession, root: Path) -> Concerned:
        """Return the parts of a running agent that restart for its new secrets."""
        names = self._changed_secrets(root)
        if names is not None and not names:
            return Concerned(is_whole_agent=False)
        try:
            return await concerned_by(link.client, name_of(root), names)
        except (Failed, KvError):  # such as an agent of 2.0.0, which restarts as a whole
            return Concerned(is_whole_agent=True)

    def _changed_secrets(self, root: Path) -> set[str] | None:
        """Return the names of an agent's secrets that change. With None, it is only known that some do."""
        house = self._own_files
        if self._own is not None and house is not None:
            layout, saved = self._own
            if layout.name in house.hosts and root in house.hosts[layout.name].agents:
                with suppress(CliError):  # then the host keeps its secrets
                    return founding.changed_secrets(FilePath(saved.folder), house, layout, root)
                return set()
        is_changed = agreeing.has_other_secrets(self._folder, self._plan.checked.house, self._plan.recorded, root)
        return None if is_changed else set()


def _placed_on(host: str, placement: Mapping[str, list[str]], running: Collection[str]) -> list[str]:
    """Return the agents that an apply gives a host, with the `running` ones that only the tree has."""
    if host not in placement:
        return []
    applied = {name for names in placement.values() for name in names}
    return [*placement[host], *(name for name in running if name not in applied)]


def _light(agents: Agents, names: Collection[str]) -> list[str]:
    return [name for name in names if root_of(name) in agents.survey.plans and may_share(agents.survey, root_of(name))]


def _settings_in(record: Mapping[str, Any], host: str) -> Settings | None:
    """Return the settings of a host whose files are the applied ones."""
    options = agreeing.options_in(record, host)
    if options is None:
        return None
    inherited = inheritance_in(record, host)
    settings = Settings(os.sep, host, options.servers, options.agents, address=options.address, inherited=inherited)
    return settings.in_force()
