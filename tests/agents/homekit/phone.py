"""aiohomekit as a phone, for tests without an event loop."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from types import SimpleNamespace
from typing import Any

from aiohomekit.characteristic_cache import CharacteristicCacheMemory
from aiohomekit.controller.ip.discovery import IpDiscovery
from aiohomekit.controller.ip.pairing import IpPairing
from aiohomekit.exceptions import AuthenticationError, HomeKitException
from aiohomekit.model.characteristics import CharacteristicsTypes
from aiohomekit.model.feature_flags import FeatureFlags
from aiohomekit.uuid import normalize_uuid
from anyio.from_thread import BlockingPortal, start_blocking_portal

from tests.support.nodes import wait_for

NO_RESPONSE = -70402
READ_ONLY = -70404
INVALID = -70410
TYPES = {normalize_uuid(value): name for name, value in vars(CharacteristicsTypes).items() if name.isupper()}


class Phone:
    """Characteristics are named by their accessory and aiohomekit's word, as in ``("Hall Lamp", "ON")``."""

    def __init__(self, portal: BlockingPortal) -> None:
        self.portal = portal
        self.controller = SimpleNamespace(pairings={}, _char_cache=CharacteristicCacheMemory())
        self.pairing: Any = None
        self.numbers: dict[str, dict[str, tuple[int, int]]] = {}
        self.events: list[tuple[tuple[int, int], Any]] = []

    def pair(self, port: int, code: str) -> None:
        async def pair() -> Any:
            host = "127.0.0.1"
            found = SimpleNamespace(address=host, addresses=[host], port=port, feature_flags=FeatureFlags(0))
            discovery = IpDiscovery(self.controller, found)
            try:
                return await (await discovery.async_start_pairing("phone"))(code)
            finally:
                await discovery.close()

        self.pairing = self.portal.call(pair)

    def connect(self) -> None:
        """Start a new session, and wait for the accessories."""
        keys = self.pairing.pairing_data

        wait_for(lambda: self.dial(keys), "the bridge")

    def dial(self, keys: dict[str, Any]) -> bool:
        """Try once. Left to itself, aiohomekit would wait ten seconds for a closed port."""
        self.close()
        with suppress(OSError, HomeKitException):
            socket.create_connection((keys["AccessoryIP"], keys["AccessoryPort"]), 1).close()
            self.pairing = self.portal.call(lambda: IpPairing(self.controller, keys))
            return bool(self.look())
        return False

    def look(self) -> dict[str, dict[str, tuple[int, int]]]:
        """Fetch the accessories, and return the numbers of their characteristics."""
        self.numbers = {}
        for accessory in self.portal.call(self.pairing.list_accessories_and_characteristics):
            chars = {TYPES[one["type"]]: one for service in accessory["services"] for one in service["characteristics"]}
            self.numbers[chars["NAME"]["value"]] = {name: (accessory["aid"], one["iid"]) for name, one in chars.items()}
        return self.numbers

    def read(self, accessory: str, char: str) -> Any:
        """Return the value, or the status if there is none."""
        key = self.numbers[accessory][char]
        reply = self.portal.call(self.pairing.get_characteristics, [key])[key]
        return reply.get("value", reply.get("status"))

    def sees(self, accessory: str, char: str, value: Any) -> None:
        wait_for(lambda: self.read(accessory, char) == value, f"{accessory} {char} = {value}")

    def write(self, accessory: str, **values: Any) -> set[int]:
        """Write in one request, and return the statuses of failures."""
        writes = [(*self.numbers[accessory][char], value) for char, value in values.items()]
        return {reply["status"] for reply in self.portal.call(self.pairing.put_characteristics, writes).values()} - {0}

    def put(self, route: str, body: dict[str, Any]) -> dict[str, Any]:
        """Make a request that aiohomekit has no method for, and return the reply."""
        return self.portal.call(self.pairing.connection.put_json, route, body)

    def subscribe(self, accessory: str, char: str) -> tuple[int, int]:
        self.pairing.dispatcher_connect(self._hear)
        self.portal.call(self.pairing.subscribe, [self.numbers[accessory][char]])
        return self.numbers[accessory][char]

    def _hear(self, event: dict[tuple[int, int], dict[str, Any]]) -> None:
        self.events += [(key, reply.get("value")) for key, reply in event.items()]

    def close(self) -> None:
        if self.pairing is not None:
            self.portal.call(self.pairing.shutdown)
            self.portal.call(asyncio.sleep, 0)  # its socket closes in the next turn of the loop


class _ClosingLoop(asyncio.SelectorEventLoop):
    """Closes its sockets at the end. aiohomekit forgets one that a stopping bridge resets right after it connects."""

    def __init__(self) -> None:
        super().__init__()
        self._dialled = ExitStack()

    async def sock_connect(self, sock: socket.socket, address: Any) -> None:
        self._dialled.enter_context(sock)
        await super().sock_connect(sock, address)

    def close(self) -> None:
        super().close()
        self._dialled.close()


@contextmanager
def phone() -> Iterator[Phone]:
    with ExitStack() as stack:
        made = Phone(stack.enter_context(start_blocking_portal(backend_options={"loop_factory": _ClosingLoop})))
        stack.callback(made.close)
        yield made


def pair_patiently(pair: Callable[[], Any]) -> Any:
    """HAP-python drops leading zeros that aiohomekit keeps, so about one handshake in a hundred refuses the code."""
    for _ in range(2):
        with suppress(AuthenticationError):
            return pair()
    return pair()
