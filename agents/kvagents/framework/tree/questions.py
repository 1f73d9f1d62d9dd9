"""Remote calls to agents. Questions and answers travel as events in the tree.

::

    async with ask(kv, "series/house", "query", {"path": "home.attic.temp"}) as parts:
        async for part in parts:
            ...

    with link.answering("query", run_query):                        # in the agent's run()
        await anyio.sleep_forever()

A question is sent to ``@.ask``, followed by the agent's path below ``@.status.agent``. The answer comes in one or more
parts, each small enough for an event. Nothing is stored, so a stopped agent never answers; the caller applies a timeout
to each part.

In a secured cluster only the asker hears the answer. A call is open to users who may change the agent's configuration.
A ``public`` call is open to every login, and must filter what it reveals with :meth:`Question.permitted`.
"""

from __future__ import annotations

import logging
import secrets
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, asynccontextmanager, contextmanager
from itertools import count
from typing import Any, Final

import anyio
from anyio.abc import TaskGroup

from kvagents.framework.errors import Failed, shown
from kvagents.framework.supervision.supervise import describe, first_error
from kvagents.framework.tree.follower import Follower
from kvagents.framework.tree.kv import WatchItem
from kvnode.client import Client, EventItem, KvError, Uptodate
from kvnode.core.path import Path
from kvnode.model.questions import ANSWER, ANYBODY, ASK, CAUSE

log = logging.getLogger(__name__)

MAX_ID: Final = 64
TIMEOUT_S: Final = 10.0
MAX_AT_ONCE: Final = 16
"""The maximum number of concurrent questions. Further ones are dropped."""


class Question(dict[str, Any]):
    """The arguments of a call. `user` is the asker as the node authenticated them; None has all rights."""

    def __init__(self, arguments: Mapping[str, Any], user: str | None, kv: Client) -> None:
        super().__init__(arguments)
        self.user: Final = user
        self._kv: Final = kv

    async def permitted(self, paths: Sequence[Path], *, write: bool = False) -> list[Path]:
        """Those of `paths` that the asker may read, or write. Raises KvError."""
        if self.user is None or not paths:
            return list(paths)
        verdicts = await self._kv.trust.may(self.user, paths, write=write)
        return [path for path, may in zip(paths, verdicts, strict=True) if may]


Answer = Callable[[Question], AsyncIterator[Any]]
"""A handler: takes the arguments and yields the parts of the answer. Raises :class:`Failed` to refuse."""
Explain = Callable[[Path], str | None]
"""Returns the reason for the present command at a path, or None if the binding does not command that path."""


@asynccontextmanager
async def ask(
    kv: Client, agent: str, call: str, arguments: Mapping[str, Any], *, timeout_s: float = TIMEOUT_S
) -> AsyncGenerator[AsyncGenerator[Any]]:
    """Query the agent ``KIND/NAME`` and provide the parts of its answer.

    Iterating raises KvError, or :class:`Failed` if the agent refuses or does not answer.
    """
    id = secrets.token_hex(8)
    place = ANSWER / (getattr(kv, "user", None) or ANYBODY, id)

    async def parts(events: AsyncIterator[EventItem]) -> AsyncGenerator[Any]:
        for number in count():
            try:
                with anyio.fail_after(timeout_s):
                    item = await anext(events)
            except TimeoutError:
                raise Failed("no_answer", f"the agent {agent} does not answer") from None
            reply = item.value if isinstance(item.value, dict) else {}
            if "error" in reply:
                raise Failed(str(reply["error"]), str(reply.get("message", reply["error"])))
            if reply.get("number", number) != number:
                raise Failed("no_answer", f"part of the answer of the agent {agent} was lost")
            if "part" in reply:
                yield reply["part"]
            if reply.get("last"):
                return

    async with kv.events(place) as events:
        await kv.send(ASK / tuple(agent.split("/")), {"id": id, "call": call, "arguments": dict(arguments)})
        answer = parts(events)
        try:
            yield answer
        finally:
            await answer.aclose()


class Questions:
    """Answers an agent's questions in `tasks`. `agent` is its path below ``@.status.agent``."""

    def __init__(self, tasks: TaskGroup, kv: Client, follower: Follower, agent: Path, root: Path) -> None:
        self._tasks: Final = tasks
        self._kv: Final = kv
        self._follower: Final = follower
        self._place: Final = ASK / agent
        self._root: Final = root
        self._answers: Final[dict[str, tuple[Answer, bool]]] = {}
        self._explainers: Final[list[Explain]] = []
        self._explaining: Final = ExitStack()
        self._in_progress = 0
        self.listening = anyio.Event()
        """Set once the node passes questions on; earlier ones are lost."""

    @contextmanager
    def answering(self, call: str, answer: Answer, *, public: bool = False) -> Iterator[None]:
        """Handle this call with `answer` for the duration of the block."""
        if not self._answers:
            self.listening = anyio.Event()
            self._unsubscribe = self._follower.subscribe(self._place, self._on_item, config=self._root)
        self._answers[call] = answer, public
        try:
            yield
        finally:
            del self._answers[call]
            if not self._answers:
                self._unsubscribe()

    @contextmanager
    def explaining(self, explain: Explain) -> Iterator[None]:
        """Let `explain` answer ``kv why`` for the duration of the block. Each binding may have its own."""
        if not self._explainers:
            self._explaining.enter_context(self.answering(CAUSE, self._causes))
        self._explainers.append(explain)
        try:
            yield
        finally:
            self._explainers.remove(explain)
            if not self._explainers:
                self._explaining.close()

    async def _causes(self, question: Question) -> AsyncIterator[str]:
        given = question.get("paths")
        paths = [path for path in given if isinstance(path, Path)] if isinstance(given, list) else []
        for reason in dict.fromkeys([explain(path) for explain in self._explainers for path in paths]):
            if reason:
                yield reason

    def _on_item(self, item: WatchItem) -> None:
        """Handle a question. Excess questions are dropped; the caller times out and may retry."""
        if isinstance(item, Uptodate):
            self.listening.set()
        if not isinstance(item, EventItem):
            return
        question = item.value
        if isinstance(question, dict) and _is_id(question.get("id")) and self._in_progress < MAX_AT_ONCE:
            self._in_progress += 1
            self._tasks.start_soon(self._handle, question, item.principal)

    async def _handle(self, question: Mapping[str, Any], user: str | None) -> None:
        place = ANSWER / (user or ANYBODY, question["id"])
        arguments = question.get("arguments")
        try:
            asked = Question(arguments if isinstance(arguments, dict) else {}, user, self._kv)
            await self._answer(place, question.get("call"), asked)
        except KvError as error:
            log.debug("cannot answer: %s", error)
        finally:
            self._in_progress -= 1

    async def _answer(self, place: Path, call: Any, question: Question) -> None:
        try:
            if call not in self._answers:
                raise Failed("unknown_call", f"this agent does not know the call {shown(call)}")
            answer, public = self._answers[call]
            if not public and not await question.permitted([self._root], write=True):
                raise Failed("denied", f"you may not do this: it takes the right to write {self._root}")
            numbers = count()
            async for part in answer(question):
                await self._kv.send(place, {"part": part, "number": next(numbers)})
            await self._kv.send(place, {"last": True, "number": next(numbers)})
        except KvError:
            raise
        except Exception as error:
            code, message, _ = describe(first_error(error))
            await self._kv.send(place, {"error": code, "message": message})


def _is_id(id: Any) -> bool:
    if not isinstance(id, str):
        return False
    return 0 < len(id) <= MAX_ID and id.isascii() and id.isprintable()
