"""The per-kind subcommands and options of ``kv agent run`` and ``kv agent install``."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

import asyncclick as click

from kvagents.framework.cli.console import LOG_LEVEL, AgentGroup, load_kind
from kvagents.framework.kind import AgentKind, Option
from kvagents.framework.running import registry
from kvagents.framework.running.run import MACHINE_OPTIONS


class Kinds(AgentGroup):
    """A subcommand for each installed kind, created on demand by `make`."""

    def __init__(self, name: str, make: Callable[[AgentKind[Any]], click.Command], **kwargs: Any) -> None:
        super().__init__(name, **kwargs)
        self._make = make

    def list_commands(self, ctx: click.Context) -> list[str]:
        """The installed kinds; none is imported."""
        return list(registry.known())

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """The command for this kind of agent."""
        return self._make(load_kind(cmd_name)) if cmd_name in registry.known() else None

    async def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        """Resolve a kind. An unknown one is either misspelt, or a plug-in that this machine lacks."""
        try:
            return await super().resolve_command(ctx, args)
        except click.NoSuchCommand as error:
            from kvnode.data.text.spelling import did_you_mean

            name = error.command_name
            problem = f"there is no agent {name!r} on this machine; add your own with kv plugins add"
            raise click.UsageError(problem + did_you_mean(name, registry.known()), ctx) from None

    def _sections(self, ctx: click.Context) -> dict[str, list[str]]:
        return {"Kinds": self.list_commands(ctx)}

    def _short_help(self, ctx: click.Context, name: str) -> str:
        package = registry.known()[name].dist
        return f"(from {package.name})" if package else ""


def params_of(kind: AgentKind[Any]) -> Sequence[click.Parameter]:
    """Name, nodes, log level, and the kind's own options."""
    return (
        click.Argument(["agent_name"], metavar="NAME"),
        click.Option(
            ["--node"],
            metavar="HOST:PORT|unix:PATH",
            multiple=True,
            help="The node to talk to; repeat to add fallbacks.",
        ),
        LOG_LEVEL,
        *(_param(option) for option in (*kind.options, *MACHINE_OPTIONS)),
    )


def _param(option: Option) -> click.Option:
    return click.Option(
        [f"--{option.key}", option.key],
        metavar=option.metavar,
        help=f"{option.help[:1].upper()}{option.help[1:]}.",
        multiple=option.repeatable,
        callback=(lambda ctx, param, texts: ",".join(texts) or None) if option.repeatable else None,
    )
