"""Finds out what kvnode has installed on this host. All advice on starting and installing programs comes from here.

A host has one installation: the system's services, those of a user, or the containers of ``compose/host``. Either a
house describes it, or each service comes from an ``install`` command of its own.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

from kvnode.service import compose
from kvnode.service.install import Places
from kvnode.service.installed_unit import InstalledUnit, typed
from kvnode.service.installer import Installer
from kvnode.service.systemd_installer import SystemdInstaller


def installer_for(places: Places) -> Installer:
    """Return the installer of the services in `places`."""
    if not (places.compose_node or os.environ.get(compose.DEMO_VARIABLE)):
        return SystemdInstaller(places)
    from kvnode.service.compose_installer import ComposeInstaller, DemoInstaller

    return ComposeInstaller(places) if places.compose_node else DemoInstaller(places)


class Installation:
    """The services in `places`."""

    def __init__(self, places: Places) -> None:
        self.places = places
        self.installer = installer_for(places)
        self.units = self.installer.services()

    @classmethod
    def all(cls) -> list[Installation]:
        """Return the system's and this user's, as far as they have services."""
        both = (cls(Places.chosen(is_user)) for is_user in (False, True))
        return [installation for installation in both if installation.units]

    @classmethod
    def of_this_host(cls) -> Installation:
        """Return the one that advice is about. It has no units if programs are started by hand."""
        return next(iter(cls.all()), None) or cls(Places.chosen(None))

    @property
    def nodes(self) -> list[InstalledUnit]:
        """The services of its nodes. That of a house comes last, and replaces another one of its node."""
        return list({unit.node: unit for unit in self.units if unit.node}.values())

    @property
    def outside_house(self) -> list[InstalledUnit]:
        """The services that ``install`` commands have written."""
        return [unit for unit in self.units if not unit.is_of_house]

    @property
    def is_house(self) -> bool:
        """True if ``kv up --install`` has written any of them."""
        return any(unit.is_of_house for unit in self.units)

    @property
    def house_folder(self) -> str | None:
        """The folder of the house that it runs."""
        return next((unit.arguments()[1] for unit in self._houses()), None)

    def _houses(self) -> list[InstalledUnit]:
        return [unit for unit in self.units if unit.arguments()[:1] == ["up"]]

    def commands(self) -> list[list[str]]:
        """Return the arguments of the ``kv`` commands that install it again."""
        return [words for unit in (*self._houses(), *self.outside_house) if (words := unit.install_words())]

    def how_to_start(self) -> str | None:
        """Return the command that starts its node, or None if it has none."""
        for house in self._houses():
            return typed(self.places, *house.install_words())
        return self.installer.how_to_start()

    def how_to_join(self, host: str, invitation: str) -> str:
        """Return the command with which another host uses an invitation, if it is to be set up like this one."""
        if self.house_folder is None:
            return typed(self.places, "node", "install", "--invitation", invitation)
        folder = Path(self.house_folder).name
        return typed(self.places, "up", folder, "--install", "--host", host, "--invitation", invitation)

    def how_to_run(self, kind: str, name: str) -> str:
        """Return the command that gets an agent running."""
        for unit in self.outside_house:
            if unit.arguments()[:4] == ["agent", "run", kind, name]:
                return unit.install_command()
        if self.house_folder is not None:
            return " && ".join(typed(self.places, verb, self.house_folder) for verb in ("export", "apply"))
        return self.installer.how_to_add(kind, name)


def how_to_run(kind: str, name: object) -> str:
    """Return the command that gets an agent running on this host."""
    return Installation.of_this_host().how_to_run(kind, str(name))


def installed_units(prefix: str) -> Iterator[InstalledUnit]:
    """Yield the system's and this user's units whose names start so, except those of a house."""
    for installation in Installation.all():
        yield from (unit for unit in installation.outside_house if unit.name.startswith(prefix))
