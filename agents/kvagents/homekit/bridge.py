"""The HomeKit server. HAP-python pairs, encrypts and sends events, but would confirm each write at once."""

from __future__ import annotations

import asyncio
import json
import re
import socket
import time
from collections.abc import AsyncIterator, Iterable, Mapping
from contextlib import asynccontextmanager
from http import HTTPStatus
from ipaddress import IPv4Address, IPv4Network
from typing import Any, Final

import anyio
import ifaddr
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from pyhap.accessory import Bridge
from pyhap.accessory_driver import AccessoryDriver, AccessoryMDNSServiceInfo
from pyhap.const import HAP_SERVER_STATUS
from zeroconf.asyncio import AsyncZeroconf

from kvagents.framework import Failed, Link, Question
from kvagents.homekit.selection import Spec, Thing, clean
from kvagents.homekit.tile import Tile
from kvagents.homekit.writes import NO_RESPONSE, write
from kvnode.client import ABSENT
from kvnode.core.path import Path
from kvnode.data.system.listeners import stop_accepting
from kvnode.model.points import Points

IDENTITIES: Final = Path(("@", "homekit"))
ANNOUNCE_S: Final = 2.0
_ID: Final = re.compile(r"([0-9]{1,20})\.([0-9]{1,20})")
_BASE_36: Final = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ"
_BRIDGE_ON_IP: Final = 2 << 31 | 2 << 27


