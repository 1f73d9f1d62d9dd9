"""Reads the two plug-ins that stand for ``password_file`` and ``acl_file`` since mosquitto 2.1. Pure."""

from __future__ import annotations

import posixpath
from dataclasses import dataclass, field, replace
from typing import Final

from kvagents.mqtt.mosquitto_listeners import Listener

_SETTINGS: Final = {"mosquitto_password_file.so": "password_file", "mosquitto_acl_file.so": "acl_file"}


@dataclass
class _Plugin:
    """A plug-in that names a `file` in place of a `setting`. That is empty for any other plug-in."""

    setting: str
    name: str = ""
    file: str = ""
    is_global: bool = False
    listeners: list[Listener] = field(default_factory=list)


class Plugins:
    """The plug-ins of a configuration, in the order in which they are loaded."""

    def __init__(self) -> None:
        self._loaded: Final[list[_Plugin]] = []

    def read(self, key: str, value: str, listener: Listener, *, is_per_listener: bool) -> bool:
        """Apply a setting that follows `listener`. Return False unless it is about one of the two plug-ins."""
        if key in ("plugin", "auth_plugin", "global_plugin"):
            is_global = key == "global_plugin" or not is_per_listener
            self._loaded.append(_Plugin(_setting_of(value), is_global=is_global, listeners=[listener]))
            return bool(self._loaded[-1].setting)
        if key == "plugin_load":
            name, _, path = value.partition(" ")
            self._loaded.append(_Plugin(_setting_of(path.strip()), name))
            return bool(self._loaded[-1].setting)
        for plugin in (plugin for plugin in self._loaded if plugin.setting):
            if key == "plugin_use" and plugin.name == value:
                plugin.listeners.append(listener)
                return True
            if plugin is self._loaded[-1] and key in (f"plugin_opt_{plugin.setting}", f"auth_opt_{plugin.setting}"):
                plugin.file = value
                return True
        return False

    def apply_to(self, listener: Listener) -> None:
        """Give a listener the files of its plug-ins. This broker has only one file of each sort."""
        listener.security = replace(listener.security)
        for plugin in self._loaded:
            if not plugin.setting or not (plugin.is_global or listener in plugin.listeners):
                continue
            if not plugin.file:
                listener.restrictions.add(f"plugin_opt_{plugin.setting}")
            elif getattr(listener.security, plugin.setting) not in ("", plugin.file):
                listener.restrictions.add(f"more than one {plugin.setting}")
            else:
                setattr(listener.security, plugin.setting, plugin.file)


def _setting_of(path: str) -> str:
    return _SETTINGS.get(posixpath.basename(path), "")
