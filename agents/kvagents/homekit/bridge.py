"""The HomeKit server. HAP-python pairs, encrypts and sends events, but would confirm each write at once."""

from __future__ import annotations

import asyncio
import json
import socket
from collections.abc import AsyncIterator, Iterable, Mapping
from contextlib import asynccontextmanager, suppress
from http import HTTPStatus
from ipaddress import IPv4Address, IPv4Network
from typing import Any, Final

import anyio
import ifaddr
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from pyhap.accessory import Accessory, Bridge
from pyhap.accessory_driver import AccessoryDriver, AccessoryMDNSServiceInfo
from pyhap.iid_manager import IIDManager
from zeroconf.asyncio import AsyncZeroconf

from kvagents.framework import Failed, Known, Link, Question, WatchItem
from kvagents.framework.planning.habits import PATIENCE_S, Habits
from kvagents.homekit.selection import Spec, Thing, clean
from kvagents.homekit.services import PRESS, commands
from kvnode.client import ABSENT, EventItem, Gap, Quality, Uptodate
from kvnode.core.path import Path
from kvnode.data.outcomes import Outcome, Result

IDENTITIES: Final = Path(("@", "homekit"))
NO_RESPONSE: Final = -70402
QUICK_DEVICE_S: Final = 3.0
ANNOUNCE_S: Final = 2.0
_INFORMATION: Final = 0x3E
_BASE_36: Final = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ"
_BRIDGE_ON_IP: Final = 2 << 31 | 2 << 27


class _NumbersByType(IIDManager):  # type: ignore[misc]  # the library has no types
    """Derives numbers from types, so that an accessory can gain or lose a part without changing the others."""

    def get_iid_for_obj(self, obj: Any) -> Any:
        if hasattr(obj, "service"):
            return obj.service.type_id.time_low << 12 | obj.type_id.time_low
        return 1 if obj.type_id.time_low == _INFORMATION else obj.type_id.time_low << 12


class Tile:
    """The accessory for a thing. `silent` has the characteristics without a trustworthy value.

    `awaited` has those that a phone has written. Each keeps that value until the device reports it, or until a time.
    """

    def __init__(self, driver: Driver, thing: Thing, link: Link) -> None:
        self.thing: Final = thing
        self.hap: Final = Accessory(driver, thing.name, thing.aid, _NumbersByType())
        self.hap.set_info_service("1.0", "kvnode", thing.service.name, str(thing.aid))
        self.traits: Final = {trait.name: trait for trait in thing.service.traits}
        service = self.hap.add_preload_service(thing.service.name, list(self.traits))
        self.chars: Final = {name: service.configure_char(name, one.properties) for name, one in self.traits.items()}
        self.awaited: Final[dict[str, float]] = {}
        self.silent = set(self.traits)
        self._habits: Final = Habits(kind=thing.service.main.kind_name)
        self._is_live = False
        self.close = link.subscribe(thing.service.main.path, self._hear) if PRESS in self.traits else lambda: None

    def refresh(self, known: Mapping[str, Known], now: float) -> None:
        """Show the values of the points, which are given by path. Phones that have subscribed hear of each change."""
        main = self.thing.service.main
        self.silent = set()
        for name, trait in self.traits.items():
            found = known[str((trait.point or main).path)]
            if trait.point is not None and (found.freshness is Quality.MISSING or found.value is None):
                # A lamp that has never reported a colour still works, and so does a helper that was never set.
                is_optional = trait.target is not None and (trait.point != main or main.source is None)
                if not (is_optional or name == PRESS) or found.freshness is Quality.LOST:
                    self.silent.add(name)
            elif not found.is_fresh and found.freshness is not Quality.MISSING:
                self.silent.add(name)
            elif name != PRESS:
                try:
                    self._show(name, trait.shown(found.value), now)
                except (ValueError, TypeError, OverflowError):
                    self.silent.add(name)

    def _show(self, name: str, value: Any, now: float) -> None:
        char = self.chars[name]
        if value is not None and (now >= self.awaited.get(name, now) or self._habits.is_close(char.value, value)):
            self.awaited.pop(name, None)
            char.set_value(value)

    def _hear(self, item: WatchItem) -> None:
        """Pass on the presses of a key, but not the last one that a snapshot repeats."""
        if isinstance(item, (Uptodate, Gap)):
            self._is_live = isinstance(item, Uptodate)
        elif self._is_live and isinstance(item.value, (str, int)):
            is_repeated = isinstance(item, EventItem) and self.thing.service.main.repeats_a_write(item.author)
            if not is_repeated and (gesture := self.traits[PRESS].shown(item.value)) is not None:
                self.chars[PRESS].set_value(gesture)

    def take(self, items: list[dict[str, Any]], phone: object, now: float) -> dict[Path, Any]:
        """Show what a phone has written, and return the commands for it. Raises ValueError."""
        written = {}
        for item in items:
            char = self.hap.get_characteristic(item["aid"], item["iid"])
            if char is None or "pw" not in char.properties["Permissions"]:
                raise ValueError("there is no such setting")
            char.client_update_value(item["value"], phone)
            written[char.display_name] = char.value
            self.awaited[char.display_name] = now + PATIENCE_S.get(self._habits.kind or "", QUICK_DEVICE_S)
        return commands(self.thing.service, written, {name: char.value for name, char in self.chars.items()})

    def settle(self, paths: Iterable[Path], results: Mapping[Path, Result]) -> bool:
        """Return True if the commands worked. Only a slow device, such as a lock, may still owe its answer."""
        found = [results.get(path, Result(Outcome.FAILED)) for path in paths]
        is_owing = any(one.outcome is Outcome.SENT and one.message for one in found)
        if all(one.is_carried_out for one in found) and (not is_owing or self._habits.kind in PATIENCE_S):
            return True
        self.awaited.clear()
        return False


