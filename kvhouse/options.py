"""The options of a host's programs: checks them against each program's command line, and turns them into words."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from importlib import import_module
from typing import Any, Final

import asyncclick as click

from kvagents.framework.running import registry
from kvhouse.compiling import House
from kvhouse.folder import Item
from kvnode.core.path import Path
from kvnode.data.spelling import did_you_mean

_COMMANDS: Final = {
    "node": ("kvnode.cli.commands.node", "run"),
    "broker": ("kvagents.mqtt.commands.serve", "serve"),
    "web": ("kvagents.web.command", "web"),
}
_MANAGED: Final = frozenset({"name", "data", "node", "socket", "config", "show-config", "format", "timeout"})
"""``kv up`` chooses these."""
FILES: Final = ("certfile", "keyfile", "cafile", "users", "acl", "programs")
"""Options that name files. They are relative to the folder of the house, and need exist only on their own host."""


def words_of(options: Mapping[str, Any]) -> list[str]:
    """Turn options into a command line. True is a flag, and a list repeats its option."""
    words = []
    for key, value in options.items():
        for one in value if isinstance(value, list) else [value]:
            if one is not None and one is not False:
                words.append(f"--{_flag(key)}" if one is True else f"--{_flag(key)}={one}")
    return words


def _flag(key: str) -> str:
    return key.replace("_", "-")


def check_options(house: House) -> list[str]:
    """Return the mistakes in the options of all hosts."""
    problems = []
    for host in house.hosts.values():
        for name, item in host.servers.items():
            if item.value:
                module, attribute = _COMMANDS[name]
                problems += _check_server(item, getattr(import_module(module), attribute).params)
        for root, own in host.agents.items():
            if own is not None and own.value:
                problems += _check_agent(root, own)
    return problems


def _check_server(item: Item, params: Sequence[click.Parameter]) -> list[str]:
    options = [param for param in params if isinstance(param, click.Option)]
    known = {flag[2:]: option for option in options for flag in (*option.opts, *option.secondary_opts)}
    known = {name: option for name, option in known.items() if name not in _MANAGED}
    problems = []
    for key, value in item.value.items():
        option = known.get(_flag(key))
        if option is None:
            problems.append(item.place_of(key).says(_unknown(key, list(known))))
        elif option.is_flag != isinstance(value, bool):
            problems.append(item.place_of(key).says(f"expected {option.metavar or 'true or false'}"))
        elif isinstance(value, dict) or (isinstance(value, list) and not option.multiple):
            problems.append(item.place_of(key).says("expected a single value"))
    return problems


def _check_agent(root: Path, item: Item) -> list[str]:
    try:
        options = {option.key: option for option in registry.load(str(root[1])).options}
    except registry.RegistryError:  # reported with the agent's entries
        return []
    local = ["log-level", *(key for key, option in options.items() if option.local)]
    problems = []
    for key, value in item.value.items():
        if key in options and not options[key].local:
            problems.append(item.place_of(key).says("this is the same on all hosts; put it under agents"))
        elif _flag(key) not in local:
            problems.append(item.place_of(key).says(_unknown(key, local)))
        elif key in options and key not in FILES:
            try:
                options[key].read(",".join(map(str, value)) if isinstance(value, list) else str(value))
            except ValueError as error:
                problems.append(item.place_of(key).says(str(error)))
    return problems


def _unknown(key: str, known: Sequence[str]) -> str:
    if key in _MANAGED:
        return "kv up sets this option itself"
    return f"unknown option{did_you_mean(key, known) or '; known are ' + ', '.join(known)}"
