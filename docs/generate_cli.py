"""Generate docs/reference/cli.md from the commands. ``--check`` only checks that it is up to date.

python docs/generate_cli.py [--check]
"""

from __future__ import annotations

import asyncio
import inspect
import re
import sys
from collections.abc import AsyncIterator, Container
from contextlib import AsyncExitStack, asynccontextmanager
from itertools import chain
from pathlib import Path
from typing import Final, NamedTuple

import asyncclick as click

from kvagents.framework.running import registry
from kvnode.cli.command import COMMON, adopted
from kvnode.cli.commands.demo import AgentOption
from kvnode.cli.errors import EXIT_MEANING
from kvnode.cli.main import COMMANDS, HOUSE_COMMANDS, SECTIONS, root
from kvnode.cli.settings import GlobalOptions
from kvnode.data.system.entry_points import COMMANDS as PLUGINS
from kvnode.data.system.entry_points import installed

FRAMEWORK: Final = "agent"
"""The only plug-in command on this page. Agents have reference pages of their own; see docs/make_agents.py."""
TARGET: Final = Path(__file__).parent / "reference" / "cli.md"
WIDTH: Final = 80
PLAIN_USAGES: Final = ("", "COMMAND [ARGS]...", "[COMMAND] [ARGS]...")
"""A usage line without arguments would only repeat the heading."""
PLAIN_VALUES: Final = ("DIR", "DURATION", "FILE", "GROUP", "HOST", "LABEL", "N", "NAME", "NODE", "PATH", "URL")
"""Values of options whose form needs no example."""

HEAD: Final = """\
# The kv command

<!-- Written by docs/generate_cli.py from the commands themselves: change those. -->

`kv` talks to one node, on this machine or another. Agent commands, such as
`kv onewire`, are on the reference page of [each agent](../agents/index.md). `kv help COMMAND` prints one command with
all its options and examples. The usage lines here show only the arguments. A *dot* is the ID of one write, such as
`attic~5f0c:17`; the [glossary](glossary.md) has the other terms.

"""

RULES: Final = """\
## Rules for scripts

* If an option does not apply, such as `--initial` in a `kv watch` that runs no command, `kv` prints a warning and
  goes on.
* Results go to standard output, errors to standard error, each on one line that starts with `kv:`. Set `KV_DEBUG=1`
  to get a traceback as well.
* `--timeout` also takes a unit, as in `30s` or `2min`. With it, a command waits for a node that is still starting.
  Without it, a command fails at once if no node listens.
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
* A command that writes in several steps says how far it has got if an error, Ctrl-C, SIGTERM or SIGHUP stops it.

### Exit codes

| code | meaning |
|---|---|
{codes}

### Choosing the node

`kv` uses the first of these:

1. `--node`, as `HOST:PORT`, `[IPV6]:PORT` or `unix:PATH`.
2. The variable `KV_NODE`.
3. The socket of a running node in `$XDG_RUNTIME_DIR/kvnode`, or else in `/run/kvnode`. If that folder has several,
   `kv` lists them and exits.
4. `127.0.0.1:27590`.
5. If nothing listens there and `XDG_RUNTIME_DIR` is not set, the house that you have started with `kv up`.

On a [machine with containers](../how-to/containers.md), `kv` uses their node and their keys. To turn that off, set
`KV_COMPOSE_DIR` to an empty text.

With [`KV_SANDBOX`](../agents/index.md#quick-starts), `kv` looks only for a socket in that folder, and refuses a
`KV_NODE` that is outside it.

### Global options

These can appear before or after the command. If an option is repeated, the last one wins.

{common}

"""


class Row(NamedTuple):
    """An option, as its help shows it."""

    names: str
    meaning: str


def text() -> str:
    """The whole page."""
    return asyncio.run(_page())


def plugins() -> dict[str, click.Command]:
    """The commands that come with the agents of this project."""
    found = {entry.name: entry.load() for entry in installed(PLUGINS) if entry.module.startswith("kvagents.")}
    return {name: adopted(command) for name, command in found.items()}


def sections_of(name: str) -> str:
    """Return the options of ``kv agent run NAME`` and the sections of ``kv NAME``, where those commands exist."""
    return asyncio.run(_agent_sections(name))