class Driver(AccessoryDriver):  # type: ignore[misc]  # the library has no types
    """A bridge with the identity `saved`, or a new one. `aids` are the accessories that phones know."""

    def __init__(self, link: Link, spec: Spec, saved: Any) -> None:
        super().__init__(address=str(spec.host), port=spec.port, loop=asyncio.get_running_loop(), advertise=False)
        self.aio_stop_event = asyncio.Event()
        self.accessory = Bridge(self, clean(f"kvnode {link.path[-1]}"))
        self.accessory.set_info_service("1.0", "kvnode", "Bridge", str(link.path[-1]))
        self.tiles: dict[int, Tile] = {}
        self.aids: set[int] = set()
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
            self.http_server.async_stop()

    async def _setup(self, _: Question) -> AsyncIterator[dict[str, str]]:
        if self.state.paired:
            raise Failed("paired", "this bridge is paired; invite other people in the Home app")
        code = self.state.pincode.decode()
        number = _BRIDGE_ON_IP | int(code.replace("-", ""))
        digits = "".join(_BASE_36[number // 36**place % 36] for place in reversed(range(9)))
        yield {"code": code, "link": f"X-HM://{digits}{self.state.setup_id}"}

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
        answer = super().get_characteristics(char_ids)
        for reply in answer["characteristics"]:
            tile = self.tiles.get(reply["aid"])
            char = tile and tile.hap.get_characteristic(reply["aid"], reply["iid"])
            if tile and char and (char.display_name in tile.silent or not self._link.kv.is_connected):
                reply["status"] = NO_RESPONSE
                reply.pop("value", None)
        return answer

    def set_characteristics(self, query: Mapping[str, Any], phone: tuple[str, int]) -> None:
        """Take subscriptions, and defer the response to writes until their outcomes are known."""
        self._notify(query["characteristics"], phone)
        if items := [item for item in query["characteristics"] if "value" in item]:
            response = self.http_server.connections[phone].handler.response
            response.task = asyncio.ensure_future(self._answer(items, phone, response))

    async def _answer(self, items: list[dict[str, Any]], phone: object, response: Any) -> bytes:
        aids = {item["aid"] for item in items} - {self.accessory.aid}  # the bridge itself takes only Identify
        wanted: dict[Tile, dict[Path, Any]] = {}
        for aid in aids & self.tiles.keys():
            with suppress(ValueError):
                own = [item for item in items if item["aid"] == aid]
                wanted[self.tiles[aid]] = self.tiles[aid].take(own, phone, anyio.current_time())
        values = {path: value for one in wanted.values() for path, value in one.items()}
        results = None
        with suppress(Failed):  # the framework reports missing rights
            results = await self._link.command(values) if values and self._link.kv.is_connected else None
        failed = aids - {tile.thing.aid for tile, paths in wanted.items() if tile.settle(paths, results or {})}
        if not failed:
            return b""
        response.status_code = HTTPStatus.MULTI_STATUS.value
        response.reason = HTTPStatus.MULTI_STATUS.phrase
        response.headers.append(("Content-Type", "application/hap+json"))
        statuses = dict.fromkeys(failed, NO_RESPONSE)
        replies = [{"aid": item["aid"], "iid": item["iid"], "status": statuses.get(item["aid"], 0)} for item in items]
        return json.dumps({"characteristics": replies}).encode()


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
