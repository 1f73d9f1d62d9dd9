"""Generate docs/reference/cli.md from the commands. ``--check`` only checks that it is up to date.

python docs/generate_cli.py [--check]
"""

from __future__ import annotations

import asyncio
import inspect
import sys
from collections.abc import AsyncIterator, Container
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path
from typing import Final

import asyncclick as click

from kvagents.framework.running import registry
from kvnode.cli.command import COMMON, adopted
from kvnode.cli.commands.demo import AgentOption
from kvnode.cli.errors import EXIT_MEANING
from kvnode.cli.main import COMMANDS, HOUSE_COMMANDS, root
from kvnode.cli.settings import GlobalOptions
from kvnode.data.system.entry_points import COMMANDS as PLUGINS
from kvnode.data.system.entry_points import installed

FRAMEWORK: Final = "agent"
"""The only plug-in command on this page. Agents have reference pages of their own; see docs/make_agents.py."""
TARGET: Final = Path(__file__).parent / "reference" / "cli.md"

HEAD: Final = """\
# The kv command

<!-- Written by docs/generate_cli.py from the commands themselves: change those. -->

`kv` talks to one node, on this machine or another. `python -m kvnode` is equivalent. Agent commands, such as
`kv onewire`, are on the reference page of [each agent](../agents/index.md).

"""

RULES: Final = """\
## Rules for scripts

* Results go to standard output, errors to standard error, each on one line that starts with `kv:`. Set `KV_DEBUG=1`
  to get a traceback as well.
* `--timeout` also takes a unit, as in `30s` or `2min`.
* `--format csv` prints a header and one row for each item; see [scripts](../how-to/scripts.md#choose-the-output).
* `--format json` prints one JSON value, and lists as one array; `jsonl` prints each item on a line of its own; `yaml`
  prints YAML that YAML 1.1 and 1.2 readers understand alike. `kv watch` and `kv event watch` print each item on a line
  of its own in both JSON formats, as soon as it arrives.
* Machine formats are UTF-8 with plain line feeds on every platform. Values that JSON lacks are described in
  [Values on the command line](values.md). Times are RFC 3339 in UTC.
* The human format may change from version to version. It uses colour on a terminal only, never for meaning, and not
  with `NO_COLOR` or `TERM=dumb`.
* If its output pipe is closed, `kv` exits silently with code 0. Other output errors, such as a full disk, exit with
  code 70. Writes that the command has already made stay in effect.

### Exit codes

| code | meaning |
|---|---|
{codes}

### Choosing the node

`kv` uses the first of these:

1. `--node`, as `HOST:PORT`, `[IPV6]:PORT` or `unix:PATH`.
2. The variable `KV_NODE`.
3. The socket of a running node in `$XDG_RUNTIME_DIR/kvnode` or `/run/kvnode`. If there are several, `kv` lists them
   and exits.
4. `127.0.0.1:27590`.
5. If nothing listens there and `XDG_RUNTIME_DIR` is not set, the house that you have started with `kv up`.

### Global options

These can appear before or after the command. If an option is repeated, the last one wins.

{common}

"""


def text() -> str:
    """The whole page."""
    return asyncio.run(_page())


def plugins() -> dict[str, click.Command]:
    """The commands that come with the agents of this project."""
    found = {entry.name: entry.load() for entry in installed(PLUGINS) if entry.module.startswith("kvagents.")}
    return {name: adopted(command) for name, command in found.items()}


def sections_of(name: str) -> str:
    """The sections of ``kv agent run NAME`` and ``kv NAME``, where those commands exist."""
    return asyncio.run(_agent_sections(name))


async def _agent_sections(name: str) -> str:
    cli, own = root(), plugins().get(name)
    parts: list[str] = []
    async with await cli.make_context("kv", ["--"], obj=GlobalOptions(), resilient_parsing=True) as ctx:
        if name in registry.known():
            async with _running(ctx, name) as run:
                parts.append(_section(run, {option.key for option in registry.load(name).options}))
        if own is not None:
            cli.add_command(own)
            parts += [section async for section in _sections(ctx, name)]
    return "".join(parts)


@asynccontextmanager
async def _running(ctx: click.Context, kind: str, verb: str = "run") -> AsyncIterator[click.Context]:
    """The context of ``kv agent VERB KIND``."""
    async with AsyncExitStack() as stack:
        command: click.Command | None = plugins()[FRAMEWORK]
        for name, below in ((FRAMEWORK, verb), (verb, kind), (kind, "")):
            assert command is not None
            ctx = await stack.enter_async_context(
                await command.make_context(name, ["--"], parent=ctx, resilient_parsing=True)
            )
            command = command.get_command(ctx, below) if isinstance(command, click.Group) else None
        yield ctx


