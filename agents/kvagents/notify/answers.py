"""Listens for the answers that come through one channel, while it has open questions."""

from __future__ import annotations

from collections import deque
from typing import Any, Final

import anyio

from kvagents.framework import Failed, Link
from kvagents.framework.toolbox.http_client import HttpClient, HttpError
from kvagents.framework.toolbox.inbox import Answer, Button
from kvagents.framework.toolbox.inbox_writes import Closed, answer_question
from kvagents.notify import ntfy, telegram
from kvagents.notify.config import Ntfy, PushService
from kvagents.notify.language import Language, read_language
from kvagents.notify.message import Notification
from kvagents.notify.phone_address import server_for_phones
from kvagents.notify.questions import Questions
from kvnode.client import KvError
from kvnode.core.path import Path
from kvnode.data.errors import Severity
from kvnode.data.system.wakeup import Wakeup
from kvnode.security.people import people_called

LINGER_S: Final = 60.0
"""Listening goes on this long after the last question, to tell those who press too late."""
MAX_PAUSE_S: Final = 15.0
"""The longest pause between two attempts to listen, since someone is waiting."""
QUOTED_CHARS: Final = 200
"""A confirmation repeats this much of its question."""
MAX_CONFIRMED: Final = 100
"""The number of ntfy's buttons that are remembered, so that each is confirmed once."""
FOR_ADULTS: Final = "Only an adult can answer this question."
NOT_ALLOWED: Final = "You may not give this answer."


class Answers:
    """The way back of a channel with buttons."""

    def __init__(self, target: Ntfy | PushService, questions: Questions, link: Link, http: HttpClient) -> None:
        self._target: Final = target
        self._questions: Final = questions
        self._link: Final = link
        self._http: Final = http
        self._place: Final = link.path / ("answers",)
        self._changed: Final = Wakeup()
        self._shown: Final[dict[str, int]] = {}
        """The ID of the Telegram message that shows each question."""
        self._failures = 0
        self._confirmed: Final[deque[str]] = deque(maxlen=MAX_CONFIRMED)

    def take(self, entry: Path, value: Any) -> None:
        """Record a change below ``@.inbox``."""
        self._questions.take(entry, value, self._link.wall())
        self._changed.set()

    def shown(self, question: str, message_id: int) -> None:
        """Note a message whose buttons are to be removed when its question closes."""
        self._shown[question] = message_id
        self._changed.set()

    async def run(self) -> None:
        """Listen whenever a question is open, until cancelled."""
        if isinstance(self._target, PushService):
            self._link.shared.channels[self._press] = self._target.receiver
        self._link.works(self._link.path / ("buttons",))
        try:
            while True:
                self._link.works(self._place)
                while not await self._has_open_questions():
                    await self._changed.wait()
                async with anyio.create_task_group() as tasks:
                    tasks.start_soon(self._keep_listening)
                    await self._until_idle()
                    tasks.cancel_scope.cancel()
        finally:
            if isinstance(self._target, PushService):
                del self._link.shared.channels[self._press]

    async def _has_open_questions(self) -> bool:
        """Return True if a question is open, after removing the buttons of those that are not."""
        self._changed.clear()
        for question in [one for one in self._shown if self._questions.is_closed(one, self._link.wall())]:
            assert isinstance(self._target, PushService)
            await telegram.remove_buttons(self._target, self._http, self._shown.pop(question))
        return bool(self._questions.open(self._link.wall()))

    async def _until_idle(self) -> None:
        while True:
            is_waiting = await self._has_open_questions()
            now = self._link.wall()
            ends_s = [(expires - now).total_seconds() for expires in self._questions.open(now).values()]
            await self._changed.wait(min([LINGER_S, *ends_s]))
            if not is_waiting and not self._changed.is_set():
                return

    async def _keep_listening(self) -> None:
        link, target = self._link, self._target
        while True:
            pause_s = 0.0
            try:
                if isinstance(target, Ntfy):
                    self._check_buttons(target)
                    await ntfy.listen(target, self._http, self._press_in_ntfy, self._works)
                else:
                    await link.shared.listen(target, self._http, self._works)
            except (Failed, KvError) as error:
                link.failed(self._place, error.code, f"answers cannot arrive: {error.message}")
                if isinstance(error, HttpError):
                    pause_s = error.retry_after_s or 0.0
            self._failures += 1
            await anyio.sleep(max(min(link.policy.delay_s(self._failures, link.random), MAX_PAUSE_S), pause_s))

    def _works(self) -> None:
        self._link.works(self._place)

    def _check_buttons(self, target: Ntfy) -> None:
        place = self._link.path / ("buttons",)
        if server_for_phones(target, target.url) is None:
            message = "the buttons post to loopback, which phones cannot reach: set server to the URL in their ntfy app"
            self._link.failed(place, "buttons", message, Severity.WARNING)
        else:
            self._link.works(place)

    async def _press(self, token: str, by: str = "") -> str | None:
        """Store an answer from Telegram, and return the notice for the person."""
        pressed = self._questions.pressed(token)
        if pressed is None:
            return None
        entry, button = pressed
        try:
            await self._store(entry, button, by, "Telegram")
        except Closed as closed:
            return await self._notice(closed)
        return button.title

    async def _notice(self, closed: Closed) -> str:
        """Say in the household's language why an answer does not count."""
        language = await read_language(self._link.kv, Language())
        if closed.answered_by is None:
            return language.template(closed.message)
        return language.text("{name} has answered already.", name=closed.answered_by)

    async def _press_in_ntfy(self, token: str, is_live: bool = False) -> Notification | None:
        """Store a press, and return its confirmation. Old ones, which the server repeats, get none."""
        pressed = self._questions.pressed(token)
        if pressed is None or token in self._confirmed:
            return None
        entry, button = pressed
        question = self._questions.text_of(entry)
        outcome = f"\N{CHECK MARK} {button.title}"
        try:
            await self._store(entry, button, "", "ntfy")
        except Closed as closed:
            if not is_live:
                return None
            outcome = await self._notice(closed)
        self._confirmed.append(token)
        return Notification(self._link.wall(), f"{outcome}\n{question[:QUOTED_CHARS]}")

    async def _store(self, entry: Path, button: Button, by: str, via: str) -> None:
        """Store an answer. ntfy does not say who has pressed, so the channel's name does. Raises Closed."""
        answer = Answer(button.action, by or str(self._link.path[-1]), via, self._link.wall())
        await self._check_rights(entry, answer)
        await answer_question(self._link.kv, entry, answer)
        self._failures = 0

    async def _check_rights(self, entry: Path, answer: Answer) -> None:
        """Raise Closed if the channel or the account has the name of a person who may not give this answer."""
        calls = self._link.kv.trust
        trust = await calls.get()
        if trust is None:
            return
        for user in people_called(trust, [answer.by, *map(str, self._link.path[3:])]):
            if not await calls.may_answer(user, entry, answer.action):
                raise Closed(None, FOR_ADULTS if (await calls.rights(user)).is_child else NOT_ALLOWED)
