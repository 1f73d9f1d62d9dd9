"""Finds out whether an entry below ``agent`` or ``@`` will be rejected or ignored by the program that reads it."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import fields
from importlib import import_module
from itertools import chain
from types import ModuleType
from typing import TYPE_CHECKING, Any, Final

import anyio

from kvnode.client import KvError
from kvnode.core.history import Keep
from kvnode.core.path import ROOT, Path, Pattern
from kvnode.core.policy import KINDS, Policy
from kvnode.data.system.entry_points import AGENTS, COMMANDS, declared_kinds, installed
from kvnode.data.text.spelling import did_you_mean
from kvnode.data.text.wildcards import star_advice
from kvnode.model.about import About
from kvnode.model.kinds import kind
from kvnode.model.locale import EXPECTED, LOCALE, Locale
from kvnode.model.sources import STATUS

if TYPE_CHECKING:
    from kvnode.cli.connecting.session import CommandSession
    from kvnode.client import Client

KEYS: Final[Mapping[str, tuple[str, ...]]] = {
    "about": (*(field.name for field in fields(About)), "initial"),
    "history": ("pattern", "versions", "days"),
    "policy": ("pattern", "policy"),
    "volatile": ("pattern",),
}
"""The subtrees of ``@`` that users write and nodes accept unchecked, with the keys of their entries."""
WITH_PATTERNS: Final = ("history", "policy", "types", "volatile")
_LINT_S: Final = 60.0
_OTHERS: Final = [
    "acknowledged",
    "allowed",
    "answer",
    "ask",
    "beat",
    "buses",
    "claims",
    "commands",
    "errors",
    "files",
    "holds",
    "hosts",
    "house",
    "lead",
    "locks",
    "logbook",
    "logins",
    "messages",
    "moat",
    "newcomers",
    "nodes",
    "partial",
    "sources",
    "status",
    "trial",
    "tried",
    "types",
    "used",
]


async def review(link: CommandSession, path: Path, value: Any) -> list[str]:
    """Return one line for each mistake in an entry that has just been written. What cannot be read is not checked."""
    if path[0] == "@":
        return list(system_mistakes(path, value))
    lines = []
    with anyio.move_on_after(link.timeout_s), suppress(KvError):
        lines += await _agent_mistakes(link.client, path)
    with anyio.move_on_after(_LINT_S), suppress(KvError):
        lines += [f"warning: {line}" for line in await configuration_warnings(link.client, path)]
    return lines


async def review_agents(link: CommandSession, roots: Collection[Path]) -> list[str]:
    """Return one line for each mistake in the configuration of these agents, after many entries were written."""
    lines = []
    with anyio.move_on_after(_LINT_S), suppress(KvError):
        for root in roots:
            lines += await _agent_mistakes(link.client, root)
        if roots:
            starts = tuple(f"{root}{separator}" for root in roots for separator in ".:")
            warnings = await configuration_warnings(link.client, Path(("agent",)))
            lines += [f"warning: {line}" for line in warnings if line.startswith(starts)]
    return lines


async def configuration_warnings(client: Client, top: Path) -> list[str]:
    """Return the warnings of ``kv plan`` for the entries around `top`, from the plug-in behind ``kv uses``."""
    return [line for plugin in uses_plugins() for line in await plugin.configuration_warnings(client, top)]


async def planned_findings(client: Client) -> list[tuple[str, str, str, str]]:
    """Return the findings of ``kv doctor`` that need the plans of the agents, from the same plug-in."""
    return [finding for plugin in uses_plugins() for finding in await plugin.planned_findings(client)]


def uses_plugins() -> list[ModuleType]:
    """Return the module behind ``kv uses``, if it is installed. It can plan the agents."""
    return [import_module(entry.module) for entry in installed(COMMANDS) if entry.name == "uses"]


async def breakage(link: CommandSession, path: Path, value: Any) -> list[str]:
    """Return the mistakes by which a new value below ``agent`` would stop something that works, as far as is known."""
    kinds = {entry.name: entry for entry in installed(AGENTS)}
    if len(path) < 3 or path[1] not in kinds:
        return []
    with anyio.move_on_after(link.timeout_s), suppress(KvError, ImportError):
        agent = kinds[str(path[1])].load()()
        own, tree = await _configuration(link.client, Path(path[:3]), agent.reads)
        return list(agent.breakage(path, value, own, tree))
    return []


def system_mistakes(path: Path, value: Any) -> Iterator[str]:
    """Yield the mistakes in an entry below ``@``."""
    subtree = str(path[1]) if len(path) > 1 else ""
    if path == LOCALE:
        if Locale.from_value(value) is None:
            yield f"{path} is ignored: {EXPECTED}"
        return
    yield from star_mistakes(path, value)
    if subtree not in KEYS:
        if subtree not in _OTHERS and not _is_declared(subtree):
            yield f"nothing reads @.{subtree}{did_you_mean(subtree, (*KEYS, 'types'))}"
        return
    if not isinstance(value, dict):
        yield f"{path} is ignored: expected a map with {', '.join(KEYS[subtree])}"
        return
    unknown = [str(key) for key in value if key not in KEYS[subtree]]
    for key in unknown:
        yield f"{path}: {key}: unknown key{_hint(key, KEYS[subtree])}"
    try:
        _check(subtree, value)
    except ValueError as error:
        if not unknown:
            yield f"{path}: {error}"


def star_mistakes(path: Path, value: Any) -> Iterator[str]:
    """Yield the advice for an entry below ``@`` whose pattern has a ``*``."""
    match tuple(path), value:
        case ("@", subtree, *_), {"pattern": str(pattern)} if subtree in WITH_PATTERNS:
            if advice := star_advice(pattern):
                yield f"{path}: {advice}"


def _is_declared(subtree: str) -> bool:
    """Return True if a kind of agent keeps entries of its own there."""
    kinds = chain(declared_kinds(subtree), declared_kinds())  # its namesake first, since loading all takes seconds
    return any(pattern.startswith(f"@.{subtree}.") for kind in kinds for pattern in kind.may_write)


def _hint(word: str, known: Collection[str]) -> str:
    return did_you_mean(word, known) or f"; known are {', '.join(sorted(known))}"


def _check(subtree: str, value: dict[str, Any]) -> None:
    """Raise ValueError as the reader of the entry would, or where it would pass over a key."""
    if subtree == "about":
        about = About.from_value(value)
        for key, given in value.items():
            if given not in (None, []) and getattr(about, key, given) in (None, ()):
                raise ValueError(f"{key}: {given!r} is not valid, and is ignored")
        if about.kind is not None:
            kind(about.kind)
        return
    if not isinstance(value.get("pattern"), str):
        raise ValueError("the entry is ignored without a pattern, such as home.#")
    Pattern(value["pattern"])
    if subtree == "history":
        Keep.parse(value)
    elif subtree == "policy":
        text = str(value.get("policy", ""))
        try:
            Policy.parse(text)
        except ValueError as error:
            raise ValueError(f"{error}{did_you_mean(text, KINDS)}") from None


async def _agent_mistakes(client: Client, path: Path) -> list[str]:
    if len(path) < 3:
        return [f"no agent reads {path}: configuration lies at and below agent.KIND.NAME"]
    root, name = Path(path[:3]), str(path[1])
    entries = {entry.name: entry for entry in installed(AGENTS)}
    names = [str(child.path[-1]) for child in await client.children(STATUS / (name,))]
    if name not in entries:
        return [] if names else [f"no agent type called {name} is installed here{did_you_mean(name, entries)}"]
    lines = []
    if str(root[2]) not in names and (hint := did_you_mean(str(root[2]), names)):
        lines.append(f"the agent {name}/{root[2]} has never run{hint}")
    try:
        agent = entries[name].load()()
    except ImportError:
        return lines  # the agent runs on a machine that has its libraries
    own, tree = await _configuration(client, root, agent.reads)
    return [*lines, *agent.review(path, own, tree)] if path in own or (own and path == root) else lines


async def _configuration(client: Client, root: Path, reads: Iterable[str]) -> tuple[dict[Path, Any], dict[Path, Any]]:
    """Read an agent's own entries, and those that match its patterns."""
    own = await _values(client, root, None)
    tree: dict[Path, Any] = {}
    for pattern in reads:
        tree |= await _values(client, ROOT, Pattern(pattern))
    return own, tree


async def _values(client: Client, top: Path, pattern: Pattern | None) -> dict[Path, Any]:
    async with client.tree(top, pattern) as rows:
        return {row.path: row.value async for row in rows}