class Driver(AccessoryDriver):  # type: ignore[misc]  # the library has no types
    """A bridge with the identity `saved`, or a new one. `aids` are the accessories that phones know."""

    def __init__(self, link: Link, spec: Spec, saved: Any) -> None:
        super().__init__(address=str(spec.host), port=spec.port, loop=asyncio.get_running_loop(), advertise=False)
        self.aio_stop_event = asyncio.Event()
        self.accessory = Bridge(self, clean(f"kvnode {link.path[-1]}"))
        self.accessory.set_info_service("1.0", "kvnode", "Bridge", str(link.path[-1]))
        self.points: Final = Points()
        self.tiles: dict[int, Tile] = {}
        self.aids: set[int] = set()
        self.left_out: list[str] = []
        """A sentence for each thing that ``doors`` does not name."""
        self._saved = saved
        self._link: Final = link
        self._host: Final = spec.host
        try:
            if saved is not None:
                self._restore(saved)
        except (KeyError, TypeError, ValueError, AttributeError):
            raise Failed("damaged", "its entry below @.homekit is damaged: delete it, and pair again") from None

    def _restore(self, saved: Mapping[str, Any]) -> None:
        self.state.mac = saved["id"]
        self.state.private_key = Ed25519PrivateKey.from_private_bytes(bytes.fromhex(saved["private_key"]))
        self.state.public_key = self.state.private_key.public_key()
        for name, phone in saved["phones"].items():
            self.state.add_paired_client(name.encode(), bytes.fromhex(phone["key"]), bytes([phone["is_admin"]]))
        self.state.config_version = saved["number"]
        self.state.accessories_hash = saved["hash"]
        self.aids = set(saved["accessories"])

    def identity(self) -> dict[str, Any] | None:
        """Return all that must be saved, or None before a phone has paired."""
        state = self.state
        phones = {
            state.uuid_to_bytes[id].decode(): {"key": key.hex(), "is_admin": state.is_admin(id)}
            for id, key in state.paired_clients.items()
        }
        keys = {"id": state.mac, "private_key": state.private_key.private_bytes_raw().hex(), "phones": phones}
        layout = {"number": state.config_version, "hash": state.accessories_hash, "accessories": sorted(self.aids)}
        return keys | layout if phones else None

    def save(self) -> None:
        """Store the identity if it has changed."""
        identity = self.identity()
        if identity != self._saved:
            self._saved = identity
            self._link.tell(IDENTITIES / self._link.path[2:], identity or ABSENT)

    def async_persist(self) -> None:
        """Store a change of the pairings, and hang up on removed phones once the current request is answered."""
        self.save()
        for connection in self.http_server.connections.values():
            if connection.handler.is_encrypted and connection.handler.client_uuid not in self.state.paired_clients:
                self.loop.call_soon(connection.close)

    def offer(self, things: Iterable[Thing]) -> None:
        """Replace the accessories. Phones fetch them again if the configuration number changes."""
        old = {tile.thing: tile for tile in self.tiles.values()}
        self.tiles = {one.aid: old.pop(one) if one in old else Tile(self, one, self._link) for one in things}
        for tile in old.values():
            tile.close()
        self.aids = set(self.tiles)
        self.accessory.accessories = {aid: self.tiles[aid].hap for aid in sorted(self.aids)}
        self.state.set_accessories_hash(self.accessories_hash)

    @asynccontextmanager
    async def serving(self) -> AsyncIterator[None]:
        """Listen for phones, and announce the bridge unless it is on a loopback address."""
        await self.http_server.async_start(self.loop)
        try:
            with self._link.answering("setup", self._setup):
                async with anyio.create_task_group() as tasks:
                    if not self._host.is_loopback:
                        tasks.start_soon(self._announce)
                    yield
                    tasks.cancel_scope.cancel()
        finally:
            await self._stop_serving()

    async def _stop_serving(self) -> None:
        """Hang up on all phones. The library's own stop ends at the first one that has reset its connection."""
        await stop_accepting(self.http_server.server)
        for connection in list(self.http_server.connections.values()):
            try:
                connection.close()
            except OSError:
                connection.transport.abort()
        self.http_server.async_stop()

    async def _setup(self, _: Question) -> AsyncIterator[dict[str, Any]]:
        if self.state.paired:
            raise Failed("paired", "this bridge is paired; invite other people in the Home app")
        code = self.state.pincode.decode()
        number = _BRIDGE_ON_IP | int(code.replace("-", ""))
        digits = "".join(_BASE_36[number // 36**place % 36] for place in reversed(range(9)))
        yield {"code": code, "link": f"X-HM://{digits}{self.state.setup_id}", "left_out": self.left_out}

    async def _announce(self) -> None:
        """The name in mDNS is the same on every host, so phones follow it to another one."""
        own, announced = _own_address(self._host), None
        mdns = AsyncZeroconf(interfaces=[own])
        try:
            await mdns.zeroconf.async_wait_for_start()
            while _own_address(self._host) == own:
                self.state.addresses = [_house_address(own) if self._host.is_unspecified else own]
                if announced != (news := (self.state.addresses, self.state.config_version, self.state.paired)):
                    announced = news
                    await (await mdns.async_update_service(AccessoryMDNSServiceInfo(self.accessory, self.state)))
                await anyio.sleep(ANNOUNCE_S)
            raise Failed("unreachable", f"this host no longer has the address {own}")
        finally:
            if self.state.paired:  # a goodbye would also withdraw the announcement of the host that takes over
                mdns.zeroconf.registry.async_remove(mdns.zeroconf.registry.async_get_service_infos())
            with anyio.move_on_after(ANNOUNCE_S, shield=True):
                await mdns.async_close()

    def get_characteristics(self, char_ids: Iterable[str]) -> Any:
        """Answer a read, with "no response" for each value that cannot be trusted."""
        ids = [(int(match[1]), int(match[2])) for text in char_ids if (match := _ID.fullmatch(text))]
        return {"characteristics": [{"aid": aid, "iid": iid, **self._read(aid, iid)} for aid, iid in ids]}

    def _read(self, aid: int, iid: int) -> dict[str, Any]:
        panel, char = self.tiles[aid].find(iid) if aid in self.tiles else (None, None)
        if aid == self.accessory.aid:
            char = self.accessory.get_characteristic(aid, iid)
        if char is None:
            return {"status": HAP_SERVER_STATUS.RESOURCE_DOES_NOT_EXIST}
        if panel is not None and (char.display_name in panel.silent or not self._link.kv.is_connected):
            return {"status": NO_RESPONSE}
        return {"status": HAP_SERVER_STATUS.SUCCESS, "value": char.get_value()}

    # -- called by HAP-python 6, which passes by the public methods ---------------------------------------------

    async def _get_characteristics_for_controller(self, char_ids: Iterable[str], *_: Any, **__: Any) -> Any:
        return self.get_characteristics(char_ids)

    async def _set_characteristics_for_controller(
        self, query: Mapping[str, Any], phone: tuple[str, int], _: float, *, client_uuid: Any, connection: Any
    ) -> Any:
        items = [item for item in query["characteristics"] if _has_ids(item)]
        if "pid" in query and not self._take_prepared_write(query["pid"], connection):
            return _replies(items, [HAP_SERVER_STATUS.INVALID_VALUE_IN_REQUEST] * len(items))
        self._notify(items, phone, client_uuid, connection)
        writes = [item for item in items if "value" in item]
        if not writes:
            return None
        statuses = await write(self._link, self.tiles, writes, phone, self.points)
        return _replies(writes, statuses) if any(statuses) else None

    # -- called by HAP-python 5 --------------------------------------------------------------------------------

    def set_characteristics(self, query: Mapping[str, Any], phone: tuple[str, int]) -> Any:
        """Take subscriptions, and defer the response to writes until their outcomes are known."""
        items = [item for item in query["characteristics"] if _has_ids(item)]
        if "pid" in query and not self._take_prepared(phone, query["pid"]):
            return _replies(items, [HAP_SERVER_STATUS.INVALID_VALUE_IN_REQUEST] * len(items))
        self._notify(items, phone)
        if writes := [item for item in items if "value" in item]:
            response = self.http_server.connections[phone].handler.response
            response.task = asyncio.ensure_future(self._answer(writes, phone, response))
        return None

    def _take_prepared(self, phone: tuple[str, int], pid: Any) -> bool:
        """Return True if the phone has prepared this timed write, and is in time. A preparation serves once."""
        expiry = self.prepared_writes.get(phone, {}).pop(pid, None) if isinstance(pid, int) else None
        return expiry is not None and time.time() <= expiry  # the library's clock

    async def _answer(self, items: list[dict[str, Any]], phone: object, response: Any) -> bytes:
        statuses = await write(self._link, self.tiles, items, phone, self.points)
        if not any(statuses):
            return b""
        response.status_code = HTTPStatus.MULTI_STATUS.value
        response.reason = HTTPStatus.MULTI_STATUS.phrase
        response.headers.append(("Content-Type", "application/hap+json"))
        return json.dumps(_replies(items, statuses)).encode()


def _has_ids(item: Any) -> bool:
    return isinstance(item, dict) and isinstance(item.get("aid"), int) and isinstance(item.get("iid"), int)


def _replies(items: list[dict[str, Any]], statuses: list[int]) -> dict[str, Any]:
    pairs = zip(items, statuses, strict=True)
    return {"characteristics": [{"aid": item["aid"], "iid": item["iid"], "status": status} for item, status in pairs]}


def _own_address(listen: IPv4Address) -> str:
    """Return the address on the host's main network, rather than on that of a container, unless `listen` names one."""
    with socket.socket(type=socket.SOCK_DGRAM) as probe:
        try:
            probe.bind((str(listen), 0))
            probe.connect(("224.0.0.251", 5353))  # this looks up the route for mDNS, and sends nothing
        except OSError:
            raise Failed("unreachable", "this host has no default route: put its address into listen") from None
        return str(probe.getsockname()[0])


def _house_address(own: str) -> str:
    """Return the house's address if this host holds it, and otherwise `own`. It has a prefix of 32 bits."""
    prefixes = {str(ip.ip): ip.network_prefix for one in ifaddr.get_adapters() for ip in one.ips if ip.is_IPv4}
    network = IPv4Network((own, prefixes.get(own, 32)), strict=False)
    return next((ip for ip, prefix in prefixes.items() if prefix == 32 and IPv4Address(ip) in network), own)