async def _agent_sections(name: str) -> str:
    cli, own = root(), plugins().get(name)
    parts: list[str] = []
    async with await cli.make_context("kv", ["--"], obj=GlobalOptions(), resilient_parsing=True) as ctx:
        if name in registry.known():
            async with _running(ctx, name) as run:
                parts.append(_run_section(run, name))
        if own is not None:
            cli.add_command(own)
            parts += [section async for section in _sections(ctx, name)]
    return "".join(parts)


def _run_section(ctx: click.Context, kind: str) -> str:
    """Render what ``kv agent run KIND`` adds to the general command."""
    start = f"[`kv agent run {kind} NAME`](../cli.md#kv-agent-run) starts the agent."
    rows = _option_rows(ctx, common=False, only={option.key for option in registry.load(kind).options})
    return "\n\n".join([start, *_option_table(rows)]) + "\n\n"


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


async def _general(ctx: click.Context) -> str:
    """Render ``kv agent run`` or ``kv agent install``, with the help and the options that all kinds have."""
    kind = next(iter(registry.known()))
    async with _running(ctx.find_root(), kind, str(ctx.info_name)) as run:
        own = {option.key for option in registry.load(kind).options}
        rows = _option_rows(run, common=False, only={str(param.name) for param in run.command.params} - own)
        _summary, _, details = inspect.cleandoc(run.command.help or "").partition("\n\n")
    blocks = [
        f"### {ctx.command_path}",
        f"    {ctx.command_path} KIND NAME",
        inspect.cleandoc(ctx.command.help or ""),
        details.replace(kind, "KIND"),
        *_option_table(rows),
        _shell_block(_examples(ctx, "")),
    ]
    return "\n\n".join(blocks) + "\n\n"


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
        groups = _groups([name for name in cli.list_commands(ctx) if name in COMMANDS])
        parts.append("| for | commands |\n|---|---|\n")
        for title, names in groups.items():
            links = ", ".join(f"[`{name}`](#kv-{name})" for name in names)
            parts.append(f"| {title} | {links} |\n")
        parts.append("\n")
        codes = "\n".join(f"| {code.value} | {text} |" for code, text in EXIT_MEANING.items())
        parts.append(RULES.format(codes=codes, common=_table(_option_rows(ctx, common=True))))
        for name in chain.from_iterable(groups.values()):
            async for section in _sections(ctx, name):
                parts.append(section)
    return "".join(parts).rstrip("\n") + "\n"


def _groups(built_in: list[str]) -> dict[str, list[str]]:
    """Group the commands under the titles of ``kv help --all``, with the agents' and the house's last."""
    groups: dict[str, list[str]] = {}
    title = ""
    for name in built_in:
        title = SECTIONS.get(name, title)
        groups.setdefault(title, []).append(name)
    return groups | {"Agents": [FRAMEWORK], "A whole house": list(HOUSE_COMMANDS)}


async def _sections(parent: click.Context, name: str) -> AsyncIterator[str]:
    """The section of a command, then those of its subcommands."""
    group = parent.command
    assert isinstance(group, click.Group)
    command = group.get_command(parent, name)
    assert command is not None
    async with await command.make_context(name, ["--"], parent=parent, resilient_parsing=True) as ctx:
        if parent.info_name == FRAMEWORK and name in ("run", "install"):  # these have a subcommand for each kind
            yield await _general(ctx)
            return
        if not isinstance(command, click.Group):
            yield _section(ctx)
            return
        subcommands = ""
        for inner in command.list_commands(ctx):
            subcommands += "".join([section async for section in _sections(ctx, inner)])
        yield _section(ctx, subcommands) + subcommands


def _section(ctx: click.Context, subcommands: str = "") -> str:
    """Render a command's usage, help, options and examples. `subcommands` is the text that follows it."""
    level = "##" if ctx.parent and ctx.parent.parent is None else "###"
    blocks = [f"{level} {ctx.command_path}"]
    usage = " ".join(piece for piece in ctx.command.collect_usage_pieces(ctx) if piece != "[OPTIONS]")
    if usage not in PLAIN_USAGES:
        blocks.append(f"    {ctx.command_path} {usage}")
    blocks.append(inspect.cleandoc(ctx.command.help or ""))
    blocks += _option_table(_option_rows(ctx, common=False))
    if examples := _examples(ctx, subcommands):
        blocks.append(_shell_block(examples))
    return "\n\n".join(blocks) + "\n\n"


