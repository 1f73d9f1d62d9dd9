"""Turns the description of a program into the call that runs it. ``kv plan`` checks options by doing just that."""

from __future__ import annotations

import os
import signal
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from importlib import import_module
from pathlib import Path as FilePath
from typing import TYPE_CHECKING, Any, Final

import anyio
import asyncclick as click

from kvhouse.host.lineup import ADDRESS, NODE, WATCHER, Description, read_lineup
from kvhouse.host.option_names import MANAGED
from kvnode.cli.errors import CliError
from kvnode.data.system.logs import FORMAT_VARIABLE, set_up_logging
from kvnode.data.text.spelling import did_you_mean

if TYPE_CHECKING:
    from kvagents.framework.running.server import Launch
    from kvnode.node.config.load import Settings

_COMMANDS: Final = {
    NODE: ("kvnode.cli.commands.node", "run"),
    "broker": ("kvagents.mqtt.commands.serve", "serve"),
    "web": ("kvagents.web.command", "web"),
}
"""The command of each server: its module, and its name there."""
_LEVELS: Final = ("debug", "info", "warning", "error")


class BadOption(Exception):
    """A program cannot start with its options. `key` is the one at fault, if that is known."""

    def __init__(self, message: str, key: str | None = None) -> None:
        super().__init__(message)
        self.key = key


def node_settings(program: Description) -> Settings:
    """Return the settings of a node. Raises BadOption."""
    from kvnode.cli.commands.node import settings_from

    try:
        return settings_from(_arguments(program))
    except CliError as error:
        raise BadOption("; ".join(error.lines)) from None


def launch_of(program: Description) -> Launch:
    """Prepare any program but the node. Raises BadOption."""
    try:
        if program.name:
            return _agent(program)
        if program.kind == ADDRESS:
            from kvhouse.address import keeper

            return keeper.launch(program.options["address"], program.options["node"])
        if program.kind == WATCHER:
            from kvhouse.programs.watcher import launch

            return launch(**program.options)
        found: Launch = import_module(_COMMANDS[program.kind][0]).launch(**_arguments(program))
        return found
    except click.UsageError as error:
        raise BadOption(error.message) from None


def run(name: str, program: Description, file: FilePath) -> int:
    """Run a program of the lineup in `file` in this process, until a signal stops it. Returns its exit code."""
    usual_format = os.environ.get(FORMAT_VARIABLE, "auto")
    if program.log_format:
        os.environ[FORMAT_VARIABLE] = program.log_format
    try:
        launch = launch_of(program)
    except BadOption as error:
        raise click.UsageError(str(error)) from None
    return replace(launch, main=partial(_following, launch, name, program, file, usual_format)).run()


async def _following(launch: Launch, name: str, running: Description, file: FilePath, usual_format: str) -> None:
    """Run a program. At each SIGHUP, give it the settings that need no restart."""
    from kvagents.framework.running.secret_readers import review_secrets

    with anyio.open_signal_receiver(signal.SIGHUP) as signals:
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(launch.main)
            while True:
                lineup = read_lineup(file)
                wanted = None if lineup is None else lineup.programs.get(name)
                if wanted is not None and wanted != running and running.can_become(wanted):
                    running = wanted
                    os.environ[FORMAT_VARIABLE] = wanted.log_format or usual_format
                    set_up_logging(log_level_of(wanted, launch), name=launch.name, kind="agent")
                    review_secrets()
                await anext(signals)


def log_level_of(program: Description, running: Launch) -> str:
    """Return the log level in the new description of a `running` program. A mistake leaves it as it is."""
    try:
        return launch_of(program).log_level
    except BadOption:
        return running.log_level


def _arguments(program: Description) -> dict[str, Any]:
    """Return a server's options as its command would have parsed them."""
    module, attribute = _COMMANDS[program.kind]
    params = getattr(import_module(module), attribute).params
    known = {flag[2:]: param for param in params for flag in (*param.opts, *param.secondary_opts)}
    arguments = {}
    for key, value in program.options.items():
        if key not in known:
            raise _unknown(key, sorted(known.keys() - MANAGED))
        param = known[key]
        if param.is_flag != isinstance(value, bool):
            raise BadOption(f"expected {param.metavar or 'true or false'}", key)
        if isinstance(value, dict) or (isinstance(value, list) and not param.multiple):
            raise BadOption("expected a single value", key)
        if not param.is_flag:
            arguments[param.name] = _converted(param, key, value)
        elif value:
            arguments[param.name] = f"--{key}" in param.opts
    return arguments


def _converted(param: click.Option, key: str, value: Any) -> Any:
    try:
        values = [param.type.convert(str(one), param, None) for one in (value if isinstance(value, list) else [value])]
    except click.BadParameter as error:
        raise BadOption(error.message, key) from None
    return tuple(values) if param.multiple else values[0]


def _agent(program: Description) -> Launch:
    from kvagents.framework.running import registry
    from kvagents.framework.running.run import agent_launch

    kind = registry.load(program.kind)
    declared = {option.key: option for option in kind.options}
    local = ["log-level", *(key for key, option in declared.items() if option.local)]
    texts = option_texts(program)
    for key, text in texts.items():
        if key in declared and key not in local:
            raise BadOption("this is the same on all hosts; put it under agents", key)
        if key not in (*local, "node", "data"):
            raise _unknown(key, local)
        if key == "log-level" and text not in _LEVELS:
            raise BadOption(f"expected one of {', '.join(_LEVELS)}", key)
    if program.is_simulated:
        from kvhouse.programs.standin import simulated

        kind = simulated(kind)
        kind.heeds_trial = False
    try:
        return agent_launch(kind, program.name, [texts["node"]], texts.get("log-level", "info"), texts)
    except ValueError as error:
        flag, _, why = str(error).partition(": ")
        raise (BadOption(why, flag[2:]) if flag.startswith("--") else BadOption(str(error))) from None


def option_texts(program: Description) -> dict[str, str]:
    """Return an agent's options as they would be typed."""
    return {key: _text(value) for key, value in program.options.items()}


def _text(value: Any) -> str:
    return ",".join(map(str, value)) if isinstance(value, list) else str(value)


def _unknown(key: str, known: Sequence[str]) -> BadOption:
    return BadOption(f"unknown option{did_you_mean(key, known) or '; known are ' + ', '.join(known)}", key)
