"""Finds the files of a host's broker, and leaves out the options whose files the host lacks."""

from __future__ import annotations

import os
from pathlib import Path as FilePath
from typing import Any, NamedTuple

from kvhouse.host.hosts import Layout, Settings
from kvhouse.host.inheritance import LOGIN_FILES, TLS_FILES, TLS_LISTENERS, WITHOUT_PASSWORD
from kvhouse.host.lineup import BROKER, LoginFile


class BrokerHere(NamedTuple):
    """The `options` with which a broker can start. `missing` has the files that it does without, each with an error."""

    options: dict[str, Any]
    logins: list[LoginFile]
    missing: dict[str, str]


def broker_here(settings: Settings, layout: Layout) -> BrokerHere:
    """Describe a host's broker. A missing file never lets more clients in."""
    options = dict(settings.in_force().servers[BROKER])
    if not settings.is_one_of_several:
        return BrokerHere(options, [], {})
    logins = [_login_file(key, options[key], settings, layout) for key in LOGIN_FILES if options.get(key)]
    options |= {login.option: login.file for login in logins}
    missing = {}
    unusable: set[str] = set()
    last_resort = "so it leads only as a last resort"
    for login in logins:
        if not os.path.exists(login.file):
            how = f"{login.owner} shares it once it is up"
            if login.owner == layout.name:
                how = f"restore {settings.in_force().servers[BROKER][login.option]}"
            missing[login.file] = (
                f"{layout.name} lacks the {login.option} file of the MQTT logins, {last_resort}; {how}"
            )
            unusable |= {*LOGIN_FILES, *WITHOUT_PASSWORD}
            if "cafile" in options:  # the name in a certificate would stand for a user of the cluster
                unusable |= {*TLS_FILES, *TLS_LISTENERS}
    for file in filter(None, map(options.get, TLS_FILES)):
        if not os.path.exists(file):
            missing[file] = f"{layout.name} lacks {file} for MQTT over TLS, {last_resort}; copy that file there"
            unusable |= {*TLS_FILES, *TLS_LISTENERS}
    return BrokerHere({key: value for key, value in options.items() if key not in unusable}, logins, missing)


def usable(settings: Settings, layout: Layout) -> Settings:
    """Return the settings in force, as far as the host has their files."""
    return settings.in_force().with_broker(broker_here(settings, layout).options)


def _login_file(option: str, named: str, settings: Settings, layout: Layout) -> LoginFile:
    """Use the file that the host's own option names, if its broker could read it. Otherwise use the broker's folder."""
    is_own = option in (settings.applied or settings).servers[BROKER]
    owner = layout.name if is_own else settings.inheritance.logins_from
    folder = layout.folder_of("mqtt")
    file = FilePath(named)
    can_be_restored = file.parent == folder or (layout.places.user and os.access(file.parent, os.W_OK))
    if not (is_own and (os.path.exists(file) or can_be_restored)):
        file = folder / option
    return LoginFile(option, owner, str(file), str(layout.data / f"mqtt-{option}-{owner}.sha256"))