def _option_table(rows: list[Row]) -> list[str]:
    """Return the table of options as a list of blocks, which is empty if there are no options."""
    return [_table(rows)] if rows else []


def _examples(ctx: click.Context, subcommands: str) -> list[str]:
    """Return a command's examples, without those that say nothing new on the page.

    That leaves out a group's samples of its subcommands, the bare command with or without flags, an example that only
    adds flags or plain values to an earlier one, and a sole example that only gives one name.
    """
    examples: list[str] = []
    shown: set[str] = set()
    for example in getattr(ctx.command, "examples", ()):
        subcommand = example.removeprefix("sudo ").removeprefix(f"{ctx.command_path} ").partition(" ")[0]
        if f"# {ctx.command_path} {subcommand}\n" in subcommands:
            continue
        plain = _without_flags(ctx, example)
        if plain == ctx.command_path or plain in shown or _without_plain_values(ctx, plain) in shown:
            continue
        examples.append(example)
        shown.add(plain)
    if len(examples) == 1 and re.fullmatch(rf"{ctx.command_path} [\w.]+", shown.pop()):
        return []
    return examples


def _shell_block(commands: list[str]) -> str:
    return "\n".join(["```sh", *map(_wrapped, commands), "```"])


def _wrapped(command: str) -> str:
    """Wrap a long command with backslashes. Quoted text stays whole, and an option stays with its value."""
    if len(command) <= WIDTH:
        return command
    first, *parts = re.findall(r"""(?:--[\w-]+ (?![-|])|\| )?(?:'[^']*'|"[^"]*"|\S)+""", command)
    lines = [first]
    for part in parts:
        if len(f"{lines[-1]} {part} \\") <= WIDTH:
            lines[-1] += f" {part}"
        else:
            lines.append(f"  {part}")
    return " \\\n".join(lines)


def _without_flags(ctx: click.Context, example: str) -> str:
    """Remove ``--format``, and the options that take no value."""
    flags = {name for option in _options(ctx) if option.is_flag for name in option.opts + option.secondary_opts}
    words = re.sub(r" --format \w+$", "", example).split(" ")
    return " ".join(word for word in words if word not in flags)


def _without_plain_values(ctx: click.Context, example: str) -> str:
    for option in _options(ctx):
        if option.metavar in PLAIN_VALUES:
            example = re.sub(rf" ({'|'.join(option.opts)}) \S+", "", example)
    return example


def _options(ctx: click.Context) -> list[click.Option]:
    return [param for param in ctx.command.params if isinstance(param, click.Option) and not _is_elsewhere(param)]


def _is_elsewhere(param: click.Option) -> bool:
    """Return True for ``--help`` and for options that depend on the installed agents."""
    return "--help" in param.opts or isinstance(param, AgentOption)


def _option_rows(ctx: click.Context, *, common: bool, only: Container[str] | None = None) -> list[Row]:
    rows = []
    for param in ctx.command.get_params(ctx):
        is_common = param.name in COMMON and not param.expose_value
        if only is not None and param.name not in only:
            continue
        if isinstance(param, click.Option) and is_common == common and not _is_elsewhere(param):
            record = param.get_help_record(ctx)
            if record is not None:
                rows.append(Row(record[0], _with_plain_ranges(record[1].replace("  [", " ["))))
    return rows


def _with_plain_ranges(meaning: str) -> str:
    """Put click's ranges into words: ``1<=x<=366`` becomes "1 to 366"."""
    meaning = re.sub(r"([\d.]+)<=x<=(?=\d)", r"\1 to ", meaning)
    return meaning.replace("x>=", "at least ").replace("x>0", "above 0")


def _table(rows: list[Row]) -> str:
    """Render options as a table."""
    lines = ["| option | meaning |", "|---|---|"]
    for row in rows:
        names, meaning = (cell.replace("|", "\\|") for cell in row)
        lines.append(f"| `{names}` | {meaning} |")
    return "\n".join(lines)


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
