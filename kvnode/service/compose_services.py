"""The settings that ``kv`` adds to the override file: for an agent without a profile of its own, and for devices."""

from __future__ import annotations

import os
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

from kvnode.data.system.entry_points import agent_entry, is_bundled
from kvnode.data.system.user_folders import PLUGINS
from kvnode.service.unit import DEVICES

_USB_SERIAL: Final = {
    "volumes": ["devices:/dev:ro,nocopy", "terminals:/dev/pts:nocopy"],
    "device_cgroup_rules": ["c 188:* rw", "c 166:* rw"],
    "tmpfs": ["/tmp"],  # noqa: S108  # the container's own
    "environment": {"KV_HEALTH_FILE": "/tmp/kv-health"},  # noqa: S108  # as above
}
"""override.example.yml explains these settings, and the volumes."""
_USB_VOLUMES: Final = {
    "devices": {"driver_opts": {"type": "none", "device": "/dev", "o": "bind,ro"}},
    "terminals": {"driver_opts": {"type": "devpts", "device": "devpts", "o": "newinstance,ptmxmode=666"}},
}
_USB_NAMES: Final = r"/dev/tty(USB|ACM)\d+"
_DEBIANS_DIALOUT: Final = 20


def further_agent(folder: str) -> dict[str, Any]:
    """Return the service for the folder of an agent that compose.yml lacks."""
    path = f"${{KV_DIR}}/kvagents/{folder}"
    return {
        "extends": {"file": "common.yml", "service": "program"},
        "depends_on": {
            "node": {"condition": "service_started"},
            "broker": {"condition": "service_started", "required": False},
        },
        "working_dir": path,
        "volumes": [_mount(path), *plugin_mounts(folder)],
    }


def is_plugin(folder: str) -> bool:
    """Return True if the folder of a program belongs to an agent that kvnode does not bring."""
    kind, _, name = folder.partition("-")
    entry = agent_entry(kind)
    return bool(name) and (entry is None or not is_bundled(entry))


def plugin_mounts(folder: str) -> list[dict[str, Any]]:
    """Return the further mounts for the folder of an agent: the plug-ins, if its kind is one."""
    return [_mount(f"${{KV_DIR}}/{PLUGINS}") | {"read_only": True}] if is_plugin(folder) else []


def _mount(path: str) -> dict[str, Any]:
    return {"type": "bind", "source": path, "target": path, "bind": {"create_host_path": False}}


def passing(service: str, own: Mapping[str, Any], devices: Mapping[str, Sequence[str]]) -> dict[str, Any]:
    """Return the additions that pass devices to a service. `own` is what the override file says of it so far.

    `devices` has the paths by their class. A serial port that is missing now is taken for a USB adapter, since Docker
    would not start a container without a device that is listed.
    """
    listed = {str(entry).split(":")[:2][-1] for entry in own.get("devices") or ()}
    settings: dict[str, Any] = {}
    groups: list[int] = []
    for device_class, paths in devices.items():
        for path in (path for path in paths if path not in listed):
            is_there = os.path.exists(path)
            if device_class == "serial" and (not is_there or re.fullmatch(_USB_NAMES, os.path.realpath(path))):
                if "device_cgroup_rules" not in own:
                    settings |= _USB_SERIAL
                groups.append(os.stat(path).st_gid if is_there else _serial_group())
            elif is_there:
                settings.setdefault("devices", []).append(path)
                groups.append(os.stat(path).st_gid)
    if groups := [group for group in dict.fromkeys(groups) if group != 0]:
        settings["group_add"] = list(map(str, groups))
    if "environment" in settings and isinstance(own.get("environment"), list):
        settings["environment"] = [f"{name}={value}" for name, value in settings["environment"].items()]
    additions = {"services": {service: settings}} if settings else {}
    return additions | {"volumes": _USB_VOLUMES} if "device_cgroup_rules" in settings else additions


def _serial_group() -> int:
    import grp  # Windows lacks it, and other commands import this module

    with suppress(KeyError):
        return grp.getgrnam(DEVICES["serial"].group).gr_gid
    return _DEBIANS_DIALOUT
