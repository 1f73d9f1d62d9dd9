"""OCPP-J's calls over a WebSocket, in both directions.

Real wallboxes break the schemas in harmless ways, such as extra fields and long names. The library's ``ChargePoint``
takes that for an error, so only its framing is used. Payloads are plain maps, with keys in snake case.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from typing import Any, Final
from uuid import uuid4

import anyio
from aiohttp import ClientWebSocketResponse, WSMsgType, web
from ocpp.charge_point import camel_to_snake_case, remove_nones, snake_to_camel_case
from ocpp.exceptions import OCPPError
from ocpp.messages import Call, CallError, CallResult, unpack

from kvnode.data.system.wakeup import Wakeup

log: Final = logging.getLogger(__name__)

Payload = dict[str, Any]
Socket = web.WebSocketResponse | ClientWebSocketResponse

ANSWER_S: Final = 20.0
OPTIONAL_S: Final = 10.0
TURN_S: Final = 2.0
"""Only one call may be open at a time. An optional one holds up a demand for no longer than this."""


class NoAnswer(Exception):
    """Raised by a handler to leave a call unanswered."""


@dataclass(slots=True)
class _OpenCall:
    answered: Wakeup = field(default_factory=Wakeup)
    reply: Payload | None = None


class Peer:
    """The other end of a connection. `answer` gets each of its calls, and returns None for an unknown action."""

    def __init__(self, socket: Socket, answer: Callable[[str, Payload], Payload | None]) -> None:
        self._socket: Final = socket
        self._answer: Final = answer
        self._turn: Final = anyio.Lock()
        self._asking: Final = anyio.Lock()
        self._open: Final[dict[str, _OpenCall]] = {}

    async def serve(self) -> None:
        """Handle messages until the connection ends."""
        with suppress(ConnectionError):
            while (message := await self._socket.receive()).type is WSMsgType.TEXT:
                try:
                    await self._handle(unpack(message.data))
                except (OCPPError, NoAnswer, ValueError, RecursionError):
                    log.debug("ignoring a message")  # not quoted: it may hold the number of an RFID card

    async def demand(self, request: Any, seconds: float = ANSWER_S) -> Payload | None:
        """Make one of the library's calls. Returns the reply, an empty one for an error, or None for silence."""
        return await self._call(request, seconds, seconds)

    async def ask(self, request: Any) -> Payload | None:
        """Like :meth:`demand`, for an optional call. Demands go first."""
        async with self._asking:
            return await self._call(request, TURN_S, OPTIONAL_S)

    async def _call(self, request: Any, turn_s: float, wait_s: float) -> Payload | None:
        id, waiting = str(uuid4()), _OpenCall()
        payload = snake_to_camel_case(remove_nones(asdict(request)))
        self._open[id] = waiting
        try:
            async with self._turn:
                await self._socket.send_str(Call(id, type(request).__name__, payload).to_json())
                await waiting.answered.wait(turn_s)
            await waiting.answered.wait(wait_s - turn_s)
        except ConnectionError:
            return None
        finally:
            del self._open[id]
        return waiting.reply

    async def _handle(self, message: Call | CallResult | CallError) -> None:
        given = getattr(message, "payload", None)
        payload = camel_to_snake_case(given) if isinstance(given, dict) else {}
        if isinstance(message, Call):
            reply = self._answer(str(message.action), payload)
            if reply is None:
                frame: CallError | CallResult = CallError(message.unique_id, "NotImplemented", "", {})
            else:
                frame = CallResult(message.unique_id, snake_to_camel_case(reply))
            await self._socket.send_str(frame.to_json())
        elif (waiting := self._open.get(str(message.unique_id))) is not None:
            waiting.reply = payload
            waiting.answered.set()