async def _general(ctx: click.Context, verb: str) -> str:
    """The options of ``kv agent VERB`` that all kinds have."""
    kind = next(iter(registry.known()))
    async with _running(ctx, kind, verb) as run:
        own = {option.key for option in registry.load(kind).options}
        return _options(run, common=False, only={str(param.name) for param in run.command.params} - own)


async def _page() -> str:
    parts = [HEAD]
    cli = root()
    # Resilient parsing counts as shell completion, which never imports plug-ins, so add this one explicitly.
    command = plugins()[FRAMEWORK]
    cli.add_command(command)
    for entry in installed(PLUGINS):
        if entry.name in HOUSE_COMMANDS:
            cli.add_command(entry.load())
    async with await cli.make_context("kv", ["--"], obj=GlobalOptions(), resilient_parsing=True) as ctx:
        helps = HOUSE_COMMANDS | {name: COMMANDS[name].help for name in cli.list_commands(ctx) if name in COMMANDS}
        helps[FRAMEWORK] = command.get_short_help_str(200)
        own = list(helps)
        parts.append("\n".join(f"* [`kv {name}`](#kv-{name}): {helps[name]}" for name in own) + "\n\n")
        codes = "\n".join(f"| {code.value} | {text} |" for code, text in EXIT_MEANING.items())
        parts.append(RULES.format(codes=codes, common=_options(ctx, common=True)))
        for name in own:
            async for section in _sections(ctx, name):
                parts.append(section)
    return "".join(parts).rstrip("\n") + "\n"


async def _sections(parent: click.Context, name: str) -> AsyncIterator[str]:
    """The section of a command, then those of its subcommands."""
    group = parent.command
    assert isinstance(group, click.Group)
    command = group.get_command(parent, name)
    assert command is not None
    async with await command.make_context(name, ["--"], parent=parent, resilient_parsing=True) as ctx:
        yield _section(ctx)
        if parent.info_name == FRAMEWORK and name in ("run", "install"):  # these have a subcommand for each kind
            yield f"All kinds have these options, besides their own:\n\n{await _general(ctx.find_root(), name)}\n\n"
        elif isinstance(command, click.Group):
            for inner in command.list_commands(ctx):
                async for section in _sections(ctx, inner):
                    yield section


def _section(ctx: click.Context, only: Container[str] | None = None) -> str:
    """Render a command's usage, help and examples. `only` limits the options shown."""
    command = ctx.command
    level = "##" if ctx.parent and ctx.parent.parent is None else "###"
    usage = " ".join([ctx.command_path, *command.collect_usage_pieces(ctx)])
    lines = [f"{level} {ctx.command_path}", "", f"    {usage}", "", inspect.cleandoc(command.help or ""), ""]
    if options := _options(ctx, common=False, only=only):
        lines += [options, ""]
    examples = getattr(command, "examples", ())
    if examples:
        lines += ["```sh", *examples, "```", ""]
    return "\n".join(lines) + "\n"


def _is_elsewhere(param: click.Option) -> bool:
    """Return True for ``--help`` and for options that depend on the installed agents."""
    return "--help" in param.opts or isinstance(param, AgentOption)


def _options(ctx: click.Context, *, common: bool, only: Container[str] | None = None) -> str:
    rows = []
    for param in ctx.command.get_params(ctx):
        is_common = param.name in COMMON and not param.expose_value
        if only is not None and param.name not in only:
            continue
        if isinstance(param, click.Option) and is_common == common and not _is_elsewhere(param):
            record = param.get_help_record(ctx)
            if record is not None:
                rows.append("| `{}` | {} |".format(*(cell.replace("|", "\\|").replace("  [", " [") for cell in record)))
    return "\n".join(["| option | meaning |", "|---|---|", *rows]) if rows else ""


def main() -> int:
    """Write or check the page, and return the exit code."""
    made = text()
    if "--check" not in sys.argv[1:]:
        TARGET.write_text(made, encoding="utf-8")
        return 0
    if TARGET.read_text(encoding="utf-8") == made:
        return 0
    print(f"{TARGET.name} is not current: run python docs/generate_cli.py", file=sys.stderr)
    return 1


if __name__ == "__main__":
    sys.exit(main())
