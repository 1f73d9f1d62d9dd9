"""A connection to Home Assistant's WebSocket API."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass, field
from itertools import count
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import urlsplit

import anyio

from kvagents.framework import SECRETS, Failed, Lost, Machine, first_error
from kvagents.framework.toolbox.tcp import discard_late_data, resolve_host
from kvagents.framework.toolbox.tls import context_from_secrets
from kvnode.data.system.extras import install_command

if TYPE_CHECKING:
    import aiohttp

CONNECT_S: Final = 10.0
ANSWER_S: Final = 30.0
PING_S: Final = 20.0
CLOSE_S: Final = 2.0
MAX_MESSAGE_BYTES: Final = 64 << 20
"""All states come in one message, as does each registry."""
_BAD_VALUES: Final = ("invalid_format", "service_validation_error")


class WrongToken(Failed):
    """Home Assistant has refused the token. It counts each attempt towards a ban of this host."""

    def __init__(self, url: str) -> None:
        super().__init__("token", f"{url} refuses the token; put a new long-lived access token into the secrets file")


@dataclass(frozen=True, slots=True)
class Login:
    """An address and its secrets. `ca` is the file of a certificate authority."""

    url: str
    token: str = field(repr=False)
    ca: str | None = None


def login_for(url: str, machine: Machine) -> Login:
    """Find the token under the whole address, so that an edit of the tree cannot send it elsewhere. Raises Failed."""
    secret = machine.secret(url) or machine.secret(f"{url}/")
    token, ca = secret.get("token"), secret.get("ca")
    if not isinstance(token, str) or not token.strip():
        file = machine.secrets or machine.data / SECRETS
        raise Failed("secrets", f'there is no token; add this line to {file}: "{url}": {{token: TOKEN}}')
    return Login(url, token.strip(), None if ca is None else str(ca))


class Api:
    """An authenticated connection."""

    def __init__(self, socket: aiohttp.ClientWebSocketResponse[Any]) -> None:
        self._socket: Final = socket
        self._ids: Final = count(1)
        self._sending: Final = anyio.Lock()  # ids must arrive in order
        self._waiting: Final[dict[int, Callable[[dict[str, Any]], None]]] = {}
        self._subscriptions: Final[dict[int, Callable[[Any], None]]] = {}

    async def ask(self, type: str, hear: Callable[[Any], None] | None = None, **fields: Any) -> Any:
        """Send a request and return its result. `hear` gets the events of a subscription. Raises Failed."""
        answer: dict[str, Any] = {}
        answered = anyio.Event()

        def take(message: dict[str, Any]) -> None:
            answer.update(message)
            answered.set()

        number = 0
        try:
            with anyio.fail_after(ANSWER_S):
                async with self._sending:
                    number = next(self._ids)
                    self._waiting[number] = take
                    if hear is not None:
                        self._subscriptions[number] = hear
                    await self._socket.send_str(json.dumps({**fields, "id": number, "type": type}))
                await answered.wait()
        except TimeoutError:
            raise Failed("timeout", f"Home Assistant has not answered within {ANSWER_S:g} s") from None
        except OSError:
            raise Lost("lost", "the connection to Home Assistant is closed") from None
        finally:
            self._waiting.pop(number, None)
        if not answer.get("success"):
            error = answer.get("error") or {}
            code = "bad_value" if error.get("code") in _BAD_VALUES else "refused"
            raise Failed(code, " ".join(f"Home Assistant says: {error.get('message')}".split()))
        return answer.get("result")

    async def call(self, service: str, data: Mapping[str, Any]) -> None:
        """Call a service such as ``light.turn_on``. Raises Failed."""
        domain, _, name = service.partition(".")
        await self.ask("call_service", domain=domain, service=name, service_data=data)

    async def read(self) -> None:
        """Dispatch messages. Raises Lost when the connection ends."""
        while True:
            message = await _receive(self._socket)
            number = message.get("id", 0)
            if message.get("type") == "event" and number in self._subscriptions:
                self._subscriptions[number](message["event"])
            elif number in self._waiting:
                self._waiting[number](message)


async def _receive(socket: aiohttp.ClientWebSocketResponse[Any]) -> dict[str, Any]:
    data = (await socket.receive()).data
    if not isinstance(data, str):
        raise Lost("lost", "Home Assistant has closed the connection, or no longer answers")
    try:
        message = json.loads(data)
    except ValueError:
        message = None
    if not isinstance(message, dict):
        raise Lost("protocol", "the server does not speak Home Assistant's WebSocket API")
    return message


async def _log_in(login: Login, stack: AsyncExitStack) -> aiohttp.ClientWebSocketResponse[Any]:
    try:
        import aiohttp
    except ImportError:
        raise Failed("missing_package", f"aiohttp is not installed: {install_command('hass')}") from None

    with suppress(ValueError):  # aiohttp names the mistake in an address
        if host := urlsplit(login.url).hostname:
            await resolve_host(host)
    # Where aiodns is installed, aiohttp would use it instead of the system's resolver, and find no .local name.
    connector = aiohttp.TCPConnector(resolver=aiohttp.ThreadedResolver())
    session = await stack.enter_async_context(aiohttp.ClientSession(connector=connector))
    try:
        with anyio.fail_after(CONNECT_S):
            socket = await session.ws_connect(
                f"{login.url}/api/websocket",
                heartbeat=PING_S,
                max_msg_size=MAX_MESSAGE_BYTES,
                ssl=context_from_secrets(login.ca) if login.url.startswith("https:") else True,
            )
            stack.push_async_callback(_close, socket)
            discard_late_data(socket.get_extra_info("socket"))
            if (await _receive(socket)).get("type") != "auth_required":
                raise Failed("protocol", f"{login.url} is not a Home Assistant")
            await socket.send_json({"type": "auth", "access_token": login.token})
            answer = await _receive(socket)
    except aiohttp.WSServerHandshakeError as error:
        hint = "it may have banned this host, see its ip_bans.yaml" if error.status == 403 else "check the address"
        raise Failed("unreachable", f"{login.url} answers with HTTP status {error.status}; {hint}") from None
    except TimeoutError:
        raise Failed("unreachable", f"{login.url} has not answered within {CONNECT_S:g} s") from None
    except (aiohttp.ClientError, OSError) as error:
        raise Failed("unreachable", f"cannot reach {login.url}: {getattr(error, 'strerror', '') or error}") from None
    if answer.get("type") != "auth_ok":
        raise WrongToken(login.url)
    return socket


async def _close(socket: aiohttp.ClientWebSocketResponse[Any]) -> None:
    with anyio.move_on_after(CLOSE_S):
        await socket.close()


@asynccontextmanager
async def connected(login: Login) -> AsyncIterator[Api]:
    """Connect and log in. Raises Failed, also when the connection is lost later."""
    stack = AsyncExitStack()
    try:
        api = Api(await _log_in(login, stack))
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(api.read)
            yield api
            tasks.cancel_scope.cancel()
    except ExceptionGroup as group:
        raise first_error(group) from None
    finally:
        with anyio.move_on_after(2 * CLOSE_S, shield=True):
            await stack.aclose()
