"""Commands that a person gives through a server: on the page, or with an MQTT client.

Each server starts on the first host when it is first needed.
"""

from __future__ import annotations

from typing import Any, Final
from urllib.parse import quote

import anyio

from kvnode.core.path import Path
from kvnode.transport.address import parse_address

from .house import USER, House
from .mqtt import BrokerProgram
from .network import HOST
from .programs import Place, Program

START_S: Final = 2.0
"""The time that a server gets to read the tree and to listen."""
_MQTT_5: Final = 5
_NOT_CARRIED_OUT: Final = 409
"""The status for an outcome such as overruled. As with ``set``, a later step checks the outcome."""


class PageProgram(Program):
    """``kv web serve`` on a host."""

    def __init__(self, place: Place) -> None:
        super().__init__(f"page@{place.name}", place)
        self.address: Final = f"{HOST}:{place.network.reserve(place.name)}"

    async def main(self) -> None:
        """Run the server."""
        from kvagents.web import serve

        await serve.serve(serve.Options(parse_address(self.address), [self.place.address]))


class Servers:
    """The page and the broker that the people of a house use."""

    def __init__(self, house: House) -> None:
        self._house: Final = house
        self._page: PageProgram | None = None
        self._broker: BrokerProgram | None = None
        self._login: Final[dict[str, str]] = {}

    @property
    def _place(self) -> Place:
        return self._house.place(next(iter(self._house.nodes), ""))

    async def _start(self, server: Program) -> None:
        await self._house.add(server)
        await anyio.sleep(START_S)

    async def tap(self, path: str, value: Any) -> None:
        """Command a point through the HTTP API, and wait for the outcome. Raises ValueError."""
        from aiohttp import ClientError, ClientSession

        if self._page is None:
            self._page = PageProgram(self._place)
            self._login["Authorization"] = f"Bearer {USER}:{self._house.issue_token()}"
            await self._start(self._page)
        url = f"http://{self._page.address}/api/v1/commands/{quote(path, safe='')}"
        with self._place.running(USER):
            try:
                async with ClientSession(headers=self._login) as session, session.post(url, json=value) as answer:
                    if not answer.ok and answer.status != _NOT_CARRIED_OUT:
                        raise ValueError(f"the page answers {await answer.text()}")
            except ClientError as error:
                raise ValueError(f"the page does not answer: {error}") from None

    async def publish(self, path: str, value: Any) -> None:
        """Publish a value at its topic below ``kv/``, and wait for the acknowledgement. Raises ValueError."""
        from kvagents.mqtt.codec import Connect, Publish
        from kvagents.mqtt.io.client import ClientError, connected
        from kvagents.mqtt.tree.paths import topic_of
        from kvagents.mqtt.tree.payloads import payload_of

        topic = topic_of(Path.parse(path))
        if topic is None:
            raise ValueError(f"{path} has no topic")
        if self._broker is None:
            self._broker = BrokerProgram(USER, self._place, self._place.network.reserve(self._place.name))
            await self._start(self._broker)
        with self._place.running(USER):
            try:
                async with connected(self._broker.address, Connect(_MQTT_5, "")) as client:
                    await client.publish(Publish(topic, payload_of(value), qos=1))
            except* ClientError as errors:
                raise ValueError(str(errors.exceptions[0])) from None
