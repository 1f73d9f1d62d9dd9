"""A broker without a tree: what is retained stays in memory."""

from __future__ import annotations

from collections.abc import Iterator

from kvagents.mqtt.session import Answer, Broker, Connection, Message
from kvagents.mqtt.session.topics import fits


class MemoryUpstream:
    """Gives each message back at once. With `holds` answers wait until :meth:`settle`."""

    def __init__(self) -> None:
        self.broker: Broker | None = None
        self.kept: dict[str, Message] = {}
        self.is_full = self.is_loading = False
        self.holds = False
        self.open: list[Answer] = []
        self.ends: list[tuple[str, bool]] = []

    def connected(self, connection: Connection) -> None:
        assert connection.session is not None

    def ended(self, connection: Connection, will: bool) -> None:
        assert connection.session is not None
        self.ends.append((connection.session.client_id, will))

    def publish(self, message: Message, connection: Connection, answer: Answer | None) -> None:
        self.take(message)
        if answer is not None:
            self.open.append(answer)
        if not self.holds:
            self.settle()

    def take(self, message: Message) -> None:
        assert self.broker is not None
        self.keep(message)
        self.broker.deliver(message)

    def keep(self, message: Message) -> None:
        if message.retain and message.payload:
            self.kept[message.topic] = message
        elif message.retain:
            self.kept.pop(message.topic, None)

    def settle(self, reason: int = 0) -> None:
        answers, self.open = self.open, []
        for answer in answers:
            answer(reason)

    def retained(self, levels: tuple[str, ...]) -> Iterator[Message | None]:
        for message in list(self.kept.values()):
            yield message if fits(levels, message.topic) else None

    def review_wills(self, is_allowed: object) -> None: ...

    def tick(self, now: float) -> None: ...

    def was_stopped(self, now: float) -> bool:
        return False
