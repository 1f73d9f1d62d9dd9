"""The API routes for nodes, agents and value metadata."""

from __future__ import annotations

import logging
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager, suppress
from functools import cache
from typing import Any, Final

import anyio.to_thread
from aiohttp import web

from kvagents.framework import Failed
from kvagents.framework.toolbox.adoption import is_by_its_agent
from kvagents.web.arguments import object_in, path_errors, path_of, value_from
from kvagents.web.problem import Problem, answer
from kvagents.web.repeats import only_once
from kvagents.web.visitors import Visitor
from kvnode.client import Refused
from kvnode.client.points import visible
from kvnode.client.rows import details_row
from kvnode.core.path import ROOT, Path, PathError, Pattern
from kvnode.data.schemas import read_schema
from kvnode.model.applied import RECORD, differs, hashes_in
from kvnode.model.kinds import catalogue

log: Final = logging.getLogger(__name__)

AGENTS: Final = Path(("agent",))
MAX_ENTRIES: Final = 10_000
"""Maximum number of entries that a check reads for one subtree or pattern."""
ANSWER_S: Final = 3.0
_OF_AGENT: Final = {"denied": "denied", "unknown_call": "too_old"}


async def conflicts(request: web.Request, visitor: Visitor) -> web.Response:
    """``GET conflicts``."""
    found = await visitor.kv.conflicts(path_of(request.query.get("path", ":")))
    return answer({"rows": [details_row(reading) for reading in found]})


async def status(request: web.Request, visitor: Visitor) -> web.Response:
    """``GET status``."""
    return answer(await visitor.kv.status())


async def doctor(request: web.Request, visitor: Visitor) -> web.Response:
    """``GET doctor``."""
    found = await visitor.kv.inspection.diagnose()
    return answer({"findings": found["findings"]})


async def agent_log(request: web.Request, visitor: Visitor) -> web.Response:
    """``GET log/KIND/NAME``: the last lines that a running agent has logged."""
    from kvagents.framework import LOG_CALL

    async with _asking_agent(request, visitor, LOG_CALL) as lines:
        return answer({"rows": [line async for line in lines]})


@only_once
async def restart_agent(request: web.Request, visitor: Visitor) -> web.Response:
    """``POST restart/KIND/NAME``: make a running agent stop in order, and start again."""
    from kvagents.framework.running.restart import RESTART_CALL

    visitor.count_write()
    async with _asking_agent(request, visitor, RESTART_CALL) as parts:
        return answer({"restarting": await anext(parts)})


@asynccontextmanager
async def _asking_agent(request: web.Request, visitor: Visitor, call: str) -> AsyncIterator[AsyncIterator[Any]]:
    """Provide the answer of the agent that the route names. Raises Problem."""
    from kvagents.framework import ask

    agent = request.match_info["path"]
    try:
        await check_may_write(visitor, [AGENTS / tuple(agent.split("/")[:2])])
        async with ask(visitor.kv, agent, call, {}, timeout_s=ANSWER_S) as parts:
            yield parts
    except PathError as error:
        raise Problem("bad_path", str(error)) from None
    except Failed as error:
        raise Problem(_OF_AGENT.get(error.code, "timeout"), error.message) from None


async def drift(request: web.Request, visitor: Visitor) -> web.Response:
    """``GET drift``: the entries that came from the files of the house, and that people have changed since."""
    record = await visible(visitor.kv, RECORD)
    try:
        hashes = {} if record is None else hashes_in(record.value)
    except ValueError as error:
        raise Problem("too_old", str(error)) from None
    unchanged = set()
    for top in {Path(path[:2]) for path in hashes}:
        with suppress(Refused):
            async with visitor.kv.tree(top) as rows:
                async for row in rows:
                    if is_by_its_agent(row) or not differs(hashes, row.path, row.value):
                        unchanged.add(row.path)
    rights = None if visitor.user is None else await visitor.kv.trust.rights(visitor.user)
    changed = [path for path in hashes if path not in unchanged and (rights is None or rights.reads(path))]
    return answer({"paths": sorted(map(str, changed))})


