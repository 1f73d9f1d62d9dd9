"""The set-up of a host by its own files: its settings, its keys, and the description of its programs.

Nothing here asks the node. A mistake in the files is reported, and the host goes on with the settings that it had.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Collection, Mapping
from pathlib import Path as FilePath
from typing import Any, Final

import msgspec

from kvagents.framework.running.survey import Survey, survey
from kvhouse.files.compiling import compile_house
from kvhouse.files.errors import Invalid
from kvhouse.files.folder import merge, read_texts
from kvhouse.files.model import Host, House
from kvhouse.host import agreeing, founding
from kvhouse.host.broker_files import usable
from kvhouse.host.hosts import (
    LOOPBACK,
    PORTS,
    Layout,
    Settings,
    choose_host,
    lineup,
    name_of,
    root_of,
    saved_settings,
)
from kvhouse.host.joining import with_invited_peers
from kvhouse.host.lineup import (
    BROKER,
    NODE,
    Lineup,
    Nightly,
    Request,
)
from kvhouse.planning import applying, kept_files, roster
from kvhouse.planning.checks import check
from kvhouse.planning.options import check_here, check_installed, check_options
from kvhouse.runtime import readiness
from kvhouse.runtime.accounts import account_of
from kvhouse.runtime.host_needs import needs_of_host
from kvhouse.runtime.origin import refuse_other_house
from kvnode.cli.errors import CliError, Exit, complain
from kvnode.cli.processes.ports import free_port
from kvnode.core.path import Path
from kvnode.data.system.entry_points import code_stamp
from kvnode.data.system.kind_files import may_share_process
from kvnode.data.system.private_files import write_private
from kvnode.security.identity import KEY
from kvnode.service.host_checks import warnings_before_start
from kvnode.store.sqlite import FILE_NAME


class HostSetup:
    """The set-up for one round. `before` is the lineup that runs, if this is not the start. Raises CliError."""

    def __init__(self, request: Request, before: Lineup | None = None) -> None:
        self._request: Final = request
        self._before: Final = before
        self.mistakes: Final[dict[Path, str]] = {}
        self.house: House | None = None
        """The files, if this round has read them and the host can use them."""
        self._free: Final = {name: f"{LOOPBACK}:{free_port()}" for name in PORTS} if request.free_ports else None
        if before is None:
            self.take_files(saved_settings(request, request.host))
        else:
            self.use(saved_settings(request, before.host))

    def use(self, settings: Settings | None) -> None:
        """Go on with these settings."""
        if settings is None:
            raise CliError("the saved settings of this host are gone; restart kv up")
        self.settings = settings
        self.layout = Layout.of(settings.name, os.environ, user=self._request.user)

    def take_files(self, saved: Settings | None) -> None:
        """Use the settings of the files, or the `saved` ones if the files have a mistake that concerns the host."""
        try:
            house = applying.load(self._request.folder)
            host = self._host_in(house, self._request.host if saved is None else saved.name)
            self.use(self._settings_of(house, host, saved))
            self._check_folder(house)
            self.use(with_invited_peers(self.settings, self.layout, self._request.invitation))
            self.use(msgspec.structs.replace(self.settings, former_folder=self._former_folder()))
            self._check(house, host)
        except CliError as error:
            saved = saved or self._salvaged()
            if saved is None or error.exit == Exit.REFUSED:
                raise
            self.use(saved)
            self._check_folder(None)
            self.report(error)
        else:
            self.house = house

    def foresee(self, house: House | None, record: Mapping[str, Any]) -> None:
        """Use the settings that an apply with this `record` leads to, given the host's files. Nothing is written."""
        if house is not None and self.layout.name in house.hosts:
            settings = self._settings_of(house, house.hosts[self.layout.name], self.settings)
            self.use(with_invited_peers(settings, self.layout, None))
        self.use(agreeing.after_apply(self.settings, record))

    def _settings_of(self, house: House, host: Host, saved: Settings | None) -> Settings:
        return Settings.of(house, host, self._request.folder).after(saved).still_listening(saved, host)

    def _check_folder(self, house: House | None) -> None:
        if self._before is None:
            refuse_other_house(self.layout, self._request.folder, house)

    def _former_folder(self) -> str:
        """Return the folder that the host's data has come from, if that is not this one."""
        last = Settings.read(self.layout.settings)
        if last is None:
            return ""
        folder = last.former_folder or last.folder
        return "" if FilePath(folder).resolve() == self._request.folder.resolve() else folder

    def _salvaged(self) -> Settings | None:
        """Release 0.3 saved no settings. For a host that it has run, take them from the sound part of the files."""
        try:
            house = compile_house(merge(read_texts(self._request.folder)), skip_faulty=True)
            settings = Settings.of(house, self._host_in(house, None), self._request.folder)
        except CliError:
            return None
        has_run = (Layout.of(settings.name, os.environ, user=self._request.user).data / FILE_NAME).exists()
        return settings if has_run and not check_options(house) else None

    def _host_in(self, house: House, name: str | None) -> Host:
        if not self._request.simulate:
            if name is not None and self._request.host is None:
                applying.refuse_rename(house, name)
            return choose_host(house, self._request.host or name)
        name = choose_host(house, name).name if self._request.host else next(iter(house.hosts))
        return Host(name, agents=dict.fromkeys(house.agents))

    def _check(self, house: House, host: Host) -> None:
        if self._before is None and not (self.layout.data / FILE_NAME).exists():
            check_installed(self.lineup(self.settings.agents))
            check(house, is_complete=not self.settings.has_peer)
        elif problems := check_options(house):
            raise Invalid(problems)
        if not self._request.simulate:
            founding.read_secrets(self._request.folder, house)
        listening = None if self._before is None else self._before.listeners
        programs = self.lineup(self.settings.agents)
        if not (self.settings.has_peer or self._request.simulate or founding.has_key(self.layout)):
            programs.programs[BROKER].options.update(self.settings.servers[BROKER])  # a founder needs all its files
        if problems := list(check_here(host, programs, self.layout, listening)):
            raise Invalid(problems)

    def report(self, error: CliError) -> None:
        """Print a mistake in the files, and keep it for the host's errors."""
        lines = error.lines or (str(error),)
        complain("\n".join([*lines, "the house runs as it was last applied"]))
        more = f" (and {len(lines) - 1} more; see kv plan)" if len(lines) > 1 else ""
        self.mistakes[readiness.FILES] = f"{lines[0]}{more}"

    def lineup(self, agents: Collection[str], light: Collection[str] = ()) -> Lineup:
        """Describe the host with these agents. The `light` ones share the node's process."""
        settings = usable(self.settings, self.layout)
        if self._free is not None:
            settings = settings.at(self._free if self._before is None else self._before.listeners)
        if self._before is not None:
            light = self._before.still_shared(light)
        wanted = lineup(settings, self.layout, agents, light, simulate=self._request.simulate)
        log_format = wanted.programs[NODE].options.get("log-format", "")
        for name, program in wanted.programs.items():
            if sys.stderr.isatty() and not self._request.install:  # people want to read only of trouble
                program.options.setdefault("log-level", "warning")
            wanted.programs[name] = msgspec.structs.replace(
                program,
                secrets=founding.secrets_time(self.layout, program),
                code=code_stamp(program.kind) if program.name else "",
                account=None if self._request.user else account_of(program),
                log_format=log_format,
            )
        return msgspec.structs.replace(wanted, nightly=self._nightly())

    def planned(self) -> Lineup:
        """Describe the host by its files alone, for when no node can be asked."""
        agents = self.settings.agents if self.house is None else roster.placement(self.house)[self.layout.name]
        surveyed = survey(self.house.entries if self.house else {}, map(root_of, agents))
        return self.lineup(agents, [name_of(root) for root in surveyed.kinds if may_share(surveyed, root)])

    def warn_of_host(self) -> None:
        """Say what this machine lacks for the host's programs."""
        entries = self.house.entries if self.house else {}
        agents = self.settings.agents if self.house is None else roster.placement(self.house)[self.layout.name]
        complain(warnings_before_start(needs_of_host(self._request.folder, self.layout, self.lineup(agents), entries)))

    def provide(self) -> None:
        """Create the host's keys, secrets and folders, and save its settings."""
        founding.make_folders(self.layout)
        if not self._request.simulate:
            if self._before is None:
                founding.give_key(self.settings, self.layout, self._request.invitation, self.lineup(()).url)
            if self.house is not None:
                founding.give_secrets(self._request.folder, self.house, self.layout)
            kept_files.claim_folder(self.layout, self._request.folder)
        write_private(self.layout.settings, msgspec.json.encode(self.settings))

    def _nightly(self) -> Nightly | None:
        place = self.settings.in_force().backup
        if place is False or self._request.simulate:
            return None
        return Nightly(str(self.layout.backups) if place is True else place, place is True, str(self.layout.data / KEY))


def may_share(found: Survey, root: Path) -> bool:
    """Return True if an agent runs in the node's process."""
    return may_share_process(str(root[1])) and roster.is_light(found, root)