async def kinds(request: web.Request, visitor: Visitor) -> web.Response:
    """``GET kinds``."""
    return answer(catalogue()["kinds"])


async def device_types(request: web.Request, visitor: Visitor) -> web.Response:
    """``GET device-types``."""
    return answer(catalogue()["devices"])


async def schemas(request: web.Request, visitor: Visitor) -> web.Response:
    """``GET schemas``: the attributes of all installed kinds of agents."""
    return answer(await anyio.to_thread.run_sync(_schemas))


@cache
def _schemas() -> dict[str, Any]:
    from kvagents.framework import resolved
    from kvagents.framework.running import registry

    found: dict[str, Any] = {}
    for kind in registry.known():
        try:
            found[kind] = resolved(read_schema(f"agent-{kind}"))
        except FileNotFoundError:  # a third-party agent: load it to find its schema
            try:
                name = registry.load(kind).schema
                if name is not None:
                    found[kind] = resolved(read_schema(name))
            except (registry.RegistryError, FileNotFoundError) as error:
                log.info("no schema: %s", error, extra={"kind": kind})
    return found


async def check(request: web.Request, visitor: Visitor) -> web.Response:
    """``POST check``: validate a configuration with the given entries changed. Null removes an entry."""
    from kvagents.framework import Config
    from kvagents.framework.running import registry
    from kvagents.framework.running.survey import planned

    asked = await object_in(request)
    kind, name, given = asked.get("kind"), asked.get("name"), asked.get("entries", {})
    if not (isinstance(kind, str) and isinstance(name, str) and name and isinstance(given, dict)):
        raise Problem("bad_request", "kind and name must be strings, and entries a map from path to value")
    with path_errors():
        root = AGENTS / (kind, name)
    changed = {path_of(text): None if data is None else await value_from(data) for text, data in given.items()}
    if any(not path.is_below(root) for path in changed):
        raise Problem("bad_request", f"an entry is not at or below {root}")
    await check_may_write(visitor, changed or (root,))
    try:
        loaded = await anyio.to_thread.run_sync(registry.load, kind)
    except registry.RegistryError as error:
        raise Problem("not_found", str(error)) from None
    stored = await entries_below(visitor, root)
    entries = {path: value for path, value in stored.items() if path not in changed} | changed
    tree: dict[Path, Any] = {}
    for pattern in loaded.reads:
        tree |= await entries_below(visitor, ROOT, Pattern(pattern))
    config = Config(root, {path: value for path, value in entries.items() if value is not None}, tree)
    plan = (await anyio.to_thread.run_sync(planned, loaded, config)).plan
    mistakes = (problem for problem in plan.problems if not problem.is_warning)
    problems = [{"path": str(p.path), "key": p.key, "code": p.code, "message": p.message} for p in mistakes]
    return answer({"problems": problems, "bindings": len(plan.bindings)})


async def check_may_write(visitor: Visitor, paths: Iterable[Path]) -> None:
    """Raise Problem unless the visitor may write all these paths."""
    if visitor.user is not None:
        rights = await visitor.kv.trust.rights(visitor.user)
        for path in paths:
            if not rights.may(path, "write"):
                raise Problem("denied", f"you may not write {path}")


async def entries_below(visitor: Visitor, path: Path, pattern: Pattern | None = None) -> dict[Path, Any]:
    """Return the values of a subtree. Raises Problem if it has too many."""
    found: dict[Path, Any] = {}
    async with visitor.kv.tree(path, pattern) as rows:
        async for row in rows:
            found[row.path] = row.value
            if len(found) > MAX_ENTRIES:
                raise Problem("too_many", f"more than {MAX_ENTRIES} entries at {path}: use the command line")
    return found
